/**
 * This module runs those tests of librdkafka that need a broker. It takes them from the package
 * that the authors publish on npm.
 */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { QueueCluster } from "../../../../tools/harness/queue_cluster.ts";
import { execute, outputOf } from "../../../../tools/harness/programs.ts";
import { findJavaPrograms } from "../java.ts";
import { partsIn, selectorsOf, verdictOf, verdictOfPart } from "./librdkafka_parts.ts";
import { excusedIn } from "./reasons.ts";
import { type Suite, SUITES_DIRECTORY, type Verdict } from "./suite.ts";

const PACKAGE = "@confluentinc/kafka-javascript@1.11.1";
const VERSION = "2.16.0";
const ROOT = join(SUITES_DIRECTORY, `librdkafka-${VERSION}`);
const SOURCES = join(ROOT, "package/deps/librdkafka");
const TESTS = join(SOURCES, "tests");
const TIMEOUT_MS = 900_000;
/**
 * The tests whose parts run separately even without an excused case, because they take long. Test
 * 0174, for example, sends 340,000 messages a few at a time and waits for each.
 */
const LONG_TESTS = ["0171", "0174", "0180"];

/** One process of librdkafka's test runner, which selects tests by number. */
interface Selection {
  readonly env: { readonly TESTS: string; readonly SUBTESTS?: string };
  judge(printed: string): Verdict[];
}

async function build(): Promise<void> {
  if (await findJavaPrograms() === null) throw new Error("Cannot fetch Kafka's tools: see above");
  if (existsSync(join(TESTS, "test-runner"))) return;
  Deno.mkdirSync(ROOT, { recursive: true });
  const archive = (await outputOf(["npm", "pack", "--silent", PACKAGE], { cwd: ROOT })).trim();
  await outputOf(["tar", "xzf", archive], { cwd: ROOT });
  const without = ["optimization", "curl", "gssapi", "debug-symbols"];
  await outputOf(["./configure", ...without.map((part) => `--disable-${part}`)], { cwd: SOURCES });
  await outputOf(["make", "libs"], { cwd: SOURCES });
  await outputOf(["make", "build"], { cwd: TESTS });
}

/** Returns the tests that need a broker in reverse order, because the last tests take longest. */
function names(): string[] {
  const table = Deno.readTextFileSync(join(TESTS, "test.c"));
  return [...table.matchAll(/_TEST\((\d{4}_\w+),\s*([^,)]*)/g)]
    .filter(([, name, flags]) => !/LOCAL|MANUAL|KNOWN_ISSUE\b/.test(flags) && !/_mock$/.test(name))
    .map(([, name]) => name).reverse();
}

function partsOf(test: string): string[] {
  const { name } = [...Deno.readDirSync(TESTS)]
    .find(({ name }) => name.startsWith(test.slice(0, 4)) && /\.c(pp)?$/.test(name))!;
  return partsIn(Deno.readTextFileSync(join(TESTS, name)), test);
}

/**
 * Returns the processes that run the tests of one number. A test stops at its first failure, so the
 * parts of a test with an excused case always run separately.
 */
function selectionsOf(suite: string, number: string, tests: string[], only: RegExp): Selection[] {
  const isSplit = [...LONG_TESTS, ...excusedIn(suite)].some((name) => name.startsWith(number));
  const parts = new Map(tests.map((test) => [test, isSplit ? partsOf(test) : []]));
  const ofParts = [...parts].flatMap(([test, parts]) =>
    parts.filter((part) => only.test(`${test}.${part}`)).flatMap((part) =>
      selectorsOf(part).map((selector): Selection => ({
        env: { TESTS: number, SUBTESTS: selector },
        judge: (printed) => [verdictOfPart(test, part, printed)],
      }))
    )
  );
  const whole = tests.filter((test) => parts.get(test)!.length === 0 && only.test(test));
  if (whole.length === 0) return ofParts;
  const judge = (printed: string) => whole.map((test) => verdictOf(test, printed));
  return [{ env: { TESTS: number }, judge }, ...ofParts];
}

/** Installs replacements for Kafka's scripts, which some tests call. */
async function toolsIn(directory: string): Promise<string> {
  const java = (await findJavaPrograms())!.map((word) => `'${word}'`).join(" ");
  Deno.mkdirSync(join(directory, "bin"));
  for (const [name, tool] of [["topics", "TopicCommand"], ["acls", "AclCommand"]]) {
    const script = `#!/bin/sh\nexec ${java} org.apache.kafka.tools.${tool} "$@"\n`;
    Deno.writeTextFileSync(join(directory, `bin/kafka-${name}.sh`), script, { mode: 0o755 });
  }
  return directory;
}

/** Returns the suite of the tests whose names match `pattern`. */
export function librdkafka(suite: string, pattern: RegExp, concurrency: number): Suite {
  return {
    version: VERSION,
    needs: Object.fromEntries(
      ["npm", "make", "g++", "javac", "mvn"].map((name) => [name, ["--version"]]),
    ),
    build,
    concurrency,
    async prepare(harness, only) {
      const cluster = await QueueCluster.started(harness, { managers: 1 });
      const settings = join(harness.temporaryDirectory(), "test.conf");
      const servers = cluster.brokerAddresses;
      Deno.writeTextFileSync(settings, `bootstrap.servers=${servers}\ntest.timeout.multiplier=3\n`);
      const tools = await toolsIn(harness.temporaryDirectory());
      const tests = Map.groupBy(
        names().filter((test) => pattern.test(test)),
        (test) => test.slice(0, 4),
      );
      const selections = [...tests]
        .flatMap(([number, names]) => selectionsOf(suite, number, names, only));
      return selections.map((selection) => async () => {
        const env = {
          ...selection.env,
          KAFKA_PATH: tools,
          BROKERS: servers,
          TEST_KAFKA_VERSION: "4.4.0",
          RDKAFKA_TEST_CONF: settings,
          LD_LIBRARY_PATH: "../src:../src-cpp",
        };
        const words = [join(TESTS, "test-runner"), "-L", "-p1"];
        const { printed } = await execute(words, { cwd: TESTS, env, timeoutMs: TIMEOUT_MS });
        return selection.judge(printed);
      });
    },
  };
}
