/** These tests check how the dashboard reads and searches the messages of a partition. */

import { assertEquals, assertRejects } from "@std/assert";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { patchBaseOffset } from "../../../lib/protocol/batch/batch_header.ts";
import type { ApiClient, Exchange, Route } from "../../../lib/gateways/http/exchange.ts";
import { Parameters } from "../../../lib/gateways/http/schema/parameters.ts";
import { fetchMethod } from "../../../lib/protocol/mod.ts";
import {
  messageRoute,
  messagesRoute,
  searchRoute,
} from "../../../lib/monitor/dashboard/messages.ts";
import { batchOf } from "../../partition/support.ts";

/** Calls a route for a topic with three partitions. `fetch` returns the batches at an offset. */
async function ask(
  route: (client: ApiClient) => Route,
  query: string,
  endOffset: number,
  fetch: (offset: number) => readonly Uint8Array[],
) {
  const client = {
    clock: { monotonicMs: () => 0, nextTurn: (run: () => void) => run() },
    topic: () => Promise.resolve({ partitions: [0, 1, 2] }),
    partitionRequest: (
      _: string,
      __: number,
      { name }: { name: string },
      { offset = 0, at = "" },
    ) => {
      if (name !== fetchMethod.name) {
        return Promise.resolve({ offset: at === "latest" ? endOffset : 0 });
      }
      return Promise.resolve({ batches: fetch(offset), startOffset: 0, endOffset });
    },
  } as unknown as ApiClient;
  const parameters = Parameters.of({ query, body: new Uint8Array() });
  const exchange = {
    parameters,
    remainingMs: () => 1_000,
    signal: () => undefined,
  } as unknown as Exchange;
  const answer = JSON.parse((await route(client).run(exchange)).body);
  return { ...answer, offsets: answer.messages?.map(({ offset }: { offset: number }) => offset) };
}

Deno.test("the next messages come after the last one shown, also over a gap in the offsets", async () => {
  // An unclean recovery left the gap.
  const batches = [batchOf(3), batchOf(3)];
  batches.forEach((batch, at) => patchBaseOffset(batch, at * 100, 1));
  const query = "topic=logs&partition=0&from=1";
  const { offset, next, offsets } = await ask(messagesRoute, query, 103, () => batches);
  assertEquals([offset, next, offsets], [1, 103, [1, 2, 100, 101, 102]]);
});

/** Returns the messages that are shown for a partition with these batches. */
async function shown(batches: readonly Uint8Array[]) {
  return (await ask(
    messagesRoute,
    "topic=t&partition=0",
    101,
    (offset) => offset === 0 ? batches : [],
  )).messages;
}

Deno.test("a value is shown as text only where all of its bytes are text", async () => {
  const value = async (bytes: Uint8Array) => {
    const builder = new BatchBuilder();
    builder.add(null, bytes, 1_000);
    return (await shown([builder.finish()]))[0].value;
  };
  // The last byte begins a character that does not follow.
  assertEquals(await value(Uint8Array.of(97, 0xc3)), { size: 2, base64: "YcM=" });
  assertEquals(await value(Uint8Array.of(0xef, 0xbb, 0xbf, 97)), { size: 4, text: "\ufeffa" });
  const long = new TextEncoder().encode("a".repeat(16 * 1024 - 1) + "é");
  const { size, text } = await value(long);
  assertEquals([size, text.length], [long.length, 16 * 1024 - 1]);
});

Deno.test("no more batches are unpacked than are shown", async () => {
  const unreadable = batchOf(1);
  unreadable[unreadable.length - 1] = 1;
  assertEquals((await shown([batchOf(100), unreadable])).length, 100);
});

Deno.test("a search for a key reads to the end and reports its partition", async () => {
  const batches = [["a", "b"], ["a", "c"]].map((keys, at) => {
    const builder = new BatchBuilder();
    for (const key of keys) builder.add(new TextEncoder().encode(key), new Uint8Array(), 1_000);
    const batch = builder.finish();
    patchBaseOffset(batch, at * 2, 1);
    return batch;
  });
  const fetch = (offset: number) => [batches[offset / 2]];
  const { offsets, next, partition, partitions } = await ask(
    searchRoute,
    "topic=t&key=a",
    4,
    fetch,
  );
  assertEquals([offsets, next, partition, partitions], [[0, 2], 4, 1, 3]);
});

/** Returns a fetch of a partition in which each message has this size, and a batch of its own. */
function messagesOf(sizeBytes: number, count: number, isPresent = (_offset: number) => true) {
  return (offset: number) => {
    while (offset < count && !isPresent(offset)) offset += 1;
    const builder = new BatchBuilder();
    builder.add(null, new Uint8Array(sizeBytes).fill(offset), 1_000);
    const batch = builder.finish();
    patchBaseOffset(batch, offset, 1);
    return offset < count ? [batch] : [];
  };
}

const range = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => from + at);

Deno.test("the last messages end with the newest, whatever their size, and the pages before them leave no gap", async () => {
  for (const sizeBytes of [10, 8_000, 900_000]) {
    const fetch = messagesOf(sizeBytes, 70);
    const seen: number[] = [];
    for (let before = ""; seen[0] !== 0; before = `&before=${seen[0]}`) {
      const page = await ask(messagesRoute, `topic=t&partition=0&last=50${before}`, 70, fetch);
      assertEquals(page.offsets, range(page.offset, seen[0] ?? 70));
      seen.unshift(...page.offsets);
    }
  }
  const compacted = messagesOf(10, 5_000, (offset) => offset < 3 || offset === 4_999);
  const { offsets } = await ask(messagesRoute, "topic=t&partition=0&last=3", 5_000, compacted);
  assertEquals(offsets, [1, 2, 4_999]);
});

Deno.test("a whole value is read from any byte on, and never that of another message", async () => {
  const fetch = messagesOf(20_000, 9, (offset) => offset !== 6);
  const read = (rest: string) => ask(messageRoute, `topic=t&partition=0&${rest}`, 9, fetch);
  const { size, base64 } = await read("offset=7&part=value&from=100");
  assertEquals([size, Uint8Array.fromBase64(base64)], [20_000, new Uint8Array(19_900).fill(7)]);
  await assertRejects(() => read("offset=6&part=value"), Error, "has been deleted");
  await assertRejects(() => read("offset=7&part=key"), Error, "no such part");
});
