/**
 * These tests check how the TCP transport dials peers, delivers frames and reports unreachable
 * peers.
 */

import { assert, assertEquals } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { unpack } from "../../../lib/base/encoding/msgpack.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { checkPeerRecord } from "../../../lib/consensus/net/handshake/handshake.ts";
import { PROBE_INTERVAL_MS } from "../../../lib/consensus/net/peers.ts";
import type { Socket } from "../../../lib/consensus/net/socket.ts";
import { tcpSockets } from "../../../lib/consensus/net/tcp.ts";
import {
  HeldClock,
  hello,
  newClient,
  rawListener,
  RawSocket,
  ShiftedClock,
  TestNode,
  until,
} from "./helpers.ts";
import { sleep } from "../../../tools/harness/waiting.ts";

type Pair = { left: TestNode; right: TestNode; clock: ShiftedClock };

/** Declares a test with two nodes, r1 and r2, that are connected to each other. */
function test(name: string, run: (pair: Pair) => Promise<void>): void {
  Deno.test(name, async () => {
    const clock = new ShiftedClock();
    await using left = new TestNode({ replicaId: "r1", clock });
    await using right = new TestNode({ replicaId: "r2", clock });
    await Promise.all([left.connect("r2", right.address), right.connect("r1", left.address)]);
    // Each side reads two frames of each of two handshakes, the first ping and the first pong.
    await until(() => [left, right].every(({ counters }) => counters.framesIn >= 6), "it is quiet");
    await run({ left, right, clock });
  });
}

/** Returns an address at which a node no longer listens. */
async function deadAddress(): Promise<string> {
  await using gone = new TestNode();
  return gone.address;
}

test("frames of many groups reach the peer in order over one connection", async ({ left, right }) => {
  for (let i = 0; i < 1_000; i += 1) left.peers.send("r2", `g${i % 3}`, [i, new Uint8Array([i])]);
  await until(() => right.frames.length === 1_000, "all frames are there");
  assertEquals(right.frames[4], { from: "r1", group: "g1", body: [4, new Uint8Array([4])] });
  assert(right.frames.every(({ body }, i) => (body as number[])[0] === i));
  assertEquals(left.counters.dropped, 0);
  assertEquals(left.peers.isConnected("r2"), true);
});

test("all frames of one turn leave in one write", async ({ left, right }) => {
  const before = left.counters.writes;
  for (let i = 0; i < 100; i += 1) left.peers.send("r2", "g", i);
  await until(() => right.frames.length === 100, "all frames are there");
  assertEquals(left.counters.writes - before, 1);
});

test("a process that exits is reported unreachable once, and connected when it is back", async ({ left, right, clock }) => {
  clock.shiftMs = 3_600_000;
  assertEquals([left.peers.hasConnection("r2"), left.peers.hasFailedDial("r2")], [true, false]);
  await right.close();
  await until(() => left.events.includes("unreachable r2"), "the hint is given");
  assertEquals([left.peers.hasConnection("r2"), left.peers.hasFailedDial("r2")], [false, true]);
  await sleep(100);
  assertEquals(left.events, ["connected r2", "unreachable r2"]);
  await using again = new TestNode({ replicaId: "r2", listen: right.address });
  await until(() => left.events.length === 3, "it is connected again");
  assertEquals(left.events[2], "connected r2");
  await left.deliver(again, "hello");
  await again.close();
  await until(() => left.events.length === 4, "the hint is given again");
  assertEquals(left.events[3], "unreachable r2");
});

Deno.test("a peer that was never connected is not reported unreachable", async () => {
  await using left = new TestNode();
  left.peers.setAddress("r2", await deadAddress());
  await sleep(100);
  assertEquals(left.events, []);
});

Deno.test("a peer outside the membership is answered at its reported address while it is connected", async () => {
  await using left = new TestNode();
  await using right = new TestNode({ replicaId: "r2" });
  await right.connect("r1", left.address);
  left.peers.addReportedAddress("r2", right.address);
  await until(() => left.events.length === 1, "it is dialled");
  await left.deliver(right, "answer");
  right.peers.forget("r1");
  await until(() => !left.peers.isConnected("r2"), "it has gone, and is let go");
  assertEquals(left.peers.hasConnection("r2"), false);
  left.peers.send("r2", "g", "answer");
  assertEquals([left.counters.dropped, right.frames.length], [1, 1]);
});

test("a refused redial does not make a peer unreachable while its inbound connection is open", async ({ left, right }) => {
  // The listener closes, but the process is alive and its inbound connection stays open.
  const inbound = await left.rawPeer({ replicaId: "r2" });
  await until(() => left.mux.connections().length === 2, "the second connection is open");
  await right.close();
  await sleep(100);
  assertEquals(left.events, ["connected r2"]);
  inbound.close();
  await until(() => left.events.length === 2, "the last connection is gone");
  assertEquals(left.events[1], "unreachable r2");
});

Deno.test("a dial that times out releases its descriptor and does not make the peer unreachable", async () => {
  const clock = new HeldClock(2_000);
  let given: AbortSignal | undefined;
  const connect = (_address: string, signal?: AbortSignal) => {
    given ??= signal;
    return new Promise<Socket>(() => {});
  };
  await using left = new TestNode({ clock, sockets: { ...tcpSockets, connect } });
  left.peers.setAddress("r2", "127.0.0.1:1");
  // The peer was connected before, so a refusal would make it unreachable.
  for (const change of [1, -1]) left.peers.countInbound("r2", change);
  clock.runHeld();
  assertEquals([given?.aborted, left.failures.length, left.events], [true, 1, []]);
});

Deno.test("a peer that is forgotten during its handshake is not connected afterwards", async () => {
  await using left = new TestNode();
  using listener = rawListener();
  left.peers.setAddress("r2", listener.address);
  using socket = await listener.accept();
  await socket.read(new Uint8Array(4_096));
  left.peers.forget("r2");
  assertEquals(await socket.read(new Uint8Array(1)), null);
  assertEquals([left.events, left.failures], [[], []]);
});

Deno.test("a peer that accepts a redial and sends nothing is not reported unreachable", async () => {
  await using left = new TestNode();
  using listener = rawListener();
  left.peers.setAddress("r2", listener.address);
  using first = await RawSocket.accept(listener);
  await until(() => left.events.length === 1, "it is connected");
  first.close();
  using second = await listener.accept();
  await sleep(50);
  assertEquals(left.events, ["connected r2"]);
  second.close();
  await until(() => left.events.length === 2, "closed at once, it is called unreachable");
  assertEquals(left.events[1], "unreachable r2");
});

Deno.test("another identity at a peer's address is reported and gets none of its frames", async () => {
  await using left = new TestNode();
  await using wiped = new TestNode({ replicaId: "r9" });
  left.peers.setAddress("r2", wiped.address);
  await until(() => left.failures.length > 0, "the identity is reported");
  assertEquals(
    left.failures[0],
    "Cannot connect to replica r2: its address is now used by replica r9",
  );
  left.peers.send("r2", "g", "for r2 only");
  assertEquals(left.counters.dropped, 1);
  assertEquals(left.events, []);
  assertEquals(wiped.frames, []);
  left.peers.forget("r2");
  await left.connect("r9", wiped.address);
  await left.deliver(wiped, "for r9");
});

test("a forgotten peer is neither dialled nor sent to", async ({ left, right }) => {
  left.peers.forget("r2");
  left.peers.send("r2", "g", 1);
  assertEquals([left.counters.dropped, left.peers.queuedBytes("r2")], [1, 0]);
  await until(() => right.mux.connections().length === 0, "its connection is closed");
});

test("a new address replaces the old one", async ({ left, right }) => {
  await using moved = new TestNode({ replicaId: "r2" });
  left.peers.setAddress("r2", moved.address);
  await until(() => moved.mux.connections().length === 1, "the new address is dialled");
  await until(() => left.events.length === 2, "it is connected there");
  await left.deliver(moved, 1);
  assertEquals(right.frames, []);
});

Deno.test("a peer that is not at its first address is found at another one", async () => {
  const gone = await deadAddress();
  await using wiped = new TestNode({ replicaId: "r9" });
  await using moved = new TestNode({ replicaId: "r2" });
  await using left = new TestNode();
  await left.connect("r2", gone, [wiped.address, moved.address]);
  await left.deliver(moved, 1);
  assertEquals(wiped.frames, []);
  left.peers.setAddress("r2", gone, [moved.address]);
  // The connection is kept.
  await left.deliver(moved, 2);
  await moved.close();
  await until(() => left.events.length === 2, "its end is noticed");
  assertEquals(left.events, ["connected r2", "unreachable r2"]);
});

test("a peer that does not read loses the newest frames, and no other peer is slowed", async ({ left, right }) => {
  using listener = rawListener();
  left.peers.setAddress("r3", listener.address);
  using _stuck = await RawSocket.accept(listener, "r3");
  await until(() => left.events.includes("connected r3"), "the stuck peer is connected");
  const block = new Uint8Array(1024 * 1024);
  // On a busy machine the connection may be closed before the last block, because the peer answers
  // no ping.
  let mostQueued = 0;
  for (let i = 0; i < 80; i += 1) {
    left.peers.send("r3", "g", block);
    mostQueued = Math.max(mostQueued, left.peers.queuedBytes("r3"));
    await sleep(1);
  }
  assertEquals(left.counters.dropped > 0, true);
  assertEquals(mostQueued <= limits.connectionQueueBytes, true);
  assertEquals(mostQueued > limits.connectionQueueBytes / 2, true);
  await left.deliver(right, "quick");
  assertEquals(left.peers.queuedBytes("r2"), 0);
});

Deno.test("a new node's frames are accepted once it has joined a cluster, without a restart", async () => {
  await using left = new TestNode();
  await using blank = new TestNode({ replicaId: "r2", clusterId: null });
  blank.peers.setAddress("r1", left.address);
  left.peers.setAddress("r2", blank.address);
  await until(() => blank.events.length + left.events.length === 2, "both are connected");
  blank.peers.send("r1", "g", "too early");
  left.peers.send("r2", "g", "too early");
  await until(() => left.counters.misaddressed + blank.counters.misaddressed === 2, "both dropped");
  blank.clusterId = "c1";
  await until(() => {
    blank.peers.send("r1", "g", "joined");
    return left.frames.length > 0;
  }, "its frames count");
  await left.deliver(blank, "welcome");
  assertEquals(blank.frames[0].body, "welcome");
});

Deno.test("a peer frame is accepted only from the replica that authenticated in the handshake", async () => {
  await using node = new TestNode();
  await node.raw(...hello(), [0, "g", "r2", "body"]);
  await until(() => node.counters.misaddressed === 1, "a client's frame is dropped");
  const peer = await node.rawPeer({ replicaId: "r2" });
  await peer.send([0, "g", "r3", "body"], [0, "g", "r2", "body"]);
  await until(() => node.frames.length === 1, "the peer's frame is taken");
  assertEquals(node.frames, [{ from: "r2", group: "g", body: "body" }]);
  assertEquals(node.counters.misaddressed, 2, "not the one in another's name");
  const double = await node.rawPeer({ replicaId: "r1" });
  await double.send([0, "g", "r1", "body"]);
  await until(() => node.counters.misaddressed === 3, "nor one in the name of this replica");
});

test("the connections of a superseded identity can be ended", async ({ left }) => {
  left.mux.disconnect("r2", new TrilogError("superseded", "Cannot keep r2: it was replaced"));
  await until(() => left.mux.connections().length === 0, "its connection is ended");
  using client = newClient();
  assertEquals(await client.call(left.address, "echo", 1, { deadlineMs: 5_000 }), 1);
});

Deno.test("a connection whose other end no longer responds is closed and redialled", async () => {
  const clock = new HeldClock(PROBE_INTERVAL_MS);
  await using left = new TestNode({ replicaId: "r1", clock });
  using listener = rawListener();
  left.peers.setAddress("r2", listener.address);
  using first = await RawSocket.accept(listener);
  await until(() => left.events.length === 1, "it is connected");
  const nextChannel = async () => (unpack(await first.payload()) as unknown[])[0];
  assertEquals(await nextChannel(), 5, "the first ping is sent at once");
  for (let probe = 0; probe < 6; probe += 1) {
    clock.runHeld();
    assertEquals(await nextChannel(), 5);
    if (probe < 3) await first.send([6]);
    const answers = Math.min(probe + 1, 3);
    await until(() => left.counters.framesIn === 2 + answers, "the answer is there");
  }
  assertEquals(left.peers.isConnected("r2"), true);
  clock.runHeld();
  assertEquals(left.peers.isConnected("r2"), false);
  using _redial = await listener.accept();
  assertEquals(left.events, ["connected r2"]);
});

Deno.test("pings between living nodes are answered", async () => {
  const clock = new HeldClock(PROBE_INTERVAL_MS);
  await using left = new TestNode({ replicaId: "r1", clock });
  await using right = new TestNode({ replicaId: "r2" });
  await left.connect("r2", right.address);
  await until(() => left.time.isConfirmed && right.time.isConfirmed, "both know the other's clock");
  for (let probe = 0; probe < 10; probe += 1) {
    const before = left.counters.framesIn;
    clock.runHeld();
    await until(() => left.counters.framesIn === before + 1, "the answer is there");
  }
  assertEquals(left.peers.isConnected("r2"), true);
});

Deno.test("only the pings of the cluster's own peers count as clock readings", async () => {
  await using node = new TestNode({ replicaId: "r1" });
  const ping = [5, ["other", 1, 1, 1]];
  const stranger = await node.rawPeer({ replicaId: "r2", clusterId: null });
  await stranger.send(ping);
  await until(() => node.counters.framesOut === 3, "the ping is answered");
  assertEquals(node.time.isConfirmed, false);
  await (await node.rawPeer({ replicaId: "r3" })).send(ping);
  await until(() => node.time.isConfirmed, "the reading counts");
});

Deno.test("a peer that stops sending pings no longer counts as connected", async () => {
  const clock = new HeldClock(10_000);
  await using left = new TestNode({ replicaId: "r1", clock });
  const peer = await left.rawPeer({ replicaId: "r2" });
  await peer.send([5], [5]);
  await until(() => left.counters.framesOut === 4, "both pings are answered");
  assertEquals([clock.count, left.mux.connections().length], [1, 1]);
  clock.runHeld();
  assertEquals(left.mux.connections().length, 0);
  assertEquals(await peer.framesUntilClosed(), [[6], [6]]);
});

test("a frame whose handler throws closes only its own connection", async ({ left, right }) => {
  right.frame = () => {
    throw new TypeError("no such field");
  };
  left.peers.send("r2", "g", "odd");
  await until(() => right.counters.malformed === 1, "the connection is closed as malformed");
  right.frame = TestNode.prototype.frame;
  await until(() => {
    left.peers.send("r2", "g", "fine");
    return right.frames.length > 0;
  }, "the next connection delivers");
});

Deno.test("a peer's later start ends the connections of its earlier ones, and only those", async () => {
  await using node = new TestNode();
  for (const replicaId of ["r2", "r2", "r3"]) await node.rawPeer({ replicaId, startCounter: 4 });
  await until(() => node.mux.connections().length === 3, "three are connected");
  await node.rawPeer({ replicaId: "r2", startCounter: 5 });
  await until(() => node.mux.connections().length === 2, "two are dropped");
  const left = node.mux.connections().map((peer) => `${peer.replicaId} ${peer.startCounter}`);
  assertEquals(left.sort(), ["r2 5", "r3 4"]);
});

Deno.test("a node gets the reason of a peer's refusal, and none from a peer that is gone", async () => {
  const record = { superseded: true, highestStartCounter: 1 };
  await using right = new TestNode({
    replicaId: "r2",
    admitPeer: (peer) => checkPeerRecord(peer, record),
  });
  await using left = new TestNode();
  left.peers.setAddress("r3", await deadAddress());
  left.peers.setAddress("r2", right.address);
  await until(() => left.refusals.length >= 2, "it is refused at each dial");
  assertEquals([...new Set(left.refusals)], ["superseded"]);
  assertEquals(left.events, []);
});
