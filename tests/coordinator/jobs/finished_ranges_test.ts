/** This test compares the pages of finished offsets with a plain model of the groups' progress. */

import { assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { finishedRangesPage } from "../../../lib/coordinator/jobs/service/finished_ranges.ts";
import { WorkTable } from "../../../lib/coordinator/jobs/table/work_table.ts";
import { OffsetRanges } from "../../../lib/partition/offset_ranges.ts";

const OFFSETS = Array.from({ length: 80 }, (_, offset) => offset);

/** Returns a random table, and whether it has finished each offset. */
function randomGroup(random: Prng) {
  const first = random.below(10);
  const isFinished = OFFSETS.map((offset) => offset < first);
  let next = first;
  const jobs = Array.from({ length: random.below(20) }, () => {
    const state = random.pick(["finished", "finished", "waiting", "dead"] as const);
    const count = random.between(1, 3);
    isFinished.fill(state === "finished", next, next += count);
    return { count, state, attempts: state === "finished" ? 0 : 1, timestampMs: 0, details: null };
  });
  return { table: WorkTable.of({ first, finished: 0, lost: 0, jobs, totals: null }), isFinished };
}

Deno.test("the pages list exactly the offsets that every reader has finished", () => {
  for (let seed = 1; seed <= 300; seed += 1) {
    const random = new Prng(seed);
    const groups = Array.from({ length: random.between(1, 3) }, () => randomGroup(random));
    const offsets = random.chance(0.3) ? [random.below(80)] : [];
    const readers = { offsets, tables: groups.map(({ table }) => table) };
    const [start, to] = [random.below(15), random.between(20, 80)];
    const finished = new OffsetRanges();
    for (let from: number | null = start; from !== null;) {
      const page = finishedRangesPage(readers, from, to, random.between(1, 12));
      finished.appendAll(page.bounds!);
      from = page.next;
    }
    const expected = OFFSETS.filter((offset) =>
      offset >= start && offset < Math.min(to, ...offsets) &&
      groups.every(({ isFinished }) => isFinished[offset])
    );
    assertEquals(OFFSETS.filter((offset) => finished.has(offset)), expected, `seed ${seed}`);
    assertEquals(finished.countBefore(30), expected.filter((offset) => offset < 30).length);
    for (const from of OFFSETS) {
      const hasAll = [from, from + 1, from + 2].every((offset) => expected.includes(offset));
      assertEquals(finished.hasAll(from, from + 3), hasAll, `seed ${seed}`);
    }
  }
});

Deno.test("a coordinator partition without readers of the topic has no say", () => {
  assertEquals(finishedRangesPage({ offsets: [], tables: [] }, 0, 9), { bounds: null, next: null });
});
