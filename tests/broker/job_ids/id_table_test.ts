/** These tests check how the state machine of a partition remembers job ids and ticks. */

import { assertEquals, assertNotEquals } from "@std/assert";
import { createHash } from "node:crypto";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import {
  FOURTH_LEVEL,
  ID_BATCHES_LEVEL,
  LATE_COPIES_LEVEL,
  SECOND_LEVEL,
  THIRD_LEVEL,
} from "../../../lib/base/stored_levels.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { FIRST_SINGLE_BATCH_PRODUCER_ID } from "../../../lib/protocol/batch/batch_header.ts";
import { idHashOf } from "../../../lib/client/jobs/job_ids.ts";
import { type CommandOf, produceResponse } from "../../../lib/partition/commands.ts";
import { IdTable } from "../../../lib/partition/id_table.ts";
import { PartitionMachine } from "../../../lib/partition/machine.ts";
import { DEFAULT_LIMITS } from "../../../lib/base/server_limits.ts";
import { resultOrCode } from "../../support/refusals.ts";
import { Applier, batchOf, sentBy } from "../../partition/support.ts";
import { partsOf } from "../../../lib/cli/inspect/state.ts";
import { singleMessageBatch } from "../../../lib/client/producer/one_message.ts";

const FIVE_MINUTES_MS = 300_000;

class Partition extends Applier {
  override level = THIRD_LEVEL;
  override timeMs = 1_000;

  /** Returns the offset, followed by `duplicate` for a duplicate, or the code of a refusal. */
  append(id: string, more: Partial<CommandOf<"append_unique">> = {}): string {
    const fields = { batch: batchOf(1), dueAtMs: 0, uniqueForMs: FIVE_MINUTES_MS, ...more };
    const response = this.command({ kind: "append_unique", idHash: idHashOf(id), ...fields });
    return resultOrCode(() => {
      const { baseOffset, duplicate } = produceResponse.decode(response);
      return duplicate ? `${baseOffset} duplicate` : `${baseOffset}`;
    });
  }

  /** Returns whether the tick was appended. */
  tick(name: string, tickMs: number, nowMs = 0): boolean {
    const fields = {
      batch: batchOf(1),
      idHash: idHashOf(name),
      tickMs,
      nowMs,
      followsGap: nowMs > 0,
    };
    return !produceResponse.decode(this.command({ kind: "append_tick", ...fields })).duplicate;
  }

  forget(id: string | null, beforeOffset: number): void {
    this.command({ kind: "forget_ids", idHash: id === null ? null : idHashOf(id), beforeOffset });
  }
}

Deno.test("ids: an id lasts exactly its lifetime, on a quiet partition and despite duplicates", () => {
  const partition = new Partition();
  assertEquals(partition.append("a"), "0");
  partition.timeMs += FIVE_MINUTES_MS - 1;
  assertEquals(partition.append("a"), "0 duplicate");
  partition.timeMs += 1;
  assertEquals([partition.append("a"), partition.append("a")], ["1", "1 duplicate"]);
  assertEquals(partition.machine.endOffset, 2);
});

Deno.test("ids: the lifetime of a delayed job's id starts when the job is due", () => {
  const partition = new Partition();
  partition.append("a", { dueAtMs: 50_000, uniqueForMs: 10 });
  partition.timeMs = 50_009;
  assertEquals(partition.append("a"), "0 duplicate");
  partition.timeMs = 50_010;
  assertEquals(partition.append("a"), "1");
});

Deno.test("ids: a retry gets the original response, even after its id was freed or expired", () => {
  const partition = new Partition();
  const request = { batch: sentBy(FIRST_SINGLE_BATCH_PRODUCER_ID + 7, 0), uniqueForMs: 5 };
  assertEquals([partition.append("a", request), partition.append("a", request)], ["0", "0"]);
  partition.forget("a", 1);
  partition.timeMs += 10;
  assertEquals(partition.append("a", request), "0");
  assertEquals(partition.machine.endOffset, 1);
});

Deno.test("ids: a repeated cancellation or purge spares the ids of later jobs", () => {
  const partition = new Partition();
  for (const id of ["a", "b", "c"]) partition.append(id);
  partition.forget("a", 1);
  assertEquals([partition.append("a"), partition.append("b")], ["3", "1 duplicate"]);
  partition.forget("a", 1);
  partition.forget(null, 3);
  assertEquals(["a", "b", "c"].map((id) => partition.append(id)), ["3 duplicate", "4", "5"]);
  partition.forget(null, 3);
  assertEquals(partition.append("b"), "4 duplicate");
});

Deno.test("ids: a full table refuses new ids, and accepts one as soon as any has expired", () => {
  const partition = new Partition();
  partition.machine.ids = new IdTable({ jobIds: 2, tickHistories: 2 });
  partition.append("long");
  partition.append("short", { uniqueForMs: 10 });
  assertEquals([partition.append("c"), partition.append("long")], ["storage_full", "0 duplicate"]);
  partition.timeMs += 10;
  assertEquals([partition.append("c"), partition.append("d")], ["2", "storage_full"]);
  assertEquals(partition.machine.ids.size, 2);
});

Deno.test("ids: invalid commands and lower feature levels leave the state unchanged", () => {
  const partition = new Partition();
  const before = partition.machine.snapshot().slice();
  for (const batch of [batchOf(2), sentBy(5, 0), new Uint8Array(3)]) {
    assertEquals(partition.append("a", { batch }), "invalid_batch");
  }
  assertEquals(partition.append("a", { idHash: new Uint8Array(15) }), "malformed");
  partition.level = SECOND_LEVEL;
  assertEquals(partition.append("a"), "malformed");
  assertEquals(partition.machine.snapshot(), before);
});

Deno.test("ticks: only a later tick is appended, however much time passes", () => {
  const partition = new Partition();
  assertEquals([partition.tick("n", 20), partition.tick("other", 10)], [true, true]);
  partition.timeMs += 1e11;
  partition.command({ kind: "stamp" });
  partition.forget(null, Number.MAX_SAFE_INTEGER);
  assertEquals([20, 10, 30].map((tickMs) => partition.tick("n", tickMs)), [false, false, true]);
});

Deno.test("ticks: evicting an idle schedule admits no duplicate of its ticks", () => {
  const partition = new Partition();
  partition.machine.ids = new IdTable({ jobIds: 2, tickHistories: 2 });
  ["a", "b", "c"].forEach((name, at) => partition.tick(name, 10 + at));
  assertEquals(partition.machine.ids.scheduleCount, 2);
  assertEquals([partition.tick("a", 10), partition.tick("a", 20)], [false, true]);
});

Deno.test("ticks: a gap accepts ticks in order while it lies ahead, also after its eviction", () => {
  const partition = new Partition();
  partition.level = FOURTH_LEVEL;
  partition.machine.ids = new IdTable({ jobIds: 2, tickHistories: 1 });
  const tick = (name: string, at: number, now = at) => partition.tick(name, at * 1e6, now * 1e6);
  assertEquals([tick("a", 10), tick("a", 90), tick("a", 20, 91)], [true, true, false]);
  assertEquals([20, 20, 10, 90].map((at) => tick("a", at, 20)), [true, false, false, false]);
  assertEquals([tick("b", 95), tick("a", 20), tick("new", 30)], [true, false, true]);
  const { machine } = partition;
  const checksum = machine.checksum();
  machine.restore(machine.snapshot().slice());
  assertEquals([machine.checksum(), tick("a", 90, 40), tick("a", 40)], [checksum, false, true]);
});

Deno.test("ticks: no tick is appended twice, whatever the clocks do", () => {
  const random = new Prng(2);
  const partition = new Partition();
  partition.level = FOURTH_LEVEL;
  partition.machine.ids = new IdTable({ jobIds: 2, tickHistories: 2 });
  const appended: string[] = [];
  for (let step = 0; step < 2_000; step += 1) {
    const [name, tickMs] = [`s${random.below(4)}`, (1 + random.below(50 + step)) * 40_000];
    if (partition.tick(name, tickMs, tickMs)) appended.push(`${name} ${tickMs}`);
  }
  assertEquals(new Set(appended).size, appended.length);
});

Deno.test("ids: a replica that restores snapshots agrees with one that replays, and with a map", () => {
  const random = new Prng(1);
  const [replaying, restoring] = [new Partition(), new Partition()];
  const expected = new Map<string, { offset: number; untilMs: number }>();
  for (let step = 0; step < 1_500; step += 1) {
    const id = `id${random.below(40)}`;
    const timeMs = replaying.timeMs = restoring.timeMs += random.below(20) === 0
      ? 500
      : random.below(3);
    const { endOffset: offset } = replaying.machine;
    const choice = random.below(10);
    if (choice === 0) {
      const [which, before] = [random.below(5) === 0 ? null : id, Math.max(0, offset - 5)];
      for (const partition of [replaying, restoring]) partition.forget(which, before);
      for (const [key, known] of expected) {
        if ((which ?? key) === key && known.offset < before) expected.delete(key);
      }
    } else if (choice === 1) assertEquals(replaying.tick(id, timeMs), restoring.tick(id, timeMs));
    else {
      const uniqueForMs = [0, 100, 100, 2_000, Number.MAX_SAFE_INTEGER][random.below(5)];
      const known = expected.get(id);
      const isDuplicate = known !== undefined && timeMs < known.untilMs;
      if (!isDuplicate) expected.set(id, { offset, untilMs: timeMs + uniqueForMs });
      for (const partition of [replaying, restoring]) {
        const result = partition.append(id, { uniqueForMs });
        assertEquals(result, isDuplicate ? `${known.offset} duplicate` : `${offset}`);
      }
    }
    if (step % 10 !== 0) continue;
    restoring.machine.restore(restoring.machine.snapshot().slice());
    assertEquals(restoring.machine.snapshot().slice(), replaying.machine.snapshot().slice());
    assertEquals(restoring.machine.checksum(), replaying.machine.checksum());
  }
});

Deno.test("ids: the checksum covers ids, and a stamp removes the expired ones", () => {
  const [partition, plain] = [new Partition(), new Partition()];
  partition.append("a");
  plain.produce(batchOf(1));
  assertNotEquals(partition.machine.checksum(), plain.machine.checksum());
  partition.timeMs += FIVE_MINUTES_MS;
  partition.command({ kind: "stamp" });
  assertEquals(partition.machine.checksum(), plain.machine.checksum());
  assertEquals(partition.machine.snapshot().slice(), plain.machine.snapshot().slice());
});

Deno.test("ids: the hash is the start of SHA-256 at every length", () => {
  for (let length = 0; length < 130; length += 1) {
    for (const end of ["", "\x7f", "\x80", "ÿ", "😀"]) {
      const id = "order-0123456789".repeat(9).slice(0, length) + end;
      assertEquals([...idHashOf(id)], [...createHash("sha256").update(id).digest()].slice(0, 16));
    }
  }
});

Deno.test("ids: a merged entry either changes nothing or equals its single entries", () => {
  const random = new Prng(1);
  const [merged, single] = [new Partition(), new Partition()];
  for (const one of [merged, single]) {
    one.level = ID_BATCHES_LEVEL;
    one.machine = new PartitionMachine({
      ...DEFAULT_LIMITS,
      jobIds: 10,
      partitionRequestsBytes: 300,
    });
  }
  const stateOf = (
    { machine }: Partition,
  ) => [machine.endOffset, machine.ids.store(), machine.senderCounts];
  const outcomes = new Set<string>();
  for (let round = 0; round < 1_000; round += 1) {
    merged.timeMs = single.timeMs += random.below(20_000);
    const jobs = Array.from({ length: 2 + random.below(3) }, () => ({
      id: `${random.below(40)}`,
      producerId: FIRST_SINGLE_BATCH_PRODUCER_ID + random.below(80),
      dueAtMs: single.timeMs + random.below(9_000),
      uniqueForMs: random.below(90_000),
    }));
    const response = merged.command({
      kind: "append_new_ids",
      batch: batchOf(jobs.length),
      idHashes: concatBytes(jobs.map(({ id }) => idHashOf(id))),
      producerIds: jobs.map((job) => job.producerId),
      dueAtMs: jobs.map((job) => job.dueAtMs),
      uniqueForMs: jobs.map((job) => job.uniqueForMs),
    });
    const offset = resultOrCode(() => produceResponse.decode(response).baseOffset);
    outcomes.add(typeof offset === "number" ? "appended" : offset);
    for (
      const [at, { id, producerId, ...times }] of typeof offset === "number" ? jobs.entries() : []
    ) {
      const request = { batch: sentBy(producerId, 0), ...times };
      assertEquals(single.append(id, request), `${offset + at}`);
      assertEquals(merged.append(id, request), `${offset + at}`, "the response to a retry");
    }
    assertEquals(stateOf(merged), stateOf(single));
    for (const one of [merged, single]) one.command({ kind: "stamp" });
  }
  assertEquals(outcomes, new Set(["appended", "overloaded"]));
});

const requestOf = (identity: number, isRetry = false) => ({
  batch: singleMessageBatch({ value: null }, 0, identity),
  isHeld: false,
  isRetry,
});

Deno.test("ids: the copy of a retried duplicate takes no freed id, even after a snapshot", () => {
  const partition = new Partition();
  partition.level = LATE_COPIES_LEVEL;
  partition.append("a");
  partition.append("b");
  const checksum = partition.machine.checksum();
  assertEquals(partition.append("a", requestOf(1)), "0 duplicate");
  assertEquals(partition.machine.checksum(), checksum);
  assertEquals(partition.append("b", requestOf(2, true)), "1 duplicate");
  assertEquals(partition.append("a", requestOf(3, true)), "0 duplicate");
  assertNotEquals(partition.machine.checksum(), checksum);
  partition.forget(null, 2);
  const restored = new PartitionMachine();
  restored.restore(partition.machine.snapshot());
  assertEquals(restored.checksum(), partition.machine.checksum());
  assertEquals([...partsOf(restored)].at(-1), { name: "retried duplicates", value: "2" });
  partition.machine = restored;
  assertEquals(partition.append("b", requestOf(2)), "1 duplicate");
  assertEquals(partition.append("a", requestOf(3)), "0 duplicate");
  assertEquals(partition.append("a", requestOf(4)), "2");
});

Deno.test("ids: full tables refuse no duplicate, and duplicates take no room from new jobs", () => {
  const partition = new Partition();
  partition.level = LATE_COPIES_LEVEL;
  partition.machine = new PartitionMachine({ ...DEFAULT_LIMITS, partitionRequestsBytes: 120 });
  partition.append("a");
  for (const at of [1, 2, 3]) {
    assertEquals(partition.append("a", requestOf(at, true)), "0 duplicate");
  }
  assertEquals(
    [4, 5, 6, 7, 8].map((at) => partition.append(`${at}`, requestOf(at))),
    ["1", "2", "3", "4", "overloaded"],
  );
  assertEquals(partition.append("a", requestOf(9, true)), "0 duplicate");
  assertEquals(partition.machine.retriedDuplicateCount, 1);
});
