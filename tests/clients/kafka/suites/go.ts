/** The tests of franz-go and kafka-go, from Go's proxy. */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { eventually, type Harness } from "../../../e2e/harness.ts";
import { QueueCluster } from "../../../e2e/queue_cluster.ts";
import { execute, outputOf } from "../../../programs.ts";
import { PLACE, type Suite, type Verdict } from "./suite.ts";

const LONGEST_MS = 240_000;

interface GoTests {
  readonly module: string;
  readonly version: string;
  /** The package with the tests, within the module. */
  readonly folder: string;
  /** Files whose tests are run. */
  readonly files: RegExp;
  readonly atOnce: number;
  /** Starts servers; gives the variables by which the tests find them. */
  serve(harness: Harness): Promise<Record<string, string>>;
}

function goSuite({ module, version, folder, files, atOnce, serve }: GoTests): Suite {
  const root = join(PLACE, `${module.split("/").at(-1)}-${version}`);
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
      const source = JSON.parse(await outputOf(download, { cwd: PLACE })).Dir;
      await outputOf(["cp", "-rT", "--no-preserve=mode", source, root]);
      await outputOf(["go", "test", "-c", "-mod=mod", "-vet=off", "-o", program, "."], { cwd });
    },
    atOnce,
    async prepare(harness, only) {
      const env = await serve(harness);
      return names().filter((test) => only.test(test)).map((test) => async () => {
        const words = [program, "-test.v", `-test.run=^${test}$`, "-test.parallel=4"];
        const { success, printed } = await execute(words, { cwd, env, longestMs: LONGEST_MS });
        return [{ test, outcome: outcomeOf(test, success, printed), printed }];
      });
    },
  };
}

function outcomeOf(test: string, success: boolean, printed: string): Verdict["outcome"] {
  if (!success) return "failed";
  return printed.includes(`--- PASS: ${test} `) ? "passed" : "skipped";
}

export const franzGo = goSuite({
  module: "github.com/twmb/franz-go",
  version: "1.22.4",
  folder: "pkg/kgo",
  // The others need no broker.
  files: /^(broker|client|consumer|group|produce_request|share|txn)_test/,
  atOnce: 4,
  async serve(harness) {
    const cluster = await QueueCluster.started(harness, { managers: 1 });
    // Its default is 500,000 for each of many chains.
    return { KGO_SEEDS: cluster.brokerAddresses, KGO_TEST_RECORDS: "10000" };
  },
});

export const kafkaGo = goSuite({
  module: "github.com/segmentio/kafka-go",
  version: "0.4.51",
  folder: ".",
  files: /./,
  atOnce: 6,
  async serve(harness) {
    // The tests have one broker at this address in their text.
    const address = "localhost:9092";
    const data = harness.temporaryDirectory();
    harness.start("server", "--listen", "127.0.0.1:9092", "--advertise", address, "--data", data);
    const create = ["topic", "create", "first", "--bootstrap", address];
    await eventually("the server", () => harness.done(create));
    // As its makers' own runs against Kafka 2.8 and later.
    return { KAFKA_VERSION: "4.4.0", KAFKA_SKIP_NETTEST: "1" };
  },
});
