import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/bytes.ts";
import { LaneSupply } from "../../../lib/queue/groups/lane_supply.ts";
import { WorkTable } from "../../../lib/queue/groups/work_table.ts";

Deno.test("a job that waits for another try is over when a compaction has taken its message", async () => {
  const table = WorkTable.beginAt(10);
  const job = { from: 10, to: 11, delivery: 0, untilMs: 0 };
  table.apply({ kind: "take", ...job }, { index: 7, timeMs: 1_000 });
  table.apply({ kind: "retry", ...job, delivery: 7, untilMs: 2_000 }, { index: 8, timeMs: 1_000 });
  const later = {
    offset: 50,
    timestampMs: 0,
    key: utf8("k"),
    value: null,
    headers: [],
    compression: "none",
  } as const;
  const supply = new LaneSupply({
    table,
    ordered: false,
    read: () => Promise.resolve({ records: [later], startOffset: 0, endOffset: 51 }),
    onNews() {},
    onFull() {},
    onFailed(thrown) {
      throw thrown;
    },
  });
  const notes: string[] = [];
  const take = () => supply.take(3_000, (kind, from, to) => notes.push(`${kind} ${from} ${to}`));
  for (let turn = 0; turn < 3; turn += 1) {
    supply.fill(3_000);
    await new Promise((resolve) => setTimeout(resolve, 0));
    take();
  }
  assertEquals(notes.includes("pass 10 11"), true, notes.join());
});
