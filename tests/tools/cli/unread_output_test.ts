import { assertEquals } from "@std/assert";
import { HELD_BYTES, UnreadOutput } from "../../../lib/tools/messages/unread_output.ts";

/** A pipe that takes each write after a time; `read` has the offset up to which all counts as read. */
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

Deno.test("what a pipe and its reader can hold is not done while more is written", async () => {
  const { seen, write } = pipe();
  for (let at = 0; at < 9; at += 1) await write(HELD_BYTES / 9);
  assertEquals(seen.read, 0);
  await write(HELD_BYTES / 9);
  assertEquals(seen.read, 1);
});

Deno.test("what a pipe takes at once is done a look later, and at the end", async () => {
  const { seen, output, write } = pipe();
  await write(100);
  output.look();
  assertEquals(seen.read, 0);
  await write(100);
  output.look();
  assertEquals(seen.read, 1);
  output.end();
  assertEquals(seen.read, 2);
});

Deno.test("a slow reader gets the time that it needs for a full pipe", async () => {
  const { seen, output, write } = pipe();
  await write(HELD_BYTES, 0);
  await write(HELD_BYTES / 10, 1_000);
  output.look();
  seen.nowMs += 9_000;
  output.look();
  assertEquals([seen.read, output.isFull], [0, true]);
  seen.nowMs += 1_000;
  output.look();
  assertEquals([seen.read, output.isFull], [2, false]);
});

Deno.test("a pipe that cannot be full yet is not taken for one on a slow machine", async () => {
  const { output, write } = pipe();
  await write(1_000, 5_000);
  assertEquals(output.isFull, false);
});

Deno.test("what a broken pipe did not take is never done", async () => {
  const { seen, output, write } = pipe();
  await write(100);
  const broken = { topic: "t", partition: 0, next: 2 };
  await output.add(broken, () => Promise.reject(new Error("broken"))).catch(() => {});
  output.look();
  output.look();
  output.end();
  assertEquals(seen.read, 0);
});

Deno.test("a pause of this process during a write does not make the reader count as slow", async () => {
  const { output, write } = pipe();
  await write(HELD_BYTES, 0);
  await write(HELD_BYTES / 10, 3_600_000);
  assertEquals(output.isFull, false);
});

Deno.test("a write that waits for long while this process runs does make it count as slow", async () => {
  const { seen, output, write } = pipe();
  await write(HELD_BYTES, 0);
  await output.add({ topic: "t", partition: 0, next: 2 }, () => {
    for (; seen.nowMs < 60_000; seen.nowMs += 400) output.look();
    return Promise.resolve(HELD_BYTES);
  });
  seen.nowMs += 59_000;
  assertEquals(output.isFull, true);
});
