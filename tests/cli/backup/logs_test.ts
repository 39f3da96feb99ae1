/** These tests check backups of logs: omitted messages, direct streams and the ages of messages. */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { backUp } from "../../../lib/cli/backup/backup.ts";
import { readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { DirectStream } from "../../../lib/cli/backup/direct_stream.ts";
import { checkRestorable } from "../../../lib/cli/backup/restore_plan.ts";
import { retentionWarnings } from "../../../lib/cli/backup/restore_retention.ts";
import { readSummary } from "../../../lib/cli/backup/restore_summary.ts";
import { PartitionMachine } from "../../../lib/partition/machine.ts";
import { offsetsWithoutJumps, storeOffsetMethod } from "../../../lib/protocol/mod.ts";
import { EAGER_COMPACTION, ONE_SERVER, World } from "../../support/backup_world.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { writtenFile } from "./files.ts";
import { temporaryFile } from "../../support/surroundings.ts";
import { FakeTerminal } from "../../terminal/fake_terminal.ts";

const RETENTION_MS = 40_000;
const KEEP = { keepsAges: true };

Deno.test("an omitted topic returns empty at its end, and one with jobs is refused", async () => {
  const world = await World.start(1, ONE_SERVER);
  await world.createTopic("logs", { retentionMs: RETENTION_MS });
  await world.createTopic("mail");
  await world.settle(world.client.jobs("senders").configure({ topics: ["mail"] }));
  await world.produce("logs", "a", "b", "c");
  await world.produce("mail", "job");
  await world.commit("readers", "logs", 1);
  await rejectsWith(
    "invalid_argument",
    () => world.backUp({ withoutMessages: ["mail"] }),
    "group senders",
  );
  const { file, done, warnings } = world.startBackup({ withoutMessages: ["logs", "typo"] });
  assertEquals((await world.settle(done)).messages, 1);
  assertEquals(warnings[0], "--without-messages names typo, but the cluster has no such topic");
  assertEquals(checkRestorable(file).warnings, [
    "topic logs is empty in this backup, because of --without-messages",
  ]);
  await world.burn();
  await world.restore(file);
  await world.produce("logs", "d");
  assertEquals([...(await world.read("logs")).values], [[world.jumped(3), "d"]]);
  assertEquals((await world.committed("readers", "logs")).offset, world.jumped(3));
  assertEquals(await world.values("mail"), ["job"]);
});

/** Starts a direct backup with a slow reader. `prepare` may tamper with the stream. */
function startDirect(world: World, prepare = (_: DirectStream) => {}) {
  const { client, clock } = world.newProgram();
  const [terminal, chunks, writtenAtBatch] = [new FakeTerminal(), [], []];
  terminal.write = (bytes) => {
    chunks.push(bytes.slice());
    return sleep(clock, 100);
  };
  const stream = new DirectStream(terminal);
  prepare(stream);
  const progress = { add: () => writtenAtBatch.push(chunks.length) };
  const done = world.settle(backUp(client, stream, { withData: true, progress, warn() {} }));
  const saved = () => {
    const file = temporaryFile("direct.backup");
    Deno.writeFileSync(file, concatBytes(chunks));
    return file;
  };
  return { done, saved, writtenAtBatch };
}

Deno.test("a direct stream waits for its reader, and ends only if it can be restored", async () => {
  const world = await World.start(1, ONE_SERVER);
  await world.createTopic("logs");
  await world.createTopic("table", { options: EAGER_COMPACTION });
  await world.produce("logs", "line");
  await world.produce("table", "a=1");
  await world.settle(world.client.kv.set("key", "value"));
  const good = startDirect(world);
  assertEquals(await good.done, { topics: 2, messages: 2, keys: 1 });
  const [atKeys, atTable, atLogs] = good.writtenAtBatch;
  assert(atKeys === 0 && atTable > 0 && atLogs > atTable, `${good.writtenAtBatch}`);
  assertEquals(readSummary(good.saved()).topics.map(({ topic }) => topic), ["table", "logs"]);

  const bad = startDirect(world, (stream) => {
    const add = stream.add.bind(stream);
    stream.add = (part) =>
      add(part.kind === "partition" ? { ...part, endOffset: 2 ** 52 + 1 } : part);
  });
  await assertRejects(() => bad.done, Error, "are too high");
  assertThrows(() => checkRestorable(bad.saved()), Error, "it is truncated");

  await world.burn();
  await world.restore(good.saved());
  assertEquals([await world.values("table"), await world.values("logs")], [["a=1"], ["line"]]);
});

/** Writes two messages a second, and returns how many the topic held after each. */
async function writeFor(world: World, durationMs: number): Promise<number[]> {
  const sizes = [];
  for (let count = 0; count < durationMs / 500; count += 1) {
    await world.produce("logs", "line");
    await world.cluster.run(500);
    const { startOffset, endOffset } = world.leaderOf("logs").served.machine;
    sizes.push(offsetsWithoutJumps(startOffset, endOffset));
  }
  return sizes;
}

Deno.test("a topic that keeps its ages stays at its size, also after an old or a second backup", async () => {
  const world = await World.start(1, ONE_SERVER);
  await world.createTopic("logs", { retentionMs: RETENTION_MS });
  const steady = (await writeFor(world, RETENTION_MS)).at(-1);
  for (const pauseMs of [2 * RETENTION_MS, 0]) {
    const file = await world.backUp();
    assert([...readBackup(file)].find(({ kind }) => kind === "ages").ages.length > 32);
    await world.burn();
    await world.cluster.run(pauseMs);
    await world.restore(file, KEEP);
    const sizes = await writeFor(world, RETENTION_MS / 2);
    assert(sizes.every((size) => size >= 0.85 * steady && size <= 1.25 * steady), `${sizes}`);
  }
  const [{ machine }, copy] = [world.leaderOf("logs").served, new PartitionMachine()];
  copy.restore(machine.snapshot());
  assertEquals(copy.backups.ages, machine.backups.ages);
});

Deno.test("ages pause in a closed topic, spare jobs, and follow the last run of a restore", async () => {
  const world = await World.start(1, ONE_SERVER);
  const topics = {
    logs: {},
    mail: {},
    table: { ...EAGER_COMPACTION, "cleanup.policy": "compact,delete" },
  };
  for (const [topic, options] of Object.entries(topics)) {
    await world.createTopic(topic, { retentionMs: RETENTION_MS, options });
    await world.produce(topic, "a=1");
  }
  await world.settle(world.client.jobs("senders").configure({ topics: ["mail"] }));
  await world.commit("readers", "logs", 0);
  await world.cluster.run(RETENTION_MS - 12_000);
  const file = await world.backUp();
  const older = writtenFile([...readBackup(file)].filter(({ kind }) => kind !== "ages"));
  const reasons = (file) =>
    retentionWarnings(readSummary(file)).map((text) => text.split("because ")[1]);
  assertEquals(reasons(file), ["--keep-ages is not given", "jobs never keep their ages"]);
  assertEquals(reasons(older)[0], "the backup lacks the ages");
  const starts = () => Object.keys(topics).map((topic) => world.leaderOf(topic).served.startOffset);
  for (const [scope, expected] of [[KEEP, [1, 0, 1]], [{}, [0, 0, 0]]]) {
    await world.burn();
    await world.interruptRestore(file, storeOffsetMethod.name, KEEP);
    await world.cluster.run(13_000);
    await world.restore(file, scope);
    await world.cluster.run(3_000);
    assertEquals(starts(), [0, 0, 0]);
    await world.cluster.run(12_000);
    assertEquals(starts(), expected.map((start) => start && world.jumped(start)));
  }
});
