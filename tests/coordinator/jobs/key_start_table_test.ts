/** These tests check the table from which a new coordinator learns the recent starts of keys. */

import { assert, assertEquals } from "@std/assert";
import {
  KeyStartTable,
  MAX_KEY_COUNTS,
  storedKeyStarts,
} from "../../../lib/coordinator/jobs/limits/key_start_table.ts";

const groupOf = (name: string) => ({ name, settings: { perKey: { rate: { periodMs: 10_000 } } } });
const startsOf = (table: KeyStartTable, group: string, hash: number) =>
  table.of(group).filter(({ counts }) => counts.has(hash))
    .map(({ lastMs, counts }) => [lastMs, counts.get(hash)]);
const restored = (table: KeyStartTable) =>
  new KeyStartTable(storedKeyStarts.decode(storedKeyStarts.encode(table.store()), "starts"));

Deno.test("the starts of a key outlast a snapshot, and count until a period after their slot", () => {
  let table = new KeyStartTable();
  for (const [timeMs, ...hashes] of [[1_000, 7, 7], [1_050, 7, 8], [5_000, 7]]) {
    table.record(groupOf("q"), hashes, timeMs);
    table = restored(table);
  }
  table.expire(11_049);
  assertEquals(startsOf(table, "q", 7), [[1_050, 3], [5_000, 1]]);
  table.expire(11_050);
  assertEquals([startsOf(table, "q", 7), startsOf(table, "q", 8)], [[[5_000, 1]], []]);
  table.expire(15_000);
  assertEquals(table.store(), null);
});

Deno.test("a queue with too many keys loses its oldest starts, and its neighbour loses none", () => {
  const table = new KeyStartTable();
  table.record(groupOf("small"), [1], 0);
  const length = MAX_KEY_COUNTS / 10;
  let copy = restored(table);
  for (let slot = 1; slot <= 20; slot += 1) {
    const hashes = Array.from({ length }, (_, at) => slot * length + at);
    for (const one of [table, copy]) one.record(groupOf("large"), hashes, slot * 100);
    if (slot === 12) copy = restored(copy);
  }
  assertEquals(copy.store(), table.store());
  assertEquals(startsOf(table, "small", 1), [[0, 1]]);
  assertEquals([table.of("large").length, table.of("large").at(-1).lastMs], [9, 2_000]);
  table.forget("large");
  assert(table.store().every(({ group }) => group === "small"));
});
