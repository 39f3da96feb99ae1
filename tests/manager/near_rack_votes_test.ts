/** These tests check when the reports of a coordinator partition change its near rack. */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../lib/base/prng.ts";
import { nearestOf } from "../../lib/client/workers/proximity.ts";
import { NearRackVotes, type Vote } from "../../lib/manager/near_rack_votes.ts";

const PERIOD_MS = 5_000;

function vote(rack: string | null, jobs: number, queue?: string): Vote {
  return { rack, jobs, countsFor: (name) => name === (queue ?? name) };
}

/** Returns each change with its time in seconds. */
function changesOf(seconds: number, votesAt: (second: number) => Vote[], queues = ["q"]) {
  const votes = new NearRackVotes();
  const changes: [number, string | null][] = [];
  for (let nowMs = 0; nowMs <= seconds * 1_000; nowMs += PERIOD_MS) {
    const current = changes.at(-1)?.[1] ?? null;
    const rack = votes.add(queues, votesAt(nowMs / 1_000), current, nowMs);
    if (rack === current) continue;
    votes.recordChange(nowMs);
    changes.push([nowMs / 1_000, rack]);
  }
  return changes;
}

Deno.test("a rack needs 80 % of the jobs for a minute, and is kept with 70 %", () => {
  const shared = (percent: number) => [vote("a", percent), vote(null, 100 - percent)];
  assertEquals(changesOf(600, () => shared(79)), []);
  assertEquals(changesOf(600, (second) => shared(second <= 60 ? 80 : 70)), [[60, "a"]]);
  assertEquals(
    changesOf(600, (second) => shared(second <= 60 ? 80 : 69)),
    [[60, "a"], [125, null]],
  );
});

Deno.test("a rack is left even if no other one is clearly the nearest", () => {
  const votesAt = (second: number) => [vote(second <= 60 ? "a" : second % 10 ? "b" : null, 10)];
  assertEquals(changesOf(600, votesAt).map(([, rack]) => rack), ["a", null]);
});

Deno.test("neither a burst nor a few jobs choose a rack, and idleness withdraws none", () => {
  assertEquals(changesOf(90, (second) => [second < 30 ? vote("b", 1e5) : vote("a", 5)]), [[
    90,
    "a",
  ]]);
  assertEquals(changesOf(600, (second) => second % 100 === 0 ? [vote("a", 1)] : []), []);
  assertEquals(changesOf(6_000, (second) => second <= 60 ? [vote("a", 1)] : []), [[60, "a"]]);
});

Deno.test("no workload makes the leaders move back and forth", () => {
  const day = 24 * 3_600;
  const alternating = changesOf(day, (second) => [vote(second % 600 < 300 ? "a" : "b", 10)]);
  assert(alternating.length <= 5, `${alternating}`);
  const random = new Prng(1);
  for (const share of [0.5, 0.7, 0.75, 0.8]) {
    for (const jobs of [1, 4, 20, 100]) {
      const draw = () =>
        Array.from({ length: jobs }, () => random.chance(share)).filter(Boolean).length;
      const changes = changesOf(day / 8, () => {
        const near = draw();
        return [vote("a", near), vote("b", jobs - near)];
      });
      assert(changes.length <= 4, `${share} of ${jobs}: ${changes}`);
    }
  }
});

Deno.test("one queue's user neither moves another queue nor takes it away", () => {
  const queues = ["own", "other"];
  assertEquals(changesOf(600, () => [vote("a", 1e6, "own")], queues), []);
  const votesAt = (
    second: number,
  ) => [vote(second <= 60 ? "a" : "b", 1e6, "own"), vote("a", 1, "other")];
  assertEquals(changesOf(600, votesAt, queues), [[60, "a"]]);
});

Deno.test("a broker is near unless it is twice as far, and half a millisecond farther", () => {
  const nearOf = (...rounds: Record<string, number>[]) =>
    nearestOf(rounds.map((round) => new Map(Object.entries(round))));
  assertEquals(nearOf({ a: 0.3, b: 2.3, c: 0.7 }), ["a", "c"]);
  assertEquals(nearOf({ a: 80, b: 95, c: 160 }), ["a", "b"]);
  assertEquals(nearOf({ a: 9, b: 2.3 }, { a: 0.3, b: 7 }), ["a"], "a busy moment is no distance");
});
