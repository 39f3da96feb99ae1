/** These tests check which partitions are selected for each round of retention checks. */

import { assertEquals } from "@std/assert";
import { MaintenanceRounds } from "../../lib/broker/retention/maintenance_rounds.ts";

const quiescent = (count: number) =>
  Array.from(
    { length: count },
    () => ({ replica: { quiescent: true, awakeSinceMs: 0, lastNoticeMs: 0 } }),
  );

Deno.test("a round checks a thousand quiescent partitions, or all of them after the assignments change", () => {
  const [rounds, partitions] = [new MaintenanceRounds(), quiescent(3_000)];
  assertEquals(rounds.next(partitions, 1, 10).length, 3_000);
  const turns = [20, 30, 40].map((nowMs) => rounds.next(partitions, 1, nowMs));
  assertEquals(turns.map(({ length }) => length), [1_000, 1_000, 1_000]);
  assertEquals(new Set(turns.flat()).size, 3_000);
  assertEquals(rounds.next(partitions, 2, 50).length, 3_000);
});

Deno.test("a partition that has been active since the last round is in the next round", () => {
  const [rounds, partitions] = [new MaintenanceRounds(), quiescent(3_000)];
  rounds.next(partitions, 1, 10);
  partitions[0].replica.quiescent = false;
  partitions[1].replica.awakeSinceMs = 15;
  partitions[3].replica.lastNoticeMs = 15;
  const next = rounds.next(partitions, 1, 20);
  assertEquals([next.length, next[0], next[1]], [1_003, partitions[0], partitions[1]]);
  assertEquals(next.includes(partitions[3]), true);
});
