/** These tests check `restore - --direct`, and the other commands that read a stream only once. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { encodePart, type Part, readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { BackupInput, readBeginning, readStream } from "../../../lib/cli/backup/backup_stream.ts";
import {
  checkRestorable,
  checkSummary,
  RESTORE_LIMITS,
} from "../../../lib/cli/backup/restore_plan.ts";
import { abandonRestore } from "../../../lib/cli/backup/restore_resumable.ts";
import { withCopyAdvice } from "../../../lib/cli/backup/restore_stream.ts";
import { restoreIdOfFile } from "../../../lib/cli/backup/restore_summary.ts";
import { restoredTopicsMethod, UNTIL_DONE } from "../../../lib/protocol/mod.ts";
import { ONE_SERVER, World } from "../../support/backup_world.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { FakeTerminal } from "../../terminal/fake_terminal.ts";
import { backupFile, batchPart, partitionPart, topicPart } from "./files.ts";
import { contentOf, inputOf, restoreStream } from "./streams.ts";

const sizes = { ...RESTORE_LIMITS, requestBatches: 1, mergedBytes: 0 };
const VALUES = ["a", "b", "c", "d", "e", "f"];
const BATCHES = VALUES.map((value, offset) => batchPart("t", offset, value));
const smallBackup = () => backupFile(topicPart("t"), ...BATCHES, partitionPart("t", 0, 6));

async function closedTopics(world: World): Promise<string[]> {
  const { topics } = await world.ask(restoredTopicsMethod, {});
  return topics.filter(({ isOpen }) => !isOpen).map(({ topic }) => topic);
}

/** Returns the file's bytes without one part. All checksums stay valid. */
function without(file: string, omitted: (part: Part, at: number) => boolean): Uint8Array {
  const parts = [...readBackup(file)].filter((part, at) => !omitted(part, at));
  return concatBytes([Deno.readFileSync(file).subarray(0, 12), ...parts.map(encodePart)]);
}

Deno.test("a stream restores jobs, keys and offsets into a closed cluster, and may be repeated", async () => {
  const world = await World.start(1, ONE_SERVER);
  await world.createTopic("mail", { options: { [UNTIL_DONE]: "true" } });
  await world.createTopic("logs", { partitions: 2 });
  await world.settle(world.client.jobs("senders").configure({ topics: ["mail"] }));
  await world.produce("mail", "job");
  await world.produce("logs", "a", "b");
  await world.commit("readers", "logs", 1);
  await world.settle(world.client.kv.set("key", "value"));
  const bytes = Deno.readFileSync(await world.backUp());
  await world.burn(true);
  assertEquals((await restoreStream(world, bytes)).backup.messages, 3);
  await world.produce("logs", "c");
  await restoreStream(world, bytes);
  assertEquals(await world.values("logs"), ["a", "b", "c"]);
  assertEquals((await world.committed("readers", "logs")).offset, 1);
  assertEquals((await world.settle(world.client.kv.get("key"))).text(), "value");
  const worker = world.client.work("mail", { group: "senders" });
  assertEquals((await world.settle(worker.next())).text(), "job");
  assert(world.leaderOf("mail").served.machine.endOffset > 1e9, "the queue's offsets have jumped");
});

Deno.test("a truncated or damaged stream leaves the topics closed, and the same command resumes", async () => {
  const world = await World.start(1, ONE_SERVER);
  const bytes = Deno.readFileSync(smallBackup());
  const at = bytes.length - 150;
  const broken = [
    ["is truncated", bytes.subarray(0, at)],
    ["is damaged", bytes.with(at, bytes[at] ^ 1)],
    ["is truncated", bytes.subarray(0, -1)],
    ["extra data", concatBytes([bytes, Uint8Array.of(0)])],
  ] as const;
  for (const [words, stream] of broken) {
    const error = await restoreStream(world, stream, { sizes }).catch((thrown) => thrown);
    assertEquals(error.code, "corrupt");
    for (const one of [words, "resumes", "--abandon", "an earlier backup"]) {
      assertStringIncludes(error.message, one);
    }
    assertEquals(await closedTopics(world), ["t"]);
    assert(world.leaderOf("t").served.machine.endOffset > 0, "batches were sent as they arrived");
  }
  await restoreStream(world, bytes);
  assertEquals(await world.values("t"), VALUES);
});

Deno.test("a restore resumes within a batch that the interrupted run had not merged", async () => {
  const world = await World.start(1, ONE_SERVER);
  const file = smallBackup();
  const beginning = Deno.readFileSync(file).subarray(0, -150);
  await rejectsWith("corrupt", () => restoreStream(world, beginning, { sizes }));
  const { endOffset } = world.leaderOf("t").served.machine;
  assert(endOffset > 0 && endOffset < VALUES.length, `the partition ends at ${endOffset}`);
  await world.restore(file);
  assertEquals(await world.values("t"), VALUES);
});

Deno.test("a stream that lacks a part is abandoned, because a resumed restore would skip it", async () => {
  const world = await World.start(1, ONE_SERVER);
  const file = smallBackup();
  const lacking = without(file, (_, at) => at === 4);
  await rejectsWith(
    "corrupt",
    () => restoreStream(world, lacking, { sizes }),
    "has been abandoned",
  );
  assertEquals(await closedTopics(world), []);
  await restoreStream(world, Deno.readFileSync(file));
  assertEquals(await world.values("t"), VALUES);
});

Deno.test("a restore does not resume behind batches that a truncated stream lacked", async () => {
  const world = await World.start(1, ONE_SERVER);
  const file = smallBackup();
  const bytes = Deno.readFileSync(file);
  for (const offset of [0, 2]) {
    const lacking = without(file, (part, at) => at === 2 + offset || part.kind === "end");
    await rejectsWith("corrupt", () => restoreStream(world, lacking, { sizes }), "is truncated");
    for (const resume of [() => restoreStream(world, bytes), () => world.restore(file)]) {
      await rejectsWith("invalid_argument", resume, `t/0: an earlier run skipped offset ${offset}`);
      assertEquals(await closedTopics(world), ["t"]);
    }
    await world.settle(abandonRestore(world.client, restoreIdOfFile(file)));
  }
  await restoreStream(world, bytes);
  assertEquals(await world.values("t"), VALUES);
});

Deno.test("a restore resumes behind the gaps that its backup has", async () => {
  const world = await World.start(1, ONE_SERVER);
  const batches = [1, 2, 4].map((offset) => BATCHES[offset]);
  const file = backupFile(topicPart("t"), ...batches, partitionPart("t", 1, 6));
  const truncated = without(file, ({ kind }) => kind === "end");
  await rejectsWith("corrupt", () => restoreStream(world, truncated, { sizes }));
  await restoreStream(world, Deno.readFileSync(file));
  assertEquals(await world.values("t"), ["b", "c", "e"]);
});

Deno.test("topics that have lost their batches since they were sent are not opened", async () => {
  const world = await World.start(1, ONE_SERVER);
  const file = smallBackup();
  const meanwhile = async () => {
    await world.settle(abandonRestore(world.client, restoreIdOfFile(file)));
    await world.interruptRestore(file, "broker.restore_batches");
  };
  const restore = () => restoreStream(world, Deno.readFileSync(file), { meanwhile });
  await rejectsWith("invalid_argument", restore, "has deleted the messages");
  assertEquals(await closedTopics(world), ["t"]);
});

Deno.test("a stream changes nothing if the cluster has its first topic", async () => {
  const world = await World.start(1, ONE_SERVER);
  await world.createTopic("t");
  const restore = () => restoreStream(world, Deno.readFileSync(smallBackup()));
  await rejectsWith("topic_exists", restore, "the cluster has t already");
  assertEquals([await closedTopics(world), await world.values("t")], [[], []]);
});

Deno.test("messages that expired during the backup are taken back", async () => {
  const parts = [topicPart("t"), ...BATCHES.toSpliced(2, 2), partitionPart("t", 4, 6)];
  const file = backupFile(...parts);
  const bytes = Deno.readFileSync(file);
  const expected = await contentOf(await World.restored(file), "t");
  assertEquals([expected.startOffset, expected.records.length], [4, 2]);
  const world = await World.start(1, ONE_SERVER);
  assertEquals((await restoreStream(world, bytes, { sizes })).backup.messages, 2);
  assertEquals(await contentOf(world, "t"), expected);

  await world.burn();
  await rejectsWith("corrupt", () => restoreStream(world, bytes.subarray(0, -60), { sizes }));
  await world.restore(file);
  assertEquals(await contentOf(world, "t"), expected);
});

Deno.test("the check of a stream keeps no batch, whatever the size of its chunks", async () => {
  const batches = VALUES.map((_, offset) => batchPart("t", offset, "x".repeat(3_000)));
  const file = backupFile(topicPart("t"), ...batches, partitionPart("t", 0, 6));
  const bytes = Deno.readFileSync(file);
  for (const chunkBytes of [1, 7, 4_000, bytes.length]) {
    using input = new BackupInput(inputOf(bytes, chunkBytes));
    const { messages, offsets } = checkSummary(await input.readSummary());
    assertEquals([messages, offsets], [6, checkRestorable(file).offsets]);
    assert(input.outline.file.statSync().size < bytes.length / 100);
  }
});

Deno.test("--abandon reads only the first part of a stream, and a copy without room names --direct", async () => {
  const file = smallBackup();
  const input = [Deno.readFileSync(file).slice(0, 60).fill(0, 50)];
  const beginning = await readBeginning(new FakeTerminal({ input, staysOpen: true }));
  assertEquals(restoreIdOfFile(beginning), restoreIdOfFile(file));
  const lacking = new FakeTerminal({ environment: { TMPDIR: "/no/such/place" } });
  const error = await readStream(lacking).catch((thrown) => thrown);
  for (const word of ["TMPDIR", "--direct"]) assertStringIncludes(error.message, word);
});

Deno.test("a restore whose copy may have filled the server's disk names --direct", async () => {
  const world = await World.start(1, ONE_SERVER);
  const file = smallBackup();
  await world.interruptRestore(file, "broker.restore_batches");
  await world.cluster.run(1_000);
  world.leaderOf("t").served.requireSpace = () => {
    throw new TrilogError("disk_full", "Cannot restore t/0: the disk is full");
  };
  const error = withCopyAdvice(await world.restore(file).catch((thrown) => thrown));
  for (const word of ["the disk is full", "TMPDIR", "--direct"]) {
    assertStringIncludes(error.message, word);
  }
  const other = new TrilogError("unavailable", "Cannot restore t/0: it has no leader");
  assertEquals(withCopyAdvice(other), other);
});
