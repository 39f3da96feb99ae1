/** These tests check backups of a cluster that has a damaged partition, or whose retention overtakes them. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { backUp } from "../../../lib/cli/backup/backup.ts";
import { readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { BACKUP_LIMITS } from "../../../lib/cli/backup/backup_source.ts";
import { DirectStream } from "../../../lib/cli/backup/direct_stream.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { beforeRequests, ONE_SERVER, type Program, World } from "../../support/backup_world.ts";
import { FakeTerminal } from "../../terminal/fake_terminal.ts";
import { restoreStream } from "./streams.ts";

const SMALL_SEGMENTS = { ...ONE_SERVER, segmentBytes: 4_096, journalBytes: 0, hasOracles: false };
const lines = (count: number) => Array.from({ length: count }, (_, at) => `${at}`.padEnd(500, "x"));

/** Damages one byte in the middle of a partition's first segment, and restarts the broker. */
async function damage(world: World, topic: string, partition = 0): Promise<void> {
  const { cluster, cluster: { deployment: { brokers: [machine] } } } = world;
  await cluster.run(3_000);
  const { raftGroupId } = cluster.deployment.metadata.topics.get(topic).partitions[partition];
  const { directory } = machine.broker.hosting.get(raftGroupId);
  const [path] = machine.disk.durableFiles().map(({ path }) => path)
    .filter((path) => path.startsWith(`${directory}/`) && path.endsWith(".segment")).sort();
  machine.stop("kill");
  machine.disk.corrupt(path, topic === COORDINATOR_TOPIC ? 10 : 2_000, 0xff);
  machine.start();
  await cluster.run(3_000);
}

async function worldWithLogs(): Promise<World> {
  const world = await World.start(1, SMALL_SEGMENTS);
  for (const topic of ["logs", "mail"]) await world.createTopic(topic);
  await world.produce("logs", ...lines(12));
  await world.produce("mail", "job");
  await world.commit("readers", "logs", 4);
  return world;
}

Deno.test("a damaged topic is named, and does not stop a backup that omits it", async () => {
  const world = await worldWithLogs();
  await damage(world, "logs");
  const error = await world.backUp().catch((thrown) => thrown);
  for (const words of ["logs/0 is unavailable", "--without-messages logs"]) {
    assertStringIncludes(error.message, words);
  }
  const backup = world.startBackup({ withoutMessages: ["logs"] });
  let requests = 0;
  beforeRequests(backup, (_, topic) => requests += topic === "logs" ? 1 : 0);
  assertEquals(await world.settle(backup.done), { topics: 2, messages: 1 });
  assertEquals(requests, 1, "the damaged partition is not asked while commits are delayed");
  assertStringIncludes(backup.warnings[0], "logs/0 is unavailable");
  await world.burn();
  await world.restore(backup.file);
  await world.produce("logs", "new");
  assertEquals([...(await world.read("logs")).values], [[world.jumped(4), "new"]]);
  assertEquals((await world.committed("readers", "logs")).offset, world.jumped(4));
  assertEquals(await world.values("mail"), ["job"]);
});

Deno.test("a commit that waits for a damaged topic does not stop a backup that omits it", async () => {
  const world = await worldWithLogs();
  await damage(world, "logs");
  world.leaderOf("logs").served.participant.close = () => new Promise(() => {});
  await world.settle(world.client.transaction(async (transaction) => {
    for (const topic of ["logs", "mail"]) await transaction.produce(topic, { value: "both" });
  }));
  // The broker notices the damage when it reads it.
  await world.values("logs").catch(() => {});
  const backup = world.startBackup({ withoutMessages: ["logs"] });
  await world.settle(backup.done);
  assertStringIncludes(backup.warnings[0], "logs/0 is unavailable");
  assertEquals(await (await World.restored(backup.file)).values("mail"), ["job", "both"]);
});

Deno.test("a damaged coordinator partition is named", async () => {
  const world = await worldWithLogs();
  await damage(world, COORDINATOR_TOPIC, 3);
  const error = await world.backUp().catch((thrown) => thrown);
  assertStringIncludes(error.message, `${COORDINATOR_TOPIC}/3 is unavailable`);
  assert(!error.message.includes("--without-messages"), error.message);
});

Deno.test("a backup that retention overtakes reports the messages that a restore gives", async () => {
  const world = await World.start(1, SMALL_SEGMENTS);
  await world.createTopic("logs", { retentionBytes: 20_000 });
  await world.produce("logs", ...lines(30));
  const overtake = (program: Program) => {
    let fetches = 0;
    beforeRequests(program, async (method) => {
      if (method !== "broker.backup_fetch" || ++fetches !== 3) return;
      const producer = world.client.producer();
      for (const value of lines(20)) await producer.send("logs", { value });
      await sleep(program.clock, 3_000);
    });
  };
  const backup = world.startBackup({ limits: { fetchBytes: 1 } });
  overtake(backup);
  const { messages } = await world.settle(backup.done);
  assertStringIncludes(backup.warnings[0], "older messages expired during the backup");
  assertEquals([...readBackup(backup.file)].at(-1).messages, messages + 2);
  assertEquals((await (await World.restored(backup.file)).values("logs")).length, messages);

  const [program, terminal, chunks] = [world.newProgram(), new FakeTerminal(), []];
  terminal.write = (bytes) => void chunks.push(bytes.slice());
  overtake(program);
  const limits = { ...BACKUP_LIMITS, fetchBytes: 1 };
  const options = { withData: true, limits, progress: { add() {} }, warn() {} };
  const streamed = await world.settle(backUp(program.client, new DirectStream(terminal), options));
  await world.burn();
  const { backup: { overtaken } } = await restoreStream(world, concatBytes(chunks));
  assertEquals([...overtaken], ["logs/0"]);
  assertEquals((await world.values("logs")).length, streamed.messages);
});
