/**
 * These tests check how a connection batches, reads and closes, using a socket that the test
 * controls.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { AssertionError } from "../../../lib/base/assert.ts";
import {
  acquireBytes,
  checkBuffers,
  releaseBuffer,
} from "../../../lib/base/encoding/buffer_pool.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { FrameEncoder, MIN_BORROWED_BYTES } from "../../../lib/consensus/net/frame.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { type Packable, unpack } from "../../../lib/base/encoding/msgpack.ts";
import type { Clock } from "../../../lib/base/time/clock.ts";
import { Connection } from "../../../lib/consensus/net/connection.ts";
import { newCounters } from "../../../lib/consensus/net/reports/counters.ts";
import type { Socket } from "../../../lib/consensus/net/socket.ts";
import { decodeFrames, encodeFrames } from "./helpers.ts";
import { throwsWith } from "../../support/refusals.ts";
import { concatBytes, equalBytes } from "../../../lib/base/encoding/bytes.ts";

/** A socket whose reads and writes finish only when the test completes them. */
class FakeSocket implements Socket {
  readonly remote = "";
  readonly encrypted = false;
  readonly written: Uint8Array[] = [];
  readonly events: string[] = [];
  private pendingWrite: (PromiseWithResolvers<number> & { bytes: Uint8Array }) | null = null;
  private pendingRead: (PromiseWithResolvers<number | null> & { into: Uint8Array }) | null = null;

  read(into: Uint8Array): Promise<number | null> {
    this.pendingRead = { into, ...Promise.withResolvers<number | null>() };
    return this.pendingRead.promise;
  }

  write(bytes: Uint8Array): Promise<number> {
    this.events.push(`write ${bytes.length}`);
    this.pendingWrite = { bytes, ...Promise.withResolvers<number>() };
    return this.pendingWrite.promise;
  }

  closeWrite(): Promise<void> {
    this.events.push("closeWrite");
    return Promise.resolve();
  }

  close(): void {
    this.events.push("close");
  }

  unref(): void {}

  /** Completes the pending write with up to `maxBytes` bytes. */
  async takeWrite(maxBytes: number = Infinity): Promise<void> {
    const { bytes, resolve } = this.pendingWrite!;
    this.pendingWrite = null;
    const count = Math.min(maxBytes, bytes.length);
    this.written.push(bytes.slice(0, count));
    resolve(count);
    await settle();
  }

  /** Fails the pending write, and returns the bytes that the socket was given. */
  async failWrite(): Promise<Uint8Array> {
    const { bytes, reject } = this.pendingWrite!;
    reject(new Error("broken pipe"));
    await settle();
    return bytes;
  }

  /** The size of the pending read's buffer. */
  get readCapacity(): number {
    return this.pendingRead!.into.length;
  }

  async arrive(bytes: Uint8Array | null): Promise<void> {
    const { into, resolve } = this.pendingRead!;
    if (bytes !== null) into.set(bytes);
    resolve(bytes === null ? null : bytes.length);
    await settle();
  }

  async failRead(message: string): Promise<void> {
    this.pendingRead!.reject(new Error(message));
    await settle();
  }

  frames(): Packable[] {
    return decodeFrames(concatBytes(this.written));
  }
}

async function settle(): Promise<void> {
  for (let turn = 0; turn < 20; turn += 1) await Promise.resolve();
}

/** A clock whose event-loop turns and timers run only when the test triggers them. */
class ManualClock implements Clock {
  private turns: (() => void)[] = [];
  readonly timers: (() => void)[] = [];
  nowMs = 0;
  monotonicMs = () => this.nowMs;
  wallMs = () => 0;
  nextTurn = (run: () => void) => {
    this.turns.push(run);
  };
  after(_delayMs: number, run: () => void) {
    this.timers.push(run);
    return { cancel: () => this.timers.splice(this.timers.indexOf(run), 1) };
  }
  async turn(): Promise<void> {
    for (const run of this.turns.splice(0)) run();
    await settle();
  }
}

function setup(
  onFrame?: (value: Packable) => void | Promise<void>,
  farewell = "bye",
  onBuffersGrown = (_bytes: number): unknown => null,
) {
  const socket = new FakeSocket();
  const clock = new ManualClock();
  const frames: Packable[] = [];
  const ends: string[] = [];
  const connection = new Connection({
    socket,
    clock,
    counters: newCounters(),
    onBuffersGrown,
    sink: {
      frame: (payload) => {
        const value = unpack(payload);
        frames.push(value);
        return onFrame?.(value);
      },
      closeFrame: (reason) => [farewell, reason.code],
      connectionClosedError: (reason) => ends.push(reason.code),
    },
  });
  connection.start();
  return { connection, socket, clock, frames, ends };
}

const REASON = new TrilogError("shutting_down", "Cannot go on");

Deno.test("attack: thousands of requests in one read, each of which takes a moment", async () => {
  const { socket, clock, frames } = setup(() => {
    clock.nowMs += 1;
  });
  const values = Array.from({ length: 100 }, (_, at) => at);
  await socket.arrive(encodeFrames(...values));
  const counts = [frames.length];
  while (frames.length < values.length) {
    await clock.turn();
    counts.push(frames.length);
  }
  assertEquals(frames, values);
  assert(counts.length > 5, `other work went on after ${counts.join(", ")} frames`);
});

Deno.test("frames of one turn share a write; those sent during a write wait for the next", async () => {
  const { connection, socket, clock } = setup();
  connection.send(1);
  connection.send(2);
  assertEquals(socket.events, []);
  await clock.turn();
  assertEquals(socket.events, ["write 10"]);
  connection.send(3);
  connection.send(4);
  await clock.turn();
  assertEquals(socket.events, ["write 10"]);
  await socket.takeWrite();
  assertEquals(socket.events, ["write 10", "write 10"]);
  await socket.takeWrite();
  assertEquals(socket.frames(), [1, 2, 3, 4]);
  assertEquals(connection.queuedBytes, 0);
});

Deno.test("a partial write continues where it stopped", async () => {
  const { connection, socket, clock } = setup();
  connection.send("some text");
  await clock.turn();
  await socket.takeWrite(3);
  assertEquals(connection.queuedBytes, 11);
  await socket.takeWrite(1);
  await socket.takeWrite();
  assertEquals(socket.events, ["write 14", "write 11", "write 10"]);
  assertEquals(socket.frames(), ["some text"]);
});

Deno.test("attack: many clients that each leave one long response unread fill the memory", async () => {
  let held = 0;
  const { connection, socket } = setup(undefined, "bye", (bytes) => held += bytes);
  connection.send(new Uint8Array(3_000));
  await settle();
  assertEquals([held >= 3_000, socket.events], [true, ["write 3007"]]);
  connection.abort(REASON);
});

Deno.test("a full queue refuses the newest frame and keeps the others", async () => {
  const { connection, socket, clock } = setup();
  assertEquals(connection.send("0123456789", 20), true);
  assertEquals(connection.send("0123456789", 20), false);
  await clock.turn();
  // Bytes that the socket has not taken still count.
  assertEquals(connection.send("0123456789", 20), false);
  await socket.takeWrite(14);
  assertEquals(connection.send("0123456789", 20), true);
  await socket.takeWrite();
  await socket.takeWrite();
  assertEquals(socket.frames(), ["0123456789", "0123456789"]);
});

Deno.test("a wait for the queue to drain ends when it has, or with the connection", async () => {
  const { connection, socket, clock } = setup();
  connection.send(new Uint8Array(100));
  const woken: string[] = [];
  void connection.drained(1_000).then(() => woken.push("at once"));
  void connection.drained(50).then(() => woken.push("below 50"));
  void connection.drained(1).then(() => woken.push("at the end"));
  await clock.turn();
  assertEquals(woken, ["at once"]);
  await socket.takeWrite(60);
  assertEquals(woken, ["at once", "below 50"]);
  connection.abort(REASON);
  await settle();
  assertEquals(woken, ["at once", "below 50", "at the end"]);
});

Deno.test("a frame that never reached the socket is known to be unsent", async () => {
  const { connection, clock } = setup();
  connection.send("first");
  await clock.turn();
  const second = connection.sentPosition;
  connection.send("second");
  connection.abort(REASON);
  assertEquals(connection.flushedPosition, second);
  assertEquals(connection.send("third"), false);
});

Deno.test("a close sends the queued frames and a close frame, then half-closes and keeps reading", async () => {
  const { connection, socket, ends } = setup();
  connection.send("queued");
  connection.close(REASON);
  assertEquals(connection.flushedPosition, connection.sentPosition);
  assertEquals(ends, ["shutting_down"]);
  await socket.takeWrite();
  assertEquals(socket.frames(), ["queued", ["bye", "shutting_down"]]);
  assertEquals(socket.events.at(-1), "closeWrite");
  await socket.arrive(encodeFrames("too late"));
  await socket.arrive(null);
  assertEquals(socket.events.at(-1), "close");
  await connection.ended;
  assertEquals(ends, ["shutting_down"]);
});

Deno.test("a closed connection does not wait long for the other side", async () => {
  const { connection, socket, clock } = setup();
  connection.close(REASON);
  assertEquals([clock.timers.length, socket.events.includes("close")], [1, false]);
  clock.timers[0]();
  assertEquals(socket.events.at(-1), "close");
  await connection.ended;
});

Deno.test("the end of the stream or a failed read closes the connection without a close frame", async () => {
  const ended = setup();
  await ended.socket.arrive(null);
  assertEquals([ended.ends, ended.socket.events], [["connection_closed"], ["close"]]);
  const failed = setup();
  await failed.socket.failRead("reset");
  assertEquals([failed.ends, failed.socket.events], [["connection_closed"], ["close"]]);
});

Deno.test("the other side gets a sink's refusal, and no later frame is handled", async () => {
  const { socket, frames, ends } = setup(() => {
    throw new TrilogError("malformed", "Cannot take it");
  });
  await socket.arrive(encodeFrames(1, 2));
  assertEquals([frames, ends], [[1], ["malformed"]]);
  await socket.takeWrite();
  assertEquals(socket.frames(), [["bye", "malformed"]]);
});

Deno.test("a sink that is not ready holds back later frames", async () => {
  const gate = Promise.withResolvers<void>();
  const { socket, frames } = setup((value) => value === 1 ? gate.promise : undefined);
  await socket.arrive(encodeFrames(1, 2, 3));
  assertEquals(frames, [1]);
  gate.resolve();
  await settle();
  assertEquals(frames, [1, 2, 3]);
  await socket.arrive(encodeFrames(4));
  assertEquals(frames, [1, 2, 3, 4]);
});

Deno.test("delivered frames stay unchanged while more data arrives, and read buffers grow", async () => {
  const { connection, socket, frames } = setup();
  connection.admit(limits.peerFrameBytes, limits.peerFrameBytes, {
    frame: (payload) => void frames.push(unpack(payload)),
    closeFrame: () => null,
    connectionClosedError: () => {},
  });
  const stream = encodeFrames(
    ...Array.from({ length: 4_000 }, (_, i) => new Uint8Array(500).fill(i)),
  );
  let largest = 0;
  for (let at = 0, read = 0; at < stream.length; read += 1) {
    largest = Math.max(largest, socket.readCapacity);
    // Every third read is short, and the others fill their buffer.
    const count = read % 3 === 0 ? Math.min(700, socket.readCapacity) : socket.readCapacity;
    await socket.arrive(stream.subarray(at, at + count));
    at += count;
  }
  assertEquals(frames.length, 4_000);
  frames.forEach((bytes, i) => assertEquals(bytes, new Uint8Array(500).fill(i)));
  // A new chunk begins with the received part of an incomplete frame.
  const frameBytes = stream.length / 4_000;
  assert(largest > 256 * 1024 - frameBytes && largest <= 256 * 1024, `${largest} bytes`);
});

Deno.test("frames above the limit are refused in both directions", async () => {
  const { connection, socket, ends } = setup();
  const large = new Uint8Array(limits.handshakeFrameBytes);
  throwsWith("frame_too_large", () => connection.send(large));
  await socket.arrive(encodeFrames(large).subarray(0, 4));
  assertEquals(ends, ["frame_too_large"]);
});

Deno.test("a close frame that is too large does not keep the connection open", async () => {
  const { connection, socket, ends } = setup();
  connection.close(new TrilogError("internal", "Cannot", {}));
  await socket.takeWrite();
  assertEquals(socket.frames(), [["bye", "internal"]]);
  const wordy = setup(undefined, "x".repeat(limits.handshakeFrameBytes));
  wordy.connection.close(REASON);
  await settle();
  assertEquals([ends, wordy.ends], [["internal"], ["shutting_down"]]);
  assertEquals(wordy.socket.events, ["closeWrite"]);
});

Deno.test("a broken invariant in the handler of a frame ends the process, not the connection", async () => {
  const thrown = Promise.withResolvers<unknown>();
  const listener = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    thrown.resolve(event.reason);
  };
  globalThis.addEventListener("unhandledrejection", listener, { once: true });
  const { socket } = setup(() => {
    throw new AssertionError("two leaders");
  });
  await socket.arrive(encodeFrames(1));
  assertEquals(String(await thrown.promise), "AssertionError: two leaders");
});

function admitted() {
  checkBuffers();
  const started = setup();
  const sink = { frame() {}, closeFrame: () => null, connectionClosedError() {} };
  started.connection.admit(limits.peerFrameBytes, limits.peerFrameBytes, sink);
  return started;
}

Deno.test("a slow socket writes borrowed values as they were sent, although their owners release them", async () => {
  const { connection, socket } = admitted();
  const random = new Prng(1);
  const noise = Uint8Array.from({ length: 200_000 }, () => random.below(256));
  const sizes = [0, 100, MIN_BORROWED_BYTES - 1, MIN_BORROWED_BYTES, 150_000];
  const expected: Uint8Array[] = [];
  for (let step = 0; step < 150; step += 1) {
    const values = Array.from({ length: random.below(4) }, () => {
      const value = acquireBytes(random.pick(sizes));
      value.set(noise.subarray(step, step + value.length));
      return value;
    });
    const frame = random.chance(0.5) ? [step, values] : [values, step];
    expected.push(encodeFrames(frame).slice());
    assert(random.chance(0.8) ? connection.sendImmutable(frame) : connection.send(frame));
    assertEquals(connection.lastFrameBytes + 4, expected.at(-1)!.length);
    values.forEach(releaseBuffer);
    await settle();
    for (let writes = random.below(5); writes > 0 && connection.queuedBytes > 0; writes -= 1) {
      await socket.takeWrite(random.pick([1, 50_000, Infinity]));
    }
    const writtenBytes = socket.written.reduce((sum, { length }) => sum + length, 0);
    assertEquals(connection.queuedBytes, connection.sentPosition - writtenBytes);
  }
  while (connection.queuedBytes > 0) await socket.takeWrite();
  assert(equalBytes(concatBytes(socket.written), concatBytes(expected)), "the streams are equal");
});

Deno.test("borrowed values count towards the limits of a frame and of the queue", () => {
  const { connection } = admitted();
  const tooLarge = new Uint8Array(limits.peerFrameBytes);
  assertThrows(() => connection.sendImmutable([tooLarge]), TrilogError, "the limit is");
  const frame = [new Uint8Array(limits.connectionQueueBytes / 8)];
  const accepted = Array.from({ length: 9 }, () => connection.sendImmutable(frame));
  assertEquals(accepted.filter(Boolean).length, 7);
});

Deno.test("only a frame that is declared immutable is borrowed, and a failed write releases nothing", async () => {
  for (const method of ["send", "sendImmutable"] as const) {
    const { connection, socket } = admitted();
    const value = new Uint8Array(MIN_BORROWED_BYTES).fill(7);
    connection[method]([value]);
    await settle();
    await socket.takeWrite(10);
    const unwritten = await socket.failWrite();
    assertEquals(connection.closeReason?.code, "connection_closed");
    assertEquals(unwritten.buffer === value.buffer, method === "sendImmutable");
    assert(equalBytes(unwritten, value), "the socket may still read the bytes");
  }
});

Deno.test("the check of buffers reports a borrowed value that has changed", () => {
  checkBuffers();
  const encoder = new FrameEncoder(Infinity);
  const value = new Uint8Array(MIN_BORROWED_BYTES);
  encoder.append(value, Infinity, Infinity, true);
  value[9] = 1;
  assertThrows(() => encoder.take().release(), AssertionError, "borrowed bytes never change");
});
