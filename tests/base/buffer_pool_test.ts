/** These tests check the pool of large buffers. */

import { assert, assertEquals } from "@std/assert";
import { acquireBytes, releaseBuffer } from "../../lib/base/encoding/buffer_pool.ts";
import { FrameEncoder } from "../../lib/consensus/net/frame.ts";

const MIB = 1024 * 1024;

Deno.test("a released buffer is reused once for a request of similar length", () => {
  const first = acquireBytes(5 * MIB - 10);
  releaseBuffer(first.subarray(7, 9));
  releaseBuffer(first);
  const others = [acquireBytes(MIB), acquireBytes(5 * MIB), acquireBytes(5 * MIB)];
  assertEquals(others.map(({ buffer }) => buffer === first.buffer), [false, true, false]);
  assertEquals(others.map(({ length }) => length), [MIB, 5 * MIB, 5 * MIB]);
});

Deno.test("the pool ignores buffers that it did not allocate", () => {
  const own = new Uint8Array(6 * MIB);
  releaseBuffer(own);
  assert(acquireBytes(6 * MIB).buffer !== own.buffer);
});

Deno.test("the pool keeps at most 32 MiB of the newest buffers", () => {
  const before = Array.from({ length: 6 }, () => acquireBytes(8 * MIB));
  before.forEach(releaseBuffer);
  const after = new Set(before.map(() => acquireBytes(8 * MIB).buffer));
  const kept = before.map(({ buffer }) => after.has(buffer));
  assertEquals(kept, [false, false, true, true, true, true]);
});

Deno.test("a small frame does not keep a large buffer", () => {
  releaseBuffer(acquireBytes(7 * MIB));
  const encoder = new FrameEncoder(MIB);
  encoder.append([1]);
  assert(encoder.take().parts[0].buffer.byteLength <= MIB / 4);
});
