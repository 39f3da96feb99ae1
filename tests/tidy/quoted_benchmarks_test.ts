/**
 * The README's figures must be those of what the production page sets up, which is a workflow with its
 * defaults. These tests check that no benchmark that it quotes has a queue without a history as its first row.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { expandGlobSync } from "@std/fs";
import { join, relative } from "@std/path";
import { findSystems } from "../../tools/bench/production/systems.ts";
import { ROOT } from "../../tools/harness/harness.ts";

/** For each item of the README's figures, the files of tools/bench that open its queues. */
const SOURCES: Record<string, string[]> = {
  Jobs: [
    "production/*",
    "workflows/*",
    "work.ts",
    "job_queues.ts",
    "steps/trilog_loads.ts",
    "jobs/everyday.ts",
    "peers/single_jobs.mjs",
    "silence/probes/*",
  ],
  Python: ["python/{jobs,adds}.py"],
  Streams: [],
};

const read = (...path: string[]) => Deno.readTextFileSync(join(ROOT, ...path));

/** A queue keeps its history unless `omitsHistory` is set. In 0.10.0, only `workflow` has the defaults. */
function departsFromDefaults(line: string): boolean {
  if (/\bomitsHistory \?|\bif omits_history else/.test(line)) return false;
  return /\.queue[<(]|\bhistory\s*[:=]|\bopen(WithoutHistory|LeanQueue)\b/.test(line);
}

Deno.test("the files behind every item of the README's figures are known", () => {
  const section = read("README.md").split("\n## Figures\n")[1].split("\n## ")[0];
  const rows = [...section.matchAll(/^- \*\*(\w+)\.\*\*/gm)].map(([, title]) => title);
  assertEquals(rows, Object.keys(SOURCES));
});

Deno.test("a quoted benchmark opens a workflow with its defaults, unless it is told otherwise", () => {
  const root = join(ROOT, "tools/bench");
  const faults = Object.values(SOURCES).flat().flatMap((pattern) => {
    const files = [...expandGlobSync(pattern, { root, includeDirs: false })];
    if (files.length === 0) return [`no file matches ${pattern}`];
    return files.flatMap(({ path }) =>
      Deno.readTextFileSync(path).split("\n").filter(departsFromDefaults)
        .map((line) => `${relative(root, path)}: ${line.trim()}`)
    );
  });
  assertEquals(faults, []);
});

Deno.test("the check finds a queue without a history, and a workflow without its history", () => {
  const lines = [
    'client.queue<string>("a")',
    'trilog.Client().queue("a")',
    'client.workflow("a", { history: false })',
    'client.workflow("a", version=1, history=False)',
  ];
  assertEquals(lines.filter(departsFromDefaults), lines);
});

Deno.test("a queue without a history is asked for only after the first row", async () => {
  const systems = await findSystems([{ title: "a", program: Deno.execPath() }], [""], [
    "plain",
    "builds",
  ]);
  assertEquals(systems.map(({ title }) => title), ["a", "a, queues without a history"]);
  const firstRows = read("tools/bench/python/celery.ts").matchAll(
    /subjects = \{\n(?: *\/\/.*\n)*(.*)/g,
  );
  assertEquals([...firstRows].map(([, row]) => row.includes("NO_HISTORY")), [false, false]);
  assertMatch(
    read("tools/bench/jobs/everyday.ts"),
    /subjects\.push\(await startTrilog\(.*"workflow"/,
  );
});
