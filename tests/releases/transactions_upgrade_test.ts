/**
 * These tests replace three `trilog server` processes of the previous release one by one and then raise
 * the feature level. Meanwhile, that release's client library and a Kafka client run transactions
 * and jobs.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import type { Client } from "trilog/client";
import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { kafkaOf } from "../integration/kafka/kafkajs_client.ts";
import { eventually, type Harness, withHarness } from "../../tools/harness/harness.ts";
import { Pace } from "../e2e/pace.ts";
import { Servers } from "../../tools/harness/servers.ts";
import { buildCurrent, buildReleased, hasSources, PREVIOUS_COMMIT, sourcesOf } from "./builds.ts";
import { replace } from "./upgrading.ts";

/** Commits one value to the topics `left` and `right` in one transaction. */
type Commit = (value: string) => Promise<void>;

/** Runs one transaction after another, and records which ones were acknowledged. */
class Transactions {
  readonly acknowledged: string[] = [];
  private isStopped = false;
  private readonly pace = new Pace(300);
  private readonly ended: Promise<void>;

  constructor(private readonly name: string, commit: Commit) {
    this.ended = this.run(commit);
  }

  private async run(commit: Commit): Promise<void> {
    for (let number = 0; !this.isStopped; number += 1) {
      const value = `${this.name}-${number}`;
      // A transaction that fails may be committed or not, but never in part.
      await commit(value).then(() => this.acknowledged.push(value), () => {});
      await this.pace.pause(50);
    }
  }

  async progress(): Promise<void> {
    const wanted = this.acknowledged.length + 3;
    await this.pace.until(`transactions of ${this.name}`, () => this.acknowledged.length >= wanted);
  }

  stop(): Promise<void> {
    this.isStopped = true;
    return this.ended;
  }
}

async function releasedLibrary(
  harness: Harness,
  bootstrap: string[],
): Promise<Commit> {
  const path = join(await sourcesOf(PREVIOUS_COMMIT), "lib/client/mod.ts");
  const client: Client = await (await import(toFileUrl(path).href)).Client.connect({ bootstrap });
  harness.defer(() => client.close());
  return (value) =>
    client.transaction(async (transaction) => {
      for (const topic of ["left", "right"]) await transaction.produce(topic, { value });
    }, { id: "library" });
}

/**
 * Returns a function that commits through a Kafka client. Like an application, it replaces its
 * producer after any error.
 */
function kafkaClient(harness: Harness, bootstrap: string[]): Commit {
  const kafka = kafkaOf(bootstrap.join(","));
  const newProducer = () => kafka.producer({ transactionalId: "kafka", maxInFlightRequests: 1 });
  let producer = newProducer();
  harness.defer(() => producer.disconnect());
  return async (value) => {
    try {
      await producer.connect();
      const transaction = await producer.transaction();
      for (const topic of ["left", "right"]) {
        await transaction.send({ topic, messages: [{ value }] });
      }
      await transaction.commit();
    } catch (thrown) {
      await producer.disconnect();
      producer = newProducer();
      throw thrown;
    }
  };
}

async function upgrade(
  harness: Harness,
  old: string,
  present: string,
): Promise<void> {
  const three = new Servers(harness);
  const { addresses, cluster } = three;
  cluster.bootstrap = addresses.join(",");
  const servers = [1, 2, 3].map((number) => {
    const process = three.start(number, "--join", cluster.bootstrap);
    return { process, args: process.args };
  });
  await three.waitForSize(3, 3);
  for (const topic of ["left", "right"]) await cluster.runOk(["topic", "create", topic]);
  const flags = ["--bootstrap", cluster.bootstrap];
  const worker = harness.start(
    "work",
    "left",
    "--group",
    "jobs",
    "--lease",
    "5s",
    ...flags,
    "--",
    "awk",
    "1",
  );
  const loads = [
    new Transactions("library", await releasedLibrary(harness, addresses)),
    new Transactions("kafka", kafkaClient(harness, addresses)),
  ];
  const progress = () => Promise.all(loads.map((load) => load.progress()));
  try {
    await progress();
    // The first server is rolled back once, which is allowed until the feature level is raised.
    for (
      const [at, build] of [[0, present], [1, present], [0, old], [2, present], [
        0,
        present,
      ]] as const
    ) {
      await replace(harness, servers[at], build, true);
      await cluster.allOk();
      await progress();
    }
    await eventually("the highest level", async () => {
      const { stdout } = await harness.runWith(present, ["cluster", "level", "--raise", ...flags]);
      assertMatch(stdout, new RegExp(`^level ${HIGHEST_LEVEL};`));
      return true;
    });
    await progress();
    await replace(harness, servers[1], present, true);
    await progress();
  } finally {
    await Promise.all(loads.map((load) => load.stop()));
  }

  const read = async (topic: string) =>
    (await cluster.runOk(["consume", topic])).trimEnd().split("\n");
  const committed = await eventually("every acknowledged transaction, whole", async () => {
    const [left, right] = [await read("left"), await read("right")];
    assertEquals(left.toSorted(), right.toSorted());
    const acknowledged = loads.flatMap((load) => load.acknowledged);
    assertEquals(acknowledged.filter((value) => !left.includes(value)), []);
    return left;
  });
  assertEquals(new Set(committed).size, committed.length, "no transaction is there twice");
  await eventually("a job for each committed message, and for no other", () => {
    assertEquals(new Set(worker.lines("stdout")), new Set(committed));
    return true;
  });
}

Deno.test("servers of the previous release are upgraded under transactions and jobs", {
  ignore: !hasSources(PREVIOUS_COMMIT),
}, async () => {
  const directory = temporaryDirectory();
  const old = await buildReleased(directory, PREVIOUS_COMMIT);
  const present = await buildCurrent(directory, "present");
  await withHarness((harness) => upgrade(harness, old, present), old);
});
