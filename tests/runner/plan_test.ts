/** These tests check how test files are classified, ordered, divided and chosen for a change. */

import { assertEquals } from "@std/assert";
import { chooseTests, distancesFrom } from "./affected.ts";
import { ROOT } from "../../tools/harness/repository.ts";
import { MAIN_TESTS } from "./main_tests.ts";
import { batchesOf, batchToStart, nextBatch, placesFor } from "./plan.ts";
import { allTestFiles, classify, FAST_BUDGET_SECONDS, type TestFile } from "./test_files.ts";

/** Classifies files that compute for so many seconds. Those with null have not been measured. */
function filesOf(seconds: Record<string, number | null>): TestFile[] {
  const durations = Object.entries(seconds).flatMap(([path, value]) =>
    value === null ? [] : [[path, { wallSeconds: value, processorSeconds: value }] as const]
  );
  return classify(Object.keys(seconds), new Map(durations), (path) => path.startsWith("virtual"));
}

const pathsOf = (files: readonly TestFile[]) => files.map(({ path }) => path);

Deno.test("a measurement decides whether a file is slow, and its name only until there is one", () => {
  const files = filesOf({
    "tests/a/quick_slow_test.ts": 0.1,
    "tests/a/long_test.ts": 20,
    "tests/a/new_test.ts": null,
    "tests/a/new_slow_test.ts": null,
    "tests/e2e/quick_test.ts": 0.1,
    "tests/promises/new_test.ts": null,
  });
  const kinds = files.map(({ kind }) => kind);
  assertEquals(kinds, ["fast", "slow", "fast", "slow", "processes", "promises"]);
});

Deno.test("a file that has moved keeps its duration", () => {
  const durations = new Map([["tests/a/x_test.ts", { wallSeconds: 20, processorSeconds: 1 }]]);
  assertEquals(classify(["tests/b/x_test.ts"], durations)[0].kind, "slow");
});

Deno.test("the longest fast files become slow when all together exceed the budget", () => {
  const filling = Array.from({ length: FAST_BUDGET_SECONDS }, (_, at) => [`tests/${at}`, 1]);
  const files = filesOf({ "tests/longest": 2, ...Object.fromEntries(filling) });
  assertEquals(pathsOf(files.filter(({ kind }) => kind === "slow")), ["tests/longest"]);
});

Deno.test("a main test stays fast, however long it takes and however full the budget is", () => {
  const filling = Array.from({ length: FAST_BUDGET_SECONDS }, (_, at) => [`tests/${at}`, 1]);
  const files = filesOf({
    "tests/broker/broker_test.ts": 20,
    ...Object.fromEntries(filling),
  });
  assertEquals(pathsOf(files.filter(({ kind }) => kind === "slow")), []);
});

Deno.test("the README's command runs the main tests of the partition, broker, manager and consumer", () => {
  const { tasks } = JSON.parse(Deno.readTextFileSync(`${ROOT}/deno.json`));
  const kinds = tasks.test.command.split("tests/runner/run.ts ")[1].split(" ");
  const run = pathsOf(allTestFiles().filter(({ kind }) => kinds.includes(kind)));
  const required = [
    "partition/machine",
    "broker/broker",
    "manager/manager",
    "coordinator/consumer_groups/consumer",
  ]
    .map((name) => `tests/${name}_test.ts`);
  assertEquals([...required, ...MAIN_TESTS].filter((path) => !run.includes(path)), []);
});

Deno.test("fast files share a process, and the longest batch starts first", () => {
  const batches = batchesOf(filesOf({ a: 2.5, b: 4, c: 2.5, d: 60 }));
  assertEquals(batches.map(pathsOf), [["d"], ["a", "c"], ["b"]]);
});

Deno.test("short slow files share a process, long ones another, and tests with servers none", () => {
  const seconds = { a: 6, b: 40, c: 7, d_slow_test: 5, "tests/e2e/e": 4 };
  const files = filesOf(seconds).map((file) => ({ ...file, path: `${file.path}.ts` }));
  assertEquals(batchesOf(files).map(pathsOf), [
    ["b.ts", "d_slow_test.ts"],
    ["a.ts", "c.ts"],
    ["tests/e2e/e.ts"],
  ]);
});

Deno.test("tests that compute run beside those that wait for servers", () => {
  const [a, b, servers] = batchesOf(filesOf({ a: 160, b: 50, "tests/e2e/servers": 40 }));
  assertEquals(nextBatch([a, b, servers], [], 1), a);
  assertEquals(nextBatch([b, servers], [a], 1), servers);
  assertEquals(nextBatch([b], [a, servers], 1), b);
});

Deno.test("only slow files on virtual time run in the background, in batches of their own", () => {
  const files = filesOf({ virtual_a: 40, virtual_b: 30, virtual_fast: 1, real: 20 });
  assertEquals(pathsOf(files.filter((file) => file.isBackground)), ["virtual_a", "virtual_b"]);
  assertEquals(batchesOf(files).map(pathsOf), [["virtual_a", "virtual_b"], ["real"], [
    "virtual_fast",
  ]]);
});

Deno.test("a file whose helper opens real sockets does not run in the background", () => {
  const background = pathsOf(allTestFiles().filter((file) => file.isBackground));
  const paths = ["tests/apps/library/recall_test.ts", "tests/verify/year/sample_slow_test.ts"];
  assertEquals(paths.map((path) => background.includes(path)), [false, true]);
});

Deno.test("a background batch takes no place that a test with servers could use", () => {
  const [a, b, first, second] = batchesOf(
    filesOf({ virtual_a: 200, virtual_b: 160, "tests/e2e/first": 50, "tests/e2e/second": 40 }),
  );
  const places = { foreground: 2, computing: 1, background: 1 };
  assertEquals(batchToStart([b, second], [a, first], places), second);
  assertEquals(batchToStart([a, b], [first, second], places), a);
  assertEquals(batchToStart([b], [a, first, second], places), undefined);
  const held = { ...places, foreground: 0 };
  assertEquals(batchToStart([a, b, first], [], held), a);
  assertEquals(batchToStart([b, first], [a], held), undefined);
});

Deno.test("further tests with servers start only if no background batch can use the cores", () => {
  const [a, b, first] = batchesOf(
    filesOf({ virtual_a: 200, virtual_b: 160, "tests/e2e/first": 50 }),
  );
  assertEquals(placesFor([a, b, first], 2, false), { foreground: 2, computing: 1, background: 2 });
  assertEquals(placesFor([b, first], 2, false).foreground, 3);
  assertEquals(placesFor([first], 2, true).foreground, 4);
});

// The keyword is inserted so that the rules on imports do not apply to these samples.
const importing = (path: string) => `${"import"} "${path}";`;
const SOURCES = Object.entries({
  "lib/a/outer.ts": importing("./inner.ts"),
  "tests/x/near_test.ts": importing("../../lib/a/inner.ts"),
  "tests/x/far_test.ts": importing("../../lib/a/outer.ts"),
  "tests/e2e/server_test.ts": importing("../../lib/a/inner.ts"),
  "tests/x/page_test.ts": `read("../../pages/one.md")`,
  "tests/x/pages_test.ts": `walkSync(join(ROOT, "pages"))`,
}).map(([path, text]) => ({ path, text }));

function choose(changed: string, budgetSeconds: number): string[][] {
  const tests = SOURCES.map(({ path }) => path).filter((path) => path.endsWith("_test.ts"));
  const files = filesOf(Object.fromEntries(tests.map((path) => [path, 1])));
  const choice = chooseTests(files, distancesFrom([changed], SOURCES), budgetSeconds);
  return [choice.chosen, choice.omitted].map((files) =>
    pathsOf(files).map((path) => /(\w+)_test/.exec(path)![1]).sort()
  );
}

Deno.test("the tests that import a change are chosen, with the nearest first", () => {
  assertEquals(choose("lib/a/inner.ts", 10), [["far", "near"], ["server"]]);
  assertEquals(choose("lib/a/inner.ts", 1), [["near"], ["far", "server"]]);
  assertEquals(choose("lib/a/outer.ts", 10), [["far"], []]);
  assertEquals(choose("lib/a/unused.ts", 10), [[], []]);
});

Deno.test("a test that starts servers is chosen if it has changed itself", () => {
  assertEquals(choose("tests/e2e/server_test.ts", 10), [["server"], []]);
});

Deno.test("the tests that read a changed file or its folder are chosen", () => {
  assertEquals(choose("pages/one.md", 10), [["page", "pages"], []]);
  assertEquals(choose("pages/two.md", 10), [["pages"], []]);
});
