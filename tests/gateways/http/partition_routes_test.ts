/** These tests give the route of a reader the responses that brokers send only rarely. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { partitionHandlers } from "../../../lib/gateways/http/routes/partition_routes.ts";
import { patchBaseOffset } from "../../../lib/protocol/batch/batch_header.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { fetchMethod } from "../../../lib/protocol/mod.ts";

function batchAt(offset: number, ...values: (Uint8Array | null)[]): Uint8Array {
  const builder = new BatchBuilder();
  for (const value of values) builder.add(Uint8Array.of(255), value, 7);
  const batch = builder.finish();
  patchBaseOffset(batch, offset, 0);
  return batch;
}

/** Reads from a partition that has lost the offsets 1 and 2. Null stands for a refused fetch. */
async function read(from: number, batches: Uint8Array[] | null) {
  const partitionRequest = (_topic: string, _partition: number, method: unknown) => {
    if (method !== fetchMethod) return Promise.resolve({ ranges: [{ from: 1, to: 3 }] });
    if (batches === null) return Promise.reject(new TrilogError("offset_out_of_range", "Gone"));
    return Promise.resolve({ batches, startOffset: 3, endOffset: 20 });
  };
  const handlers = partitionHandlers({ partitionRequest } as never);
  const exchange = { remainingMs: () => 1_000, signal: () => undefined, reauthorize: () => {} };
  const { body } = await handlers["GET /topics/{topic}/partitions/{partition}/messages"](
    exchange as never,
    { topic: "a", partition: 0, from, wait_seconds: 0 } as never,
  );
  return JSON.parse(body);
}

Deno.test("a page has exact keys and tombstones, and reports the gaps between batches", async () => {
  const empty = new Uint8Array();
  const { messages, lost, next } = await read(4, [batchAt(3, empty, null), batchAt(9, empty)]);
  const common = { time_ms: 7, key_base64: "/w==", headers: [] };
  assertEquals(messages, [
    { offset: 4, value_base64: null, ...common },
    { offset: 9, value_base64: "", ...common },
  ]);
  assertEquals([lost, next], [[{ from: 5, to: 9 }], 10]);
});

Deno.test("a reader passes lost offsets at both ends, but not deleted ones", async () => {
  for (const [from, to, batches] of [[1, 3, null], [10, 20, []]] as const) {
    const { lost, next } = await read(from, batches && []);
    assertEquals([lost, next], [[{ from, to }], to]);
  }
  await assertRejects(() => read(0, null), TrilogError, "Gone");
});

Deno.test("a large page ends early, and the next one begins at its first missing message", async () => {
  const batches = [3, 4, 5, 6].map((offset) => batchAt(offset, new Uint8Array(800_000)));
  const { messages, lost, next } = await read(3, batches);
  assertEquals([messages.length, lost, next], [3, [], 6]);
});
