/** These tests check the state transitions of jobs in `WorkTable`. */

import { assertEquals } from "@std/assert";
import {
  type Change,
  type ChangeKind,
  decodeChanges,
  encodeChanges,
} from "../../../lib/coordinator/jobs/table/changes.ts";
import { type JobRange, WorkTable } from "../../../lib/coordinator/jobs/table/work_table.ts";
import type { SpanValues } from "../../../lib/coordinator/jobs/table/job_states.ts";
import { Prng } from "../../../lib/base/prng.ts";

function change(kind: ChangeKind, from: number, to: number, more: Partial<Change> = {}): Change {
  return { kind, from, to, delivery: 0, untilMs: 0, ...more };
}

/** Lists the jobs of a table with the fields that their states have at feature level 2. */
function rangesOf(table: WorkTable, from?: number, to?: number) {
  return [...table.list(from, to)].map(({ from, to, state, attempts, ...job }) => {
    const range = { from, to, state, attempts };
    if (state === "leased") return { ...range, deliveryId: job.deliveryId };
    if (state === "dead") return { ...range, diedAtMs: job.diedAtMs };
    return { ...range, dueAtMs: job.dueAtMs };
  });
}

Deno.test("a failed job is retried, and a later report from its former worker is ignored", () => {
  const table = WorkTable.beginAt(10);
  table.apply(change("lease", 10, 13), { index: 7, timeMs: 1 });
  table.apply(change("finish", 10, 11), { index: 8, timeMs: 2 });
  table.apply(change("retry", 11, 12, { delivery: 7, untilMs: 50 }), { index: 9, timeMs: 3 });
  assertEquals(rangesOf(table), [
    { from: 11, to: 12, state: "waiting", attempts: 1, dueAtMs: 50 },
    { from: 12, to: 13, state: "leased", attempts: 1, deliveryId: 7 },
  ]);
  table.apply(change("lease", 11, 12), { index: 10, timeMs: 60 });
  table.apply(change("reject", 11, 13, { delivery: 7 }), { index: 11, timeMs: 61 });
  assertEquals(rangesOf(table), [
    { from: 11, to: 12, state: "leased", attempts: 2, deliveryId: 10 },
    { from: 12, to: 13, state: "dead", attempts: 1, diedAtMs: 61 },
  ]);
  table.apply(change("release", 11, 12, { delivery: 10 }), { index: 12, timeMs: 62 });
  assertEquals([...table.list(11, 12)].map(({ attempts }) => attempts), [1]);
  table.apply(change("finish", 11, 12), { index: 13, timeMs: 63 });
  table.apply(change("revive", 12, 13), { index: 14, timeMs: 64 });
  assertEquals(rangesOf(table), [{ from: 12, to: 13, state: "waiting", attempts: 0, dueAtMs: 0 }]);
  table.apply(change("lose", 12, 20), { index: 15, timeMs: 65 });
  assertEquals([table.first, table.next, table.count("finished"), table.lost], [20, 20, 2, 8]);
});

type Job = Pick<JobRange, "state" | "attempts"> & Partial<SpanValues>;

/** Applies a change to a single job. This is the model with which the table is compared. */
function changed(
  job: Job,
  { kind, delivery, untilMs }: Change,
  index: number,
  timeMs: number,
): Job {
  const isCurrentDelivery = job.state === "leased" && job.deliveryId === delivery;
  switch (kind) {
    case "lease":
      return job.state === "waiting"
        ? { state: "leased", attempts: job.attempts + 1, deliveryId: index }
        : job;
    case "finish":
    case "lose":
    case "pass":
      return { state: "finished", attempts: 0, dueAtMs: 0 };
    case "retry":
      return isCurrentDelivery
        ? { state: "waiting", attempts: job.attempts, dueAtMs: untilMs }
        : job;
    case "release":
      return isCurrentDelivery
        ? { state: "waiting", attempts: job.attempts - 1, dueAtMs: untilMs }
        : job;
    case "reject":
      return isCurrentDelivery ? { state: "dead", attempts: job.attempts, diedAtMs: timeMs } : job;
    case "defer":
      return job.state === "waiting" ? { ...job, dueAtMs: untilMs } : job;
    case "revive":
      return job.state === "dead" ? { state: "waiting", attempts: 0, dueAtMs: 0 } : job;
    default:
      throw new Error(`Feature level 2 has no change ${kind}`);
  }
}

Deno.test("a table that is restored from a backup knows which jobs have been delivered", () => {
  const table = WorkTable.beginAt(10);
  table.apply(change("lease", 10, 11), { index: 7, timeMs: 1 });
  const wasDelivered = (keepsClaims: boolean) =>
    WorkTable.of(table.save(0, Infinity, keepsClaims)).at(10)!.wasDelivered;
  assertEquals([wasDelivered(true), wasDelivered(false)], [true, false]);
});

Deno.test("a table that is restored from a backup redelivers the jobs that were running", () => {
  const table = WorkTable.beginAt(10);
  table.apply(change("lease", 10, 15), { index: 7, timeMs: 1 });
  table.apply(change("finish", 11, 12), { index: 8, timeMs: 2 });
  table.apply(change("reject", 12, 13, { delivery: 7 }), { index: 9, timeMs: 3 });
  table.apply(change("retry", 13, 14, { delivery: 7, untilMs: 50 }), { index: 10, timeMs: 4 });
  const copy = WorkTable.of(table.save());
  assertEquals(rangesOf(copy), [
    { from: 10, to: 11, state: "waiting", attempts: 0, dueAtMs: 0 },
    { from: 11, to: 12, state: "finished", attempts: 0, dueAtMs: 0 },
    { from: 12, to: 13, state: "dead", attempts: 1, diedAtMs: 3 },
    { from: 13, to: 14, state: "waiting", attempts: 1, dueAtMs: 50 },
    { from: 14, to: 15, state: "waiting", attempts: 0, dueAtMs: 0 },
  ]);
  assertEquals([copy.next, copy.count("finished"), copy.count("dead")], [15, 1, 1]);
  table.apply(change("release", 10, 15, { delivery: 7 }), { index: 11, timeMs: 5 });
  assertEquals(copy.store(), table.store());
});

Deno.test("after any changes, the table matches a model that tracks each job separately", () => {
  const random = new Prng(3);
  const ofDelivery: ChangeKind[] = ["retry", "release", "reject"];
  const kinds: ChangeKind[] = [
    "lease",
    "lease",
    "finish",
    "lose",
    ...ofDelivery,
    "defer",
    "revive",
  ];
  for (let run = 0; run < 20; run += 1) {
    let table = WorkTable.beginAt(0);
    const jobs: Job[] = [];
    for (let index = 1; index < 300; index += 1) {
      const kind = kinds[random.below(kinds.length)];
      const from = Math.min(jobs.length, Math.max(0, jobs.length - random.below(30)));
      const delivery = ofDelivery.includes(kind) ? jobs[from]?.deliveryId ?? 0 : 0;
      const untilMs = ["retry", "release", "defer"].includes(kind) ? random.below(3) * 10 : 0;
      const made = { kind, from, to: from + 1 + random.below(6), delivery, untilMs };
      assertEquals(decodeChanges(encodeChanges([made, made])), [made, made]);
      table.apply(made, { index, timeMs: index * 2 });
      while (jobs.length < made.to) jobs.push({ state: "waiting", attempts: 0, dueAtMs: 0 });
      for (let at = from; at < made.to; at += 1) {
        jobs[at] = changed(jobs[at], made, index, index * 2);
      }
      const first = jobs.findIndex(({ state }) => state !== "finished");
      assertEquals([table.first, table.next], [first < 0 ? jobs.length : first, jobs.length]);
      const listed = rangesOf(table).flatMap(({ from, to, ...job }) =>
        Array.from({ length: to - from }, () => job)
      );
      assertEquals<Job[]>(listed, jobs.slice(table.first));
      const count = (state: string) => jobs.filter((job) => job.state === state).length;
      for (const state of ["waiting", "leased", "dead"] as const) {
        assertEquals(table.count(state), count(state));
      }
      assertEquals(table.count("finished") + table.lost, count("finished"));
      if (index % 50 === 0) {
        const stored = table.store();
        table = WorkTable.restore(stored);
        assertEquals(table.store(), stored);
      }
    }
  }
});

Deno.test("from level 4 on, a late report completes a job that has its dead letter", () => {
  const completed = [3, 4].map((level) => {
    const table = WorkTable.beginAt(0, level);
    for (const kind of ["lease", "reject", "copy", "finish"] as const) {
      table.apply(change(kind, 0, 1, { delivery: 7 }), { index: 7, timeMs: 1, level });
    }
    return table.count("finished") - table.totals.uncompleted;
  });
  assertEquals(completed, [0, 1]);
});
