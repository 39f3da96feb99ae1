/**
 * These tests check that hostile input gets an error and a closed connection, and does not affect a
 * well-behaved client.
 */

import { assert, assertEquals } from "@std/assert";
import { concatBytes, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { limits } from "../../../lib/base/limits.ts";
import { pack, type Packable, packListHead } from "../../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import type { RpcClient } from "../../../lib/consensus/net/rpc_client.ts";
import {
  type Listener,
  type Socket,
  type Sockets,
  wrappedSocket,
} from "../../../lib/consensus/net/socket.ts";
import { tcpSockets } from "../../../lib/consensus/net/tcp.ts";
import {
  codeIn,
  encodeFrames,
  HeldClock,
  hello,
  type HelloChanges,
  newClient,
  type NodeOptions,
  rawListener,
  RawSocket,
  TestNode,
  until,
} from "./helpers.ts";

/** Declares a test that runs through `withWellBehavedClient`. */
function test(
  name: string,
  attack: (node: TestNode, client: RpcClient) => Promise<void>,
  options: NodeOptions = {},
): void {
  Deno.test(name, () => withWellBehavedClient(attack, options));
}

/** Runs `attack` while a well-behaved client must be served before, during and after it. */
async function withWellBehavedClient(
  attack: (node: TestNode, client: RpcClient) => Promise<void>,
  options: NodeOptions = {},
): Promise<void> {
  await using node = new TestNode(options);
  using client = newClient();
  const ask = () => client.call(node.address, "echo", "hello", { deadlineMs: 5_000 });
  assertEquals(await ask(), "hello");
  await Promise.all([attack(node, client), ask(), ask()]);
  node.raws.dispose();
  assertEquals(await ask(), "hello");
  assert(node.mux.connections().some((identity) => identity.name === "tester"));
}

/**
 * Sends bytes on a new connection and returns the error code in the last frame before it closes.
 */
async function errorCodeFor(node: TestNode, bytes: Uint8Array): Promise<string | null> {
  const socket = await node.raw();
  await socket.write(bytes);
  return codeIn((await socket.framesUntilClosed()).at(-1));
}

/** Builds a frame with an arbitrary payload and declared length. */
function rawFrame(payload: Uint8Array, claimed = payload.length): Uint8Array {
  const header = new Uint8Array(4);
  new DataView(header.buffer).setUint32(0, claimed);
  return concatBytes([header, payload]);
}

function callsOf(method: string, count: number): Packable[] {
  return Array.from({ length: count }, (_, id) => [1, id, method, 10_000, null]);
}

test("an oversized length before the handshake is refused at its header", async (node) => {
  const claim = rawFrame(Uint8Array.of(0x90), limits.handshakeFrameBytes + 1);
  assertEquals(await errorCodeFor(node, claim), "frame_too_large");
});

test("connections with an unknown protocol are closed without a response", async (node) => {
  const web = utf8("GET / HTTP/1.1\r\nHost: x\r\n\r\n");
  assertEquals(await errorCodeFor(node, web), null);
  assertEquals(await errorCodeFor(node, rawFrame(utf8("\u0016\u0003\u0001"))), null);
  assertEquals(await errorCodeFor(node, rawFrame(new Uint8Array(0))), null);
  assertEquals(await errorCodeFor(node, rawFrame(new Uint8Array(9), 2 ** 32 - 1)), null);
});

test("a wrong magic, version, cluster or token gets an error and is closed", async (node) => {
  const first = (changes: HelloChanges) => encodeFrames(...hello(changes));
  assertEquals(await errorCodeFor(node, first({ hello: { 0: "gollirt" } })), "bad_handshake");
  assertEquals(await errorCodeFor(node, first({ hello: { 1: 99 } })), "unsupported_version");
  assertEquals(await errorCodeFor(node, first({ identity: { 0: "c2" } })), "wrong_cluster");
  assertEquals(await errorCodeFor(node, first({ hello: { 2: 0 } })), "unauthorized");
  assertEquals(await errorCodeFor(node, first({ hello: { 4: "../../etc" } })), "bad_handshake");
  assertEquals(node.counters.refused, 5);
});

test("frames sent before the handshake finishes are handled only if it succeeds", async (node) => {
  const socket = await node.raw(...hello({ hello: { 2: 0 } }), [1, 1, "echo", 1_000, "x"]);
  assertEquals((await socket.framesUntilClosed()).map(codeIn), [null, "unauthorized"]);
});

test("a client's frame above its limit is refused at its header", async (node) => {
  const claim = rawFrame(new Uint8Array(0), limits.clientFrameBytes + 1);
  const bytes = concatBytes([encodeFrames(...hello()), claim]);
  assertEquals(await errorCodeFor(node, bytes), "frame_too_large");
  assertEquals(node.counters.malformed, 1);
});

/** Encodes a list of `count` one-byte values. */
function listOf(count: number, byte: number): Uint8Array {
  return concatBytes([packListHead(count), new Uint8Array(count).fill(byte)]);
}

const bombs: readonly [string, Uint8Array][] = [
  ["truncated MessagePack", new Uint8Array([0x95, 1, 1])],
  ["an extension type", new Uint8Array([0xd6, 0xff, 0, 0, 0, 0])],
  ["an array of four billion", new Uint8Array([0xdd, 255, 255, 255, 255])],
  ["a map of four billion", new Uint8Array([0xdf, 255, 255, 255, 255])],
  ["a text of four gigabytes", new Uint8Array([0xdb, 255, 255, 255, 255])],
  ["a million levels", new Uint8Array(1_000_000).fill(0x91)],
  ["two million empty arrays", listOf(2_000_000, 0x90)],
  ["a number instead of a frame", pack(7)],
  ["an empty frame", pack([])],
  ["an unknown channel", pack([99, 1])],
  ["a channel that is a text", pack(["1", 1, "echo", 100, null])],
  ["an answer without a request", pack([2, 1, null, null])],
  ["a request with too few fields", pack([1, 1, "echo"])],
  ["a request with too many fields", pack([1, 1, "echo", 100, null, null])],
  ["a negative call number", pack([1, -1, "echo", 100, null])],
  ["a fractional deadline", pack([1, 1, "echo", 0.5, null])],
  ["a deadline beyond all numbers", pack([1, 1, "echo", 1e300, null])],
  ["a method that is a number", pack([1, 1, 1, 100, null])],
  ["a cancellation without a number", pack([3, null])],
  ["a peer frame with too few fields", pack([0, "g", "r1"])],
];

for (const [what, payload] of bombs) {
  test(`${what} ends its own connection only, as malformed`, async (node) => {
    const bytes = concatBytes([encodeFrames(...hello()), rawFrame(payload)]);
    assertEquals(await errorCodeFor(node, bytes), "malformed");
    assertEquals(node.counters.malformed, 1);
  });
}

test("attack: a peer's frame of empty maps takes a gigabyte", async (node) => {
  const peer = await node.rawPeer();
  await peer.write(rawFrame(listOf(limits.peerFrameValues + 1, 0x80)));
  assertEquals((await peer.framesUntilClosed()).map(codeIn), ["malformed"]);
});

test("two concurrent calls with the same id are malformed", async (node) => {
  const call = [1, 7, "hang", 1_000, null];
  assertEquals(await errorCodeFor(node, encodeFrames(...hello(), call, call)), "malformed");
  await until(() => node.rpc.running === 0, "its calls no longer count");
});

test("thousands of random frames end in errors or answers, never in a crash", async (node) => {
  const random = new Prng(31);
  let refused = 0;
  for (let round = 0; round < 60; round += 1) {
    const frames = [encodeFrames(...hello())];
    for (let i = 0; i < 60; i += 1) frames.push(randomFrame(random));
    frames.push(rawFrame(new Uint8Array([0xc1])));
    if (await errorCodeFor(node, concatBytes(frames)) === "malformed") refused += 1;
  }
  assertEquals(refused, 60);
});

/** Returns a random frame. Half are almost valid, so that they reach the code after the decoder. */
function randomFrame(random: Prng): Uint8Array {
  if (random.chance(0.02)) {
    return rawFrame(new Uint8Array(random.below(60)).map(() => random.below(256)));
  }
  const oddities: Packable[] = [1, "echo", null, 100, "", [], { a: 1 }, new Uint8Array(9)];
  const right: Packable[] = [1, random.below(2 ** 31), "echo", 1 + random.below(1_000), "x"];
  if (random.chance(0.02)) right[random.below(5)] = random.pick(oddities);
  if (random.chance(0.3)) right[2] = random.pick(["nothing", "", "\u0000", "__proto__", "then"]);
  return encodeFrames(right);
}

test("random bytes instead of a handshake are refused", async (node) => {
  const random = new Prng(77);
  for (let round = 0; round < 150; round += 1) {
    const bytes = new Uint8Array(5 + random.below(200)).map(() => random.below(256));
    bytes.set([0, 0, 0, bytes.length - 4, 0x90 + random.below(16)]);
    assertEquals(await errorCodeFor(node, bytes), "bad_handshake");
  }
});

Deno.test("a hello that is sent too slowly gets an error and is closed in time", async () => {
  const clock = new HeldClock(limits.handshakeMs);
  await withWellBehavedClient(async (node, client) => {
    const dribbling = await node.raw();
    const bytes = encodeFrames(...hello());
    for (let at = 0; at < 20; at += 1) await dribbling.write(bytes.subarray(at, at + 1));
    await until(() => clock.count === 1, "its handshake has begun");
    await client.call(node.address, "echo", 1, { deadlineMs: 5_000 });
    clock.runHeld();
    // A client that was only paused must get a code that it retries.
    assertEquals((await dribbling.framesUntilClosed()).map(codeIn), ["unavailable"]);
    assertEquals(node.counters.connections, 1);
  }, { clock });
});

Deno.test("a connection that never reveals its protocol is closed without a response", async () => {
  const clock = new HeldClock(limits.strangerMs);
  await withWellBehavedClient(async (node) => {
    const silent = await node.raw();
    const begun = await node.raw();
    await begun.write(Uint8Array.of(0, 0));
    await until(() => clock.count === 2, "both are accepted");
    clock.runHeld();
    assertEquals(await silent.bytesUntilClosed(), new Uint8Array(0), "for being silent");
    assertEquals(await begun.bytesUntilClosed(), new Uint8Array(0), "for being slow");
  }, { clock });
  await using node = new TestNode();
  const silent = await node.raw();
  await until(() => node.counters.connections === 1, "it is accepted");
  await node.close();
  assertEquals(await silent.bytesUntilClosed(), new Uint8Array(0), "because the server stops");
});

test("a flood of idle connections does not keep others out", async (node) => {
  await Promise.all(Array.from({ length: 60 }, () => node.raw()));
  await until(() => node.counters.refused >= 41, "the oldest made room");
  assert(node.counters.connections <= 20);
  using other = newClient();
  assertEquals(await other.call(node.address, "echo", 1, { deadlineMs: 5_000 }), 1);
}, { maxConnections: 20 });

/** Returns TCP sockets whose listeners use the given `accept`. */
function accepting(accept: (listener: Listener) => Promise<Socket>): Sockets {
  const listen = (address: string) => {
    const listener = tcpSockets.listen(address);
    return { ...listener, accept: () => accept(listener) };
  };
  return { ...tcpSockets, listen };
}

Deno.test("attack: refused connections that stay open take all descriptors", async () => {
  let open = 0;
  let mostOpen = 0;
  const sockets = accepting(async (listener) => {
    const socket = await listener.accept();
    mostOpen = Math.max(mostOpen, ++open);
    const close = () => {
      open -= 1;
      socket.close();
    };
    return wrappedSocket(socket, { close });
  });
  await withWellBehavedClient(async (node) => {
    const refused = hello({ hello: { 0: "other" } });
    await Promise.all(Array.from({ length: 60 }, () => node.raw(...refused)));
    await until(() => node.counters.refused >= 60, "all are refused");
    assert(mostOpen <= 21, `${mostOpen} sockets were open at a time`);
  }, { maxConnections: 20, sockets });
});

Deno.test("attack: connections that are reset before they are accepted keep others out", async () => {
  let resets = 0;
  const sockets = accepting((listener) => {
    if (++resets % 10 === 0) return listener.accept();
    return Promise.reject(new Deno.errors.NotConnected("Transport endpoint is not connected"));
  });
  // With a delay after each reset, this test would never finish.
  await withWellBehavedClient(async (node) => {
    await node.raw();
    await until(() => resets >= 30, "later ones are accepted");
    assertEquals(node.counters.refused, 0);
  }, { clock: new HeldClock(50), sockets });
});

test("clients beyond the limit get an error, and a peer is still admitted", async (node) => {
  for (let i = 0; i < 10; i += 1) await node.raw(...hello(), [1, 1, "hang", 10_000, null]);
  await until(() => node.rpc.running === 10, "ten clients are busy; the idle one made room");
  assertEquals(await errorCodeFor(node, encodeFrames(...hello())), "overloaded");
  await node.rawPeer();
  await until(() => node.mux.connections().length === 11, "the peer is connected");
}, { maxConnections: 20 });

test("idle clients are evicted when peers need more than their reserved slots", async (node) => {
  for (let at = 0; at < 9; at += 1) await node.raw(...hello());
  await until(() => node.mux.connections().length === 10, "all places for clients are taken");
  for (let at = 0; at < 14; at += 1) await node.rawPeer({ replicaId: `r${at + 2}` });
}, { maxConnections: 20 });

test("attack: clients with unfinished frames fill the memory of a server", async (node) => {
  const length = limits.clientFrameBytes;
  const unfinished = rawFrame(new Uint8Array(length - 1).fill(0xc0), length);
  const count = Math.ceil(2 * limits.clientsBufferBytes / length);
  for (let at = 0; at < count; at += 1) await (await node.raw(...hello())).write(unfinished);
  const most = limits.clientsBufferBytes * 17 / 16;
  await until(() => node.counters.connections * length <= most, "enough of them are dropped");
});

test("hundreds of clients that send much keep their connections", async (node) => {
  node.rpc.handle("take", () => null);
  const call = encodeFrames([1, 1, "take", 10_000, new Uint8Array(64 * 1024)]);
  for (let at = 0; at < 600; at += 1) {
    const socket = await node.raw(...hello());
    for (let sent = 0; sent < 5; sent += 1) await socket.write(call);
  }
  await until(() => node.counters.framesIn > 600 * 7, "all calls have arrived");
  assertEquals(node.counters.connections, 601);
});

test("a client that never reads its responses is not read from, and costs bounded memory", async (node) => {
  node.rpc.handle("large", () => new Uint8Array(1024 * 1024));
  const socket = await node.raw(...hello());
  await socket.send(...callsOf("large", 200));
  let before = -1;
  await until(() => {
    const answered = node.counters.framesOut;
    const still = answered === before && answered > 4;
    before = answered;
    return still;
  }, "it is no longer read from");
  assert(node.counters.framesOut < 60, `${node.counters.framesOut} answers`);
  socket.close();
  await until(() => node.counters.connections === 1, "its connection ends");
});

test("attack: the unread responses of dropped clients stay in memory", async (node) => {
  // All calls are answered together, because no more requests are read while many responses are
  // queued.
  const { promise: allAreRead, resolve } = Promise.withResolvers<void>();
  let running = 0;
  node.rpc.handle("large", async () => {
    running += 1;
    if (running === 64) resolve();
    await allAreRead;
    return new Uint8Array(1024 * 1024);
  });
  const socket = await node.raw(...hello(), ...callsOf("large", 64));
  await until(() => node.counters.framesOut > 30, "its queue is full");
  await until(() => node.counters.connections === 1, "its connection ends");
  const frames = await socket.framesUntilClosed();
  assert(frames.length < 20, `${frames.length} frames were kept for it`);
});

test("more calls at a time than one connection may run are refused, not queued", async (node) => {
  const socket = await node.raw(...hello(), ...callsOf("hang", limits.connectionCalls + 5));
  await until(() => node.counters.framesOut >= 8, "five are refused");
  assertEquals(node.rpc.running, limits.connectionCalls);
  socket.close();
  await until(() => node.rpc.running === 0, "its calls are over");
});

Deno.test("a server that sends nonsense fails its callers and nothing else", async () => {
  using listener = rawListener();
  using client = newClient();
  const call = client.call(listener.address, "echo", 1, { deadlineMs: 5_000 })
    .then(() => "answered", (error) => error.code);
  using socket = await RawSocket.accept(listener);
  await socket.payload();
  await socket.write(rawFrame(new Uint8Array([0xdd, 255, 255, 255, 255])));
  assertEquals(await call, "connection_closed");
});
