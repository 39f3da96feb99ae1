/**
 * This module runs the test suites of franz-go and kafka-go, which it gets from the Go module
 * proxy.
 */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { eventually, type Harness } from "../../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../../tools/harness/queue_cluster.ts";
import { execute, outputOf } from "../../../../tools/harness/programs.ts";
import { excusedIn } from "./reasons.ts";
import { type Run, type Suite, SUITES_DIRECTORY, type Verdict } from "./suite.ts";

const TIMEOUT_MS = 600_000;

interface GoTests {
  readonly module: string;
  readonly version: string;
  /** The package that contains the tests, relative to the module. */
  readonly folder: string;
  /** The pattern of the files whose tests are run. */
  readonly files: RegExp;
  readonly concurrency: number;
  /** Starts the servers and returns the environment variables that point the tests to them. */
  serve(harness: Harness): Promise<Record<string, string>>;
}

function goSuite({ module, version, folder, files, concurrency, serve }: GoTests): Suite {
  const suite = module.split("/").at(-1)!;
  const root = join(SUITES_DIRECTORY, `${suite}-${version}`);
  const cwd = join(root, folder);
  const program = join(root, "tests.bin");
  const names = () =>
    [...Deno.readDirSync(cwd)].filter(({ name }) => name.endsWith("_test.go") && files.test(name))
      .flatMap(({ name }) =>
        Deno.readTextFileSync(join(cwd, name)).match(/(?<=^func )Test\w+(?=\(t )/gm) ?? []
      );
  return {
    version,
    needs: { go: ["version"] },
    async build() {
      if (existsSync(program)) return;
      const download = ["go", "mod", "download", "-json", `${module}@v${version}`];
      const source = JSON.parse(await outputOf(download, { cwd: SUITES_DIRECTORY })).Dir;
      await outputOf(["cp", "-rT", "--no-preserve=mode", source, root]);
      await outputOf(["go", "test", "-c", "-mod=mod", "-vet=off", "-o", program, "."], { cwd });
    },
    concurrency,
    async prepare(harness, only) {
      const env = await serve(harness);
      // An excused subtest runs in a process of its own, so that it cannot hide another's failure.
      const subtests = excusedIn(suite).filter((test) => test.includes("/"));
      const runOf = (test: string): Run => async () => {
        const skipped = subtests.filter((subtest) => subtest.startsWith(`${test}/`));
        const words = [program, "-test.v", `-test.run=${patternOf(test)}`, "-test.parallel=4"];
        if (skipped.length > 0) words.push(`-test.skip=${skipped.map(patternOf).join("|")}`);
        const { success, printed } = await execute(words, { cwd, env, timeoutMs: TIMEOUT_MS });
        return [goVerdictOf(test, success, printed)];
      };
      return [...names(), ...subtests].filter((test) => only.test(test)).map(runOf);
    },
  };
}

/** Returns the pattern that selects exactly one test or subtest. */
function patternOf(test: string): string {
  return test.split("/").map((name) => `^${name}$`).join("/");
}

/** A failure is named after the subtest that failed, so that a reason excuses only that subtest. */
export function goVerdictOf(test: string, success: boolean, printed: string): Verdict {
  if (success) {
    return {
      test,
      outcome: printed.includes(`--- PASS: ${test} `) ? "passed" : "skipped",
      printed,
    };
  }
  if (!printed.includes(`=== RUN   ${test}/`)) return { test, outcome: "failed", printed };
  // Go lists a test before its subtests, so the last one has no failing subtest of its own.
  const failed = printed.match(/(?<=--- FAIL: )\S+/g)?.at(-1) ?? test;
  const name = failed.startsWith(`${test}/`) ? failed : `${test}: outside its subtests`;
  return { test: name, outcome: "failed", printed };
}

export const franzGo = goSuite({
  module: "github.com/twmb/franz-go",
  version: "1.22.4",
  folder: "pkg/kgo",
  // The other files do not need a broker.
  files: /^(broker|client|consumer|group|produce_request|share|txn)_test/,
  concurrency: 4,
  async serve(harness) {
    const cluster = await QueueCluster.started(harness, { managers: 1 });
    // By default the suite sends 500,000 records in each of many test chains.
    return { KGO_SEEDS: cluster.brokerAddresses, KGO_TEST_RECORDS: "10000" };
  },
});

export const kafkaGo = goSuite({
  module: "github.com/segmentio/kafka-go",
  version: "0.4.51",
  folder: ".",
  files: /./,
  concurrency: 6,
  async serve(harness) {
    // The tests hard-code a single broker at this address.
    const address = "localhost:9092";
    const data = harness.temporaryDirectory();
    harness.start("server", "--listen", "127.0.0.1:9092", "--advertise", address, "--data", data);
    const create = ["topic", "create", "first", "--bootstrap", address];
    await eventually("the server", () => harness.runOk(create));
    // These are the settings that the authors of kafka-go use for Kafka 2.8 and later.
    return { KAFKA_VERSION: "4.4.0", KAFKA_SKIP_NETTEST: "1" };
  },
});
