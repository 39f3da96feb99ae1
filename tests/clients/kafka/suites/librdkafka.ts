/**
 * This module runs those tests of librdkafka that need a broker. It takes them from the package
 * that the authors publish on npm.
 */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { QueueCluster } from "../../../e2e/queue_cluster.ts";
import { execute, outputOf } from "../../../programs.ts";
import { findJavaPrograms } from "../java.ts";
import { lastCaseIn, partsIn } from "./librdkafka_parts.ts";
import { type Suite, SUITES_DIRECTORY, type Verdict } from "./suite.ts";

const PACKAGE = "@confluentinc/kafka-javascript@1.11.1";
const VERSION = "2.16.0";
const ROOT = join(SUITES_DIRECTORY, `librdkafka-${VERSION}`);
const SOURCES = join(ROOT, "package/deps/librdkafka");
const TESTS = join(SOURCES, "tests");
const TIMEOUT_MS = 900_000;
/**
 * The tests whose parts run separately. A test stops at its first failure, so an excused part would
 * otherwise hide the parts after it. Test 0174 is split because it sends 340,000 messages a few at
 * a time and waits for each.
 */
const SPLIT_TESTS = ["0061", "0081", "0103", "0137", "0171", "0174", "0177", "0180"];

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

/** Returns the parts to run separately. An empty name selects the whole test. */
function partsOf(number: string, [test]: readonly string[]): string[] {
  if (!SPLIT_TESTS.includes(number)) return [""];
  const { name } = [...Deno.readDirSync(TESTS)]
    .find(({ name }) => name.startsWith(number) && /\.c(pp)?$/.test(name))!;
  return partsIn(Deno.readTextFileSync(join(TESTS, name)), test);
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

function verdictOf(test: string, printed: string): Verdict {
  if (!printed.includes(`Running test ${test} =`)) return { test, outcome: "skipped", printed };
  const state = new RegExp(`= Test ${test} (PASSED|SKIPPED) `).exec(printed)?.[1];
  const outcome = state === "PASSED" ? "passed" : state === "SKIPPED" ? "skipped" : "failed";
  return { test, outcome, printed };
}

/** A failure is named after the case that failed, so that a reason excuses only that case. */
function verdictOfPart(test: string, part: string, printed: string): Verdict {
  const { outcome } = verdictOf(test, printed);
  const lastCase = lastCaseIn(printed, part);
  const name = `${test}.${part}`;
  if (outcome !== "failed") {
    return { test: name, outcome: lastCase === null ? "skipped" : outcome, printed };
  }
  const description = lastCase ?? "before its first case";
  return { test: description === "" ? name : `${name}: ${description}`, outcome, printed };
}

/** Returns the suite of the tests whose names match `part`. */
export function librdkafka(part: RegExp, concurrency: number): Suite {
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
      // librdkafka's test runner selects tests by number.
      const tests = Map.groupBy(
        names().filter((test) => part.test(test)),
        (test) => test.slice(0, 4),
      );
      const runs = [...tests].flatMap(([number, names]) =>
        partsOf(number, names)
          .filter((part) => names.some((test) => only.test(`${test}.${part}`)))
          .map((part) => ({ number, part }))
      );
      return runs.map(({ number, part }) => async () => {
        const env = {
          TESTS: number,
          ...part === "" ? {} : { SUBTESTS: `${part}:` },
          KAFKA_PATH: tools,
          BROKERS: servers,
          TEST_KAFKA_VERSION: "4.4.0",
          RDKAFKA_TEST_CONF: settings,
          LD_LIBRARY_PATH: "../src:../src-cpp",
        };
        const words = [join(TESTS, "test-runner"), "-L", "-p1"];
        const { printed } = await execute(words, { cwd: TESTS, env, timeoutMs: TIMEOUT_MS });
        return tests.get(number)!.map((test) =>
          part === "" ? verdictOf(test, printed) : verdictOfPart(test, part, printed)
        );
      });
    },
  };
}
