/** These tests compare a partition whose history is in files with one that keeps it in memory. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { concatBytes } from "../../lib/base/encoding/bytes.ts";
import { Prng } from "../../lib/base/prng.ts";
import { DEFAULT_LIMITS } from "../../lib/base/server_limits.ts";
import { corrupt } from "../../lib/consensus/storage/recovery/corrupt_file.ts";
import { encodeCommand } from "../../lib/partition/commands.ts";
import { HistoryError } from "../../lib/partition/history/history_error.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { Applier, batchOf } from "./support.ts";
import { readBatchHeader } from "../../lib/protocol/batch/batch_header.ts";

function partitionWith(historyItems: number) {
  const applier = new Applier(new PartitionMachine({ ...DEFAULT_LIMITS, historyItems }));
  const { machine } = applier;
  const [files, origins] = [new Map(), new Map()];
  applier.level = 8;
  machine.history.attach({
    read({ checksum }, at, length) {
      if (!files.has(checksum)) throw corrupt("file", 0, "it is missing");
      return files.get(checksum).slice(at, at + length);
    },
    openOrigin: ({ index }) =>
      origins.has(index) ? { read: () => origins.get(index), [Symbol.dispose]() {} } : null,
    repair: ({ checksum }, content) => files.set(checksum, content),
  });
  /** Stores and restores a checkpoint, and returns a function that makes its next move. */
  const restart = () => {
    origins.set(applier.index, concatBytes([...machine.freeze()]));
    machine.restore(origins.get(applier.index));
    const moves = machine.history.movesAt(applier.index);
    return () => {
      const move = moves.next(applier.level);
      if (move !== null) files.set(move.file.checksum, move.content);
      move?.finish();
      return move !== null;
    };
  };
  return { applier, machine, files, origins, restart };
}

function randomEntry(random: Prng, { index, machine }: Applier, sequences: number[]) {
  const producerId = random.between(1, 3);
  if (random.chance(0.02)) {
    const offset = machine.startOffset + random.below(60);
    const first = Math.min(index, machine.lowestIndex + random.below(40));
    return encodeCommand(random.pick([
      { kind: "delete_before", offset },
      { kind: "trim", index: first },
      { kind: "lose", index: first },
      { kind: "advance", offset: machine.endOffset + 2_000 },
    ]));
  }
  if (random.chance(0.2)) {
    const ended = [producerId, 1].map((producerId) => (
      { producerId, producerEpoch: 0, decision: { term: 1, index }, commit: random.chance(0.4) }
    ));
    return encodeCommand({ kind: "close", ended, beganAt: null });
  }
  if (random.chance(0.6)) return batchOf(random.between(1, 3), {}, index + random.below(100));
  const baseSequence = sequences[producerId]++;
  return batchOf(1, { producerId, producerEpoch: 0, baseSequence, isTransactional: true }, index);
}

function answersOf(machine: PartitionMachine, index: number, entry?: Uint8Array) {
  const isStored = machine.baseOffsetOf(index) !== null;
  const baseOffset = machine.offsetFrom(index);
  return JSON.stringify([
    [machine.locate(baseOffset + 1), machine.baseOffsetOf(index), machine.sizeBefore(index)],
    [machine.searchFrom(index, baseOffset - 50), machine.searchEnd(index), machine.describe()],
    [machine.latestTimestampMs, machine.checksum(), machine.transactions.hasAborted],
    isStored && machine.transactions.isAborted({ ...readBatchHeader(entry), baseOffset }),
  ]);
}

Deno.test("no answer depends on what is in files, on restarts, or on lost files", () => {
  for (let seed = 1; seed <= 8; seed += 1) {
    const random = new Prng(seed);
    const [paged, whole] = [partitionWith(1 + seed % 2), partitionWith(1 + seed % 2)];
    const sequences = [0, 0, 0, 0];
    const log: Uint8Array[] = [];
    let move = paged.restart();
    whole.applier.level = 7;
    for (let step = 0; step < 1_500; step += 1) {
      paged.applier.level = step < 400 ? 7 : 8;
      const data = randomEntry(random, whole.applier, sequences);
      log.push(data);
      assertEquals(paged.applier.data(data), whole.applier.data(data));
      if (random.chance(0.01)) move = paged.restart();
      if (random.chance(0.2)) move();
      if (random.chance(0.003)) paged.files.clear();
      const index = random.below(step + 3);
      assertEquals(
        answersOf(paged.machine, index, log[index - 1]),
        answersOf(whole.machine, index, log[index - 1]),
        `${seed}/${step}`,
      );
      if (step === 399) assertEquals([...paged.machine.freeze()], [whole.machine.snapshot()]);
    }
    assert(paged.machine.lists.every(({ spans }) => spans.length > 0));
    const snapshot = paged.machine.snapshot();
    assertEquals(paged.machine.copy(snapshot).snapshot(), snapshot);
  }
});

Deno.test("a checkpoint does not grow with the batches, and an unreadable file is no refusal", () => {
  const { applier, files, origins, restart } = partitionWith(DEFAULT_LIMITS.historyItems);
  const batches = [batchOf(1), batchOf(2)];
  for (let at = 0; at < 100_000; at += 1) applier.data(batches[at % 2]);
  for (const move = restart(); move(););
  restart();
  assert(origins.get(applier.index).length < 1_000);
  files.clear();
  assertThrows(() => applier.command({ kind: "trim", index: 50_000 }), HistoryError);
});
