/** The tests of merged batches and of `restore - --direct` share these ways to restore and to read. */

import { readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { BackupInput } from "../../../lib/cli/backup/backup_stream.ts";
import { checkSummary, RESTORE_LIMITS } from "../../../lib/cli/backup/restore_plan.ts";
import { ResumableRestore } from "../../../lib/cli/backup/restore_resumable.ts";
import { receiveBatches } from "../../../lib/cli/backup/restore_stream.ts";
import { endOffsetOf, recordsOf } from "../../../lib/protocol/batch/batch_reader.ts";
import { fetchMethod, movedToRange, RESTORE_CLIENT_NAME } from "../../../lib/protocol/mod.ts";
import { DEADLINE_MS, type World } from "../../support/backup_world.ts";
import { FakeTerminal } from "../../terminal/fake_terminal.ts";

export function inputOf(bytes: Uint8Array, chunkBytes = 100): FakeTerminal {
  const length = Math.ceil(bytes.length / chunkBytes);
  return new FakeTerminal({
    input: Array.from({ length }, (_, at) => bytes.slice(at * chunkBytes, (at + 1) * chunkBytes)),
  });
}

/** Restores as `restore - --direct` does. `meanwhile` runs between its two phases. */
export async function restoreStream(world: World, bytes: Uint8Array, {
  sizes = RESTORE_LIMITS,
  program = world.newProgram(RESTORE_CLIENT_NAME),
  meanwhile = async () => {},
} = {}) {
  const [{ client }, progress] = [program, { add() {} }];
  using input = new BackupInput(inputOf(bytes));
  const { summary, sent } = await world.settle(receiveBatches(client, input, {}, progress, sizes));
  await meanwhile();
  const backup = checkSummary(summary);
  const restore = new ResumableRestore(client, backup, progress, sizes, sent);
  await world.settle(restore.run());
  return { backup, restore };
}

export function batchesOf(file: string): Uint8Array[] {
  return [...readBackup(file)].flatMap((part) => part.kind === "batch" ? [part.bytes] : []);
}

/** Returns everything that a reader can learn about a partition. */
export async function contentOf(world: World, topic: string, partition = 0) {
  const { served } = world.leaderOf(topic, partition)!;
  const { startOffset, machine: { endOffset, missingOffsets } } = served;
  const records = [];
  for (let offset = startOffset; offset < endOffset;) {
    const request = {
      offset,
      maxBytes: 2 ** 20,
      minBytes: 0,
      maxWaitMs: 0,
      isolation: "committed",
    };
    const { batches } = await world.settle(
      world.client
        .partitionRequest(topic, partition, fetchMethod, request, { deadlineMs: DEADLINE_MS }),
    );
    records.push(...batches.flatMap((batch) => [...recordsOf(batch)]));
    offset = batches.length === 0 ? endOffset : endOffsetOf(batches.at(-1));
  }
  // Each cluster draws its own range for the end.
  const comparable = (offset: number) => offset === endOffset ? movedToRange(offset, 0) : offset;
  const lost = missingOffsets.filter(({ to }) => to > startOffset)
    .map(({ from, to }) => ({ from, to: comparable(to) })).filter(({ from, to }) => from !== to);
  return { startOffset: comparable(startOffset), endOffset: comparable(endOffset), lost, records };
}
