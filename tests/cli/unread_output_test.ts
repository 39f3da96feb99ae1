/**
 * These tests check which messages `trilog consume --group` counts as read when it writes to a
 * pipe.
 */

import { assertEquals } from "@std/assert";
import { MAX_UNREAD_BYTES, UnreadOutput } from "../../lib/cli/consume/unread_output.ts";

/**
 * Returns a fake pipe whose writes take a given time. `read` is the offset up to which messages
 * count as read.
 */
function pipe() {
  const seen = { read: 0, nowMs: 0 };
  const output = new UnreadOutput(
    { monotonicMs: () => seen.nowMs },
    (_topic, _partition, offset) => seen.read = offset,
  );
  let next = 0;
  const write = (sizeBytes: number, waitedMs = 0) =>
    output.add({ topic: "t", partition: 0, next: next += 1 }, () => {
      seen.nowMs += waitedMs;
      return Promise.resolve(sizeBytes);
    });
  return { seen, output, write };
}

Deno.test("data that may still be buffered in a pipe or its reader is not committed while writing continues", async () => {
  const { seen, write } = pipe();
  for (let at = 0; at < 9; at += 1) await write(MAX_UNREAD_BYTES / 9);
  assertEquals(seen.read, 0);
  await write(MAX_UNREAD_BYTES / 9);
  assertEquals(seen.read, 1);
});

Deno.test("data that a pipe accepts immediately is committed one check later, and at the end", async () => {
  const { seen, output, write } = pipe();
  await write(100);
  output.check();
  assertEquals(seen.read, 0);
  await write(100);
  output.check();
  assertEquals(seen.read, 1);
  output.endByte();
  assertEquals(seen.read, 2);
});

Deno.test("a slow reader is given the time that it needs to drain a full pipe", async () => {
  const { seen, output, write } = pipe();
  await write(MAX_UNREAD_BYTES, 0);
  await write(MAX_UNREAD_BYTES / 10, 1_000);
  output.check();
  seen.nowMs += 9_000;
  output.check();
  assertEquals([seen.read, output.isFull], [0, true]);
  seen.nowMs += 1_000;
  output.check();
  assertEquals([seen.read, output.isFull], [2, false]);
});

Deno.test("a slow machine does not make a pipe count as full before it can be", async () => {
  const { output, write } = pipe();
  await write(1_000, 5_000);
  assertEquals(output.isFull, false);
});

Deno.test("data that a broken pipe did not accept is never committed", async () => {
  const { seen, output, write } = pipe();
  await write(100);
  const broken = { topic: "t", partition: 0, next: 2 };
  await output.add(broken, () => Promise.reject(new Error("broken"))).catch(() => {});
  output.check();
  output.check();
  output.endByte();
  assertEquals(seen.read, 0);
});

Deno.test("a pause of this process during a write does not make the reader count as slow", async () => {
  const { output, write } = pipe();
  await write(MAX_UNREAD_BYTES, 0);
  await write(MAX_UNREAD_BYTES / 10, 3_600_000);
  assertEquals(output.isFull, false);
});

Deno.test("a write that blocks for long while this process runs makes the reader count as slow", async () => {
  const { seen, output, write } = pipe();
  await write(MAX_UNREAD_BYTES, 0);
  await output.add({ topic: "t", partition: 0, next: 2 }, () => {
    for (; seen.nowMs < 60_000; seen.nowMs += 400) output.check();
    return Promise.resolve(MAX_UNREAD_BYTES);
  });
  seen.nowMs += 59_000;
  assertEquals(output.isFull, true);
});
