/** These tests check the states and changes that feature level 3 adds to `WorkTable`. */

import { assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import { hexOf } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { SECOND_LEVEL, THIRD_LEVEL } from "../../../lib/base/stored_levels.ts";
import { pack } from "../../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import {
  type Change,
  type ChangeKind,
  decodeChanges,
  encodeChanges,
} from "../../../lib/coordinator/jobs/table/changes.ts";
import { jobCounts } from "../../../lib/coordinator/jobs/job_counts.ts";
import { spanValueOf } from "../../../lib/coordinator/jobs/table/job_states.ts";
import { STATES, WorkTable } from "../../../lib/coordinator/jobs/table/work_table.ts";
import { PRIORITIES, savedSharePartition } from "../../../lib/protocol/jobs/work.ts";

const SECOND_LEVEL_KINDS: readonly ChangeKind[] = [
  ...["lease", "finish", "lose", "retry", "release", "reject", "defer", "revive", "pass"] as const,
];
const THIRD_LEVEL_KINDS: readonly ChangeKind[] = [
  ...["admit", "prefetch", "suspect", "block", "unblock", "copy", "drop", "cancel"] as const,
  ...["expire", "hide", "extend", "give_up"] as const,
];

/** Applies changes through their encoding. The index of each entry equals its time. */
class Log {
  readonly table = WorkTable.beginAt(0);

  constructor(private readonly level: number = THIRD_LEVEL) {}

  at(timeMs: number, kind: ChangeKind, from: number, to: number, more: Partial<Change> = {}): this {
    const bytes = encodeChanges([{ kind, from, to, delivery: 0, untilMs: 0, ...more }]);
    const { level } = this;
    this.table.apply(decodeChanges(bytes, level)[0], { index: timeMs, timeMs, level });
    return this;
  }

  job(offset: number): (string | number)[] {
    const job = this.table.at(offset);
    return job === null ? ["finished", 0, 0] : [job.state, job.attempts, spanValueOf(job)];
  }

  counts(nowMs: number) {
    return jobCounts([{ table: this.table, endOffset: 0 }], nowMs, 0);
  }
}

Deno.test("an invisible job stays so until it is due, and only its current receiver changes it", () => {
  const log = new Log().at(1, "admit", 0, 1, { untilMs: 1 }).at(2, "hide", 0, 1, { untilMs: 100 });
  assertEquals([log.job(0), log.counts(99).running, log.counts(100).ready], [
    ["invisible", 1, 100],
    1,
    1,
  ]);
  log.at(50, "hide", 0, 1, { delivery: 1, untilMs: 300 }).at(51, "lease", 0, 1);
  log.at(52, "give_up", 0, 1, { delivery: 1 }).at(53, "extend", 0, 1, { untilMs: 900 });
  assertEquals(log.job(0), ["invisible", 1, 100]);
  log.at(60, "extend", 0, 1, { delivery: 1, untilMs: 200 }).at(200, "hide", 0, 1, { untilMs: 300 });
  assertEquals(log.job(0), ["invisible", 1, 200]);
  log.at(201, "hide", 0, 1, { delivery: 1, untilMs: 300 }).at(300, "give_up", 0, 1, {
    delivery: 1,
  });
  assertEquals(log.job(0), ["invisible", 2, 300]);
  assertEquals(log.at(301, "give_up", 0, 1, { delivery: 2 }).job(0), ["dead", 2, 301]);
});

Deno.test("a copied job stays listed and can be revived, but released counts show it as finished", () => {
  const log = new Log().at(1, "admit", 0, 3, { priority: "low" }).at(2, "lease", 0, 3);
  log.at(3, "reject", 0, 3, { delivery: 2 }).at(4, "copy", 0, 3);
  const { first, dead, finished } = log.table.progressAt(4);
  assertEquals([first, dead, finished, log.table.first, log.counts(4).dead], [3, 0, 3, 0, 3]);
  log.at(5, "revive", 0, 1).at(6, "cancel", 1, 2).at(7, "drop", 0, 3);
  assertEquals([log.job(0), log.table.at(0)!.priority], [["waiting", 0, 5], "low"]);
  const { completed, cancelled } = log.at(8, "finish", 0, 1).counts(8);
  assertEquals([completed, cancelled, log.table.first], [1, 1, 3]);
});

Deno.test("a repeated admission changes no job, and no change creates a job that was not scanned", () => {
  const log = new Log().at(1, "admit", 0, 2, { untilMs: 1 }).at(2, "lease", 0, 1);
  log.at(3, "admit", 0, 3, { untilMs: 3 }).at(4, "admit", 5, 6);
  for (const kind of THIRD_LEVEL_KINDS.slice(1)) log.at(5, kind, 3, 4);
  assertEquals([0, 1, 2].map((offset) => log.job(offset)), [
    ["leased", 1, 2],
    ["waiting", 0, 1],
    ["waiting", 0, 3],
  ]);
  assertEquals(log.table.next, 3);
});

Deno.test("feature level 2 refuses the new changes, and stores the same bytes as its release", () => {
  for (const kind of THIRD_LEVEL_KINDS) {
    assertThrows(() => new Log(SECOND_LEVEL).at(1, kind, 0, 1), TrilogError, "a kind is unknown");
  }
  const log = new Log(SECOND_LEVEL).at(1, "lease", 0, 8).at(2, "finish", 1, 2).at(3, "lose", 2, 3);
  log.at(4, "retry", 3, 4, { delivery: 1 }).at(5, "release", 4, 5, { delivery: 1 });
  log.at(6, "reject", 5, 7, { delivery: 1 }).at(7, "revive", 6, 7);
  log.at(8, "defer", 8, 9, { untilMs: 500 }).at(9, "pass", 9, 11);
  assertEquals(
    hexOf(pack(log.table.store())),
    "95000101c41d020c02040001020a00020200020e0c02020b020c020202e6070400e70700",
  );
  assertEquals(log.table.checkedValues(), [0, 11, 1, 4, 2, 1]);
});

Deno.test("after any changes, counts match the jobs, and snapshots and backups keep them", () => {
  const random = new Prng(5);
  const kinds = [...SECOND_LEVEL_KINDS, ...THIRD_LEVEL_KINDS, "admit", "admit", "lease"] as const;
  const seen = new Set<string>();
  const log = new Log();
  const { table } = log;
  for (let timeMs = 1; timeMs < 1_500; timeMs += 1) {
    const kind = random.pick(kinds);
    const from = Math.max(0, table.next - (kind === "admit" ? 0 : random.below(12)));
    const { state, attempts = 0, deliveryId = 0 } = table.at(from) ?? {};
    const delivery = state === "leased" ? deliveryId : attempts;
    const details = { delivery, untilMs: timeMs + random.below(3) * 5 };
    const to = from + 1 + random.below(4);
    log.at(timeMs, kind, from, to, { ...details, priority: random.pick(PRIORITIES) });
    if (timeMs % 10 !== 0) continue;
    const jobs = [...table.list()];
    for (const state of STATES.slice(1)) {
      const listed = jobs.filter((job) => job.state === state);
      assertEquals(table.count(state), listed.reduce((sum, { from, to }) => sum + to - from, 0));
      if (listed.length > 0) seen.add(state);
    }
    const restored = WorkTable.restore(table.store());
    assertEquals([[...restored.list()], restored.checkedValues()], [jobs, table.checkedValues()]);
    const page = { topic: "t", partition: 0, ...table.save() };
    const copy = WorkTable.of(savedSharePartition.decode(savedSharePartition.encode(page), "page"));
    assertEquals([copy.totals, copy.count("copied")], [table.totals, table.count("copied")]);
    const kept = (
      { priority, isSuspect } = { priority: "", isSuspect: false },
    ) => [priority, isSuspect];
    for (const job of table.list(0, table.touchedTo)) {
      assertEquals(kept(copy.at(job.from)!), kept(job));
    }
  }
  assertEquals(seen.size, STATES.length - 1);
  const { superseded: _, ...thirdLevelTotals } = table.totals;
  assertNotEquals(Math.min(...Object.values(thirdLevelTotals)), 0);
});

Deno.test("the jump of a recovery is not counted as unscanned, but the queue does not look empty", () => {
  const table = WorkTable.beginAt(100);
  const unscanned = (endOffset: number) => jobCounts([{ table, endOffset }], 0, 0).unscanned;
  assertEquals([0, 100, 130, 1e12 + 130, 1e12 + 80].map(unscanned), [0, 0, 30, 30, 1]);
  // Of the 100 messages that the table covers, 80 have survived.
  const lostRanges = [{ from: 80, to: 1e12 + 80 }];
  const exactly = (endOffset) => jobCounts([{ table, endOffset, lostRanges }], 0, 0).unscanned;
  assertEquals([80, 100, 130].map((end) => exactly(1e12 + end)), [0, 20, 50]);
});
