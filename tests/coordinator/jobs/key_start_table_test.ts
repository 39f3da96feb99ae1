/** These tests check the table from which a new coordinator learns the recent starts of keys. */

import { assert, assertEquals } from "@std/assert";
import {
  KeyStartTable,
  MAX_KEY_COUNTS,
  storedKeyStarts,
  WIDE_SLOTS,
} from "../../../lib/coordinator/jobs/limits/key_start_table.ts";

const withPeriod = (periodMs: () => number) => () => ({
  settings: { perKey: { rate: { periodMs: periodMs() } } },
});
const groupOf = withPeriod(() => 10_000);
const startsOf = (table: KeyStartTable, group: string, hash: number) =>
  table.of(group).filter(({ counts }) => counts.has(hash))
    .map(({ lastMs, counts }) => [lastMs, counts.get(hash)]);
const restored = (table: KeyStartTable) =>
  new KeyStartTable(
    groupOf,
    storedKeyStarts.decode(storedKeyStarts.encode(table.store()), "starts"),
  );
const hashesFrom = (first: number, length: number) => Array.from({ length }, (_, at) => first + at);

Deno.test("the starts of a key outlast a snapshot, and count until a period after their slot", () => {
  let table = new KeyStartTable(groupOf);
  for (const [timeMs, ...hashes] of [[1_000, 7, 7], [1_050, 7, 8], [5_000, 7]]) {
    table.apply([{ group: "q", hashes }], timeMs);
    table = restored(table);
  }
  table.apply(null, 11_049);
  assertEquals(startsOf(table, "q", 7), [[1_050, 3], [5_000, 1]]);
  table.apply(null, 11_050);
  assertEquals([startsOf(table, "q", 7), startsOf(table, "q", 8)], [[[5_000, 1]], []]);
  table.apply(null, 15_000);
  assertEquals(table.store(), null);
});

Deno.test("a longer period also applies to the starts before it was set", () => {
  let periodMs = 4_000;
  const table = new KeyStartTable(withPeriod(() => periodMs));
  table.apply([{ group: "q", hashes: [7] }], 0);
  periodMs = 30_000;
  table.apply(null, 29_000);
  assertEquals(startsOf(table, "q", 7), [[0, 1]]);
});

Deno.test("a full table keeps every recent start of as many busy keys as the manual states", () => {
  const table = new KeyStartTable(groupOf);
  const hashes = hashesFrom(0, MAX_KEY_COUNTS / WIDE_SLOTS);
  for (let round = 1; round <= 60; round += 1) {
    table.apply([{ group: "q", hashes }], round * 400);
    const counted = startsOf(table, "q", 0).reduce((sum, [, count]) => sum + count, 0);
    assert(counted >= Math.min(round, 25) && counted <= 25 + 8, `${counted} in round ${round}`);
  }
});

Deno.test("a queue with too many keys loses its oldest starts, and its neighbour loses none", () => {
  const table = new KeyStartTable(groupOf);
  table.apply([{ group: "small", hashes: [1] }], 0);
  const length = MAX_KEY_COUNTS / 10;
  let copy = restored(table);
  for (let round = 0; round < 14; round += 1) {
    const starts = [{ group: "large", hashes: hashesFrom(round * length, length) }];
    for (const one of [table, copy]) one.apply(starts, round * 100);
    if (round === 11) copy = restored(copy);
  }
  assertEquals(copy.store(), table.store());
  assertEquals(startsOf(table, "small", 1), [[0, 1]]);
  const kept = table.of("large").flatMap(({ counts }) => [...counts.keys()]);
  assertEquals([kept.length, kept[0]], [MAX_KEY_COUNTS - 1, 4 * length + 1]);
  table.forget("large");
  assertEquals(table.store().map(({ group }) => group), ["small"]);
});
