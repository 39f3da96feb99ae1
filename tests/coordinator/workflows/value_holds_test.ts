/** This test checks that a chunk stays protected while the entry with its reference is in doubt. */

import { assertEquals } from "@std/assert";
import { RecordTable } from "../../../lib/coordinator/workflows/record_table.ts";
import { firstUsedOffset } from "../../../lib/coordinator/workflows/values/unused_chunks.ts";
import { ValueHolds } from "../../../lib/coordinator/workflows/values/value_holds.ts";

Deno.test("the hold of a failed entry lasts until a later entry has been committed", async () => {
  const [records, holds] = [new RecordTable(), new ValueHolds()];
  const keptAfter = async (entry: Promise<unknown>, use: (entry: Promise<unknown>) => void) => {
    use(entry);
    await Promise.allSettled([entry]);
    return firstUsedOffset(records, holds);
  };
  const failed = () => Promise.reject(new Error("the entry has timed out"));
  const resolveDoubts = (entry: Promise<unknown>) => holds.resolveDoubts(() => entry);
  holds.recordEnd(7);
  const hold = holds.acquire();
  holds.recordEnd(9);
  assertEquals(await keptAfter(failed(), (entry) => holds.releaseAfter(hold, entry)), 7);
  assertEquals(await keptAfter(failed(), resolveDoubts), 7);
  assertEquals(await keptAfter(Promise.resolve(), resolveDoubts), Number.MAX_SAFE_INTEGER);
});
