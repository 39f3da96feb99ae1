import { assertEquals } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { unpack } from "../../../lib/base/msgpack.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { judgeByRecord } from "../../../lib/consensus/net/handshake.ts";
import { PROBE_INTERVAL_MS } from "../../../lib/consensus/net/peers.ts";
import type { Socket } from "../../../lib/consensus/net/socket.ts";
import { tcpSockets } from "../../../lib/consensus/net/tcp.ts";
import {
  encodeFrames,
  HeldClock,
  hello,
  newClient,
  rawListener,
  RawSocket,
  ShiftedClock,
  TestNode,
  until,
} from "./helpers.ts";

/** Two nodes that are connected to each other. */
async function pair(clock = new ShiftedClock()) {
  const [left, right] = ["r1", "r2"].map((replicaId) => new TestNode({ replicaId, clock }));
  left.peers.setAddress("r2", right.address);
  right.peers.setAddress("r1", left.address);
  await until(() => left.events.length > 0 && right.events.length > 0, "both are connected");
  const close = async () => void await Promise.all([left.close(), right.close()]);
  return { left, right, [Symbol.asyncDispose]: close };
}

Deno.test("frames of many groups reach the peer in order over one connection", async () => {
  await using both = await pair();
  const { left, right } = both;
  for (let i = 0; i < 1_000; i += 1) left.peers.send("r2", `g${i % 3}`, [i, new Uint8Array([i])]);
  await until(() => right.frames.length === 1_000, "all frames are there");
  assertEquals(right.frames[4], { from: "r1", group: "g1", body: [4, new Uint8Array([4])] });
  assertEquals(
    right.frames.map((frame) => (frame.body as number[])[0]).every((n, i) => n === i),
    true,
  );
  assertEquals(left.counters.dropped, 0);
  assertEquals(left.peers.isConnected("r2"), true);
});

Deno.test("all frames of one turn leave in one write", async () => {
  await using both = await pair();
  const { left, right } = both;
  const before = left.counters.writes;
  for (let i = 0; i < 100; i += 1) left.peers.send("r2", "g", i);
  await until(() => right.frames.length === 100, "all frames are there");
  assertEquals(left.counters.writes - before, 1);
});

Deno.test("a process that ends is called unreachable, once, and connected when it is back", async () => {
  const clock = new ShiftedClock();
  await using both = await pair(clock);
  const { left, right } = both;
  clock.shiftMs = 3_600_000;
  assertEquals(left.peers.hasConnection("r2"), true);
  await right.close();
  await until(() => left.events.includes("unreachable r2"), "the hint is given");
  assertEquals(left.peers.hasConnection("r2"), false);
  await new Promise((resolve) => setTimeout(resolve, 100));
  assertEquals(left.events, ["connected r2", "unreachable r2"]);
  await using again = new TestNode({ replicaId: "r2", listen: right.address });
  await until(() => left.events.length === 3, "it is connected again");
  assertEquals(left.events[2], "connected r2");
  left.peers.send("r2", "g", "hello");
  await until(() => again.frames.length === 1, "frames arrive again");
  await again.close();
  await until(() => left.events.length === 4, "the hint is given again");
  assertEquals(left.events[3], "unreachable r2");
});

Deno.test("a peer that was never connected is not called unreachable", async () => {
  await using gone = new TestNode({ replicaId: "r2" });
  await gone.close();
  await using left = new TestNode({ replicaId: "r1" });
  left.peers.setAddress("r2", gone.address);
  await new Promise((resolve) => setTimeout(resolve, 100));
  assertEquals(left.events, []);
});

Deno.test("a peer that no membership names is answered where it listens, while it is connected", async () => {
  await using left = new TestNode({ replicaId: "r1" });
  await using right = new TestNode({ replicaId: "r2" });
  right.peers.setAddress("r1", left.address);
  await until(() => right.events.length === 1, "the stranger has connected");
  left.peers.noteAddress("r2", right.address);
  await until(() => left.events.length === 1, "it is dialled");
  left.peers.send("r2", "g", "answer");
  await until(() => right.frames.length === 1, "it is answered");
  right.peers.forget("r1");
  await until(() => !left.peers.isConnected("r2"), "it has gone, and is let go");
  assertEquals(left.peers.hasConnection("r2"), false);
  left.peers.send("r2", "g", "answer");
  assertEquals([left.counters.dropped, right.frames.length], [1, 1]);
});

Deno.test("while a connection from the peer is open, a refused redial is no hint", async () => {
  await using both = await pair();
  const { left, right } = both;
  // The listener goes, but the process lives: its own connection to here stays.
  using inbound = await RawSocket.asPeer(left.address, { replicaId: "r2" });
  await until(() => left.mux.connections().length === 2, "the second connection is open");
  await right.close();
  await new Promise((resolve) => setTimeout(resolve, 100));
  assertEquals(left.events, ["connected r2"]);
  inbound.close();
  await until(() => left.events.length === 2, "the last connection is gone");
  assertEquals(left.events[1], "unreachable r2");
});

Deno.test("a dial that is not answered in time is given up, holds no descriptor, and is no hint", async () => {
  const clock = new HeldClock(2_000);
  let given: AbortSignal | undefined;
  const connect = (_address: string, signal?: AbortSignal) => {
    given ??= signal;
    return new Promise<Socket>(() => {});
  };
  await using left = new TestNode({ clock, sockets: { ...tcpSockets, connect } });
  left.peers.setAddress("r2", "127.0.0.1:1");
  // It was connected: a refusal would be a hint.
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

Deno.test("a peer that accepts a redial and says nothing is not called unreachable", async () => {
  await using left = new TestNode({ replicaId: "r1" });
  using listener = rawListener();
  left.peers.setAddress("r2", listener.address);
  using first = await RawSocket.accept(listener);
  await until(() => left.events.length === 1, "it is connected");
  first.close();
  using second = await listener.accept();
  await new Promise((resolve) => setTimeout(resolve, 50));
  assertEquals(left.events, ["connected r2"]);
  second.close();
  await until(() => left.events.length === 2, "closed at once, it is called unreachable");
  assertEquals(left.events[1], "unreachable r2");
});

Deno.test("another identity at a peer's address is reported and gets none of its frames", async () => {
  await using left = new TestNode({ replicaId: "r1" });
  await using wiped = new TestNode({ replicaId: "r9" });
  left.peers.setAddress("r2", wiped.address);
  await until(() => left.failures.length > 0, "the identity is reported");
  assertEquals(left.failures[0], "Cannot connect to replica r2: r9 answers at its address");
  left.peers.send("r2", "g", "for r2 only");
  assertEquals(left.counters.dropped, 1);
  assertEquals(left.events, []);
  assertEquals(wiped.frames, []);
  left.peers.forget("r2");
  left.peers.setAddress("r9", wiped.address);
  await until(() => left.events.includes("connected r9"), "the new identity is connected");
  left.peers.send("r9", "g", "for r9");
  await until(() => wiped.frames.length === 1, "the frame is there");
});

Deno.test("a forgotten peer is neither dialled nor sent to", async () => {
  await using both = await pair();
  const { left, right } = both;
  left.peers.forget("r2");
  left.peers.send("r2", "g", 1);
  assertEquals([left.counters.dropped, left.peers.queuedBytes("r2")], [1, 0]);
  await until(() => right.mux.connections().length === 0, "its connection is closed");
});

Deno.test("a new address replaces the old one", async () => {
  await using both = await pair();
  const { left, right } = both;
  await using moved = new TestNode({ replicaId: "r2" });
  left.peers.setAddress("r2", moved.address);
  await until(() => moved.mux.connections().length === 1, "the new address is dialled");
  await until(() => left.events.length === 2, "it is connected there");
  left.peers.send("r2", "g", 1);
  await until(() => moved.frames.length === 1, "frames go there");
  assertEquals(right.frames, []);
});

Deno.test("a peer that is not at its first address is found at another one", async () => {
  await using gone = new TestNode({ replicaId: "r2" });
  await gone.close();
  await using wiped = new TestNode({ replicaId: "r9" });
  await using moved = new TestNode({ replicaId: "r2" });
  await using left = new TestNode({ replicaId: "r1" });
  left.peers.setAddress("r2", gone.address, [wiped.address, moved.address]);
  await until(() => left.events.includes("connected r2"), "it is connected");
  left.peers.send("r2", "g", 1);
  await until(() => moved.frames.length === 1, "frames go there");
  assertEquals(wiped.frames, []);
  left.peers.setAddress("r2", gone.address, [moved.address]);
  left.peers.send("r2", "g", 2);
  await until(() => moved.frames.length === 2, "the connection is kept");
  await moved.close();
  await until(() => left.events.length === 2, "its end is noticed");
  assertEquals(left.events, ["connected r2", "unreachable r2"]);
});

Deno.test("a peer that does not read loses the newest frames, and no other peer is slowed", async () => {
  await using both = await pair();
  const { left, right } = both;
  using listener = rawListener();
  left.peers.setAddress("r3", listener.address);
  using _stuck = await RawSocket.accept(listener, { replicaId: "r3" });
  await until(() => left.events.includes("connected r3"), "the stuck peer is connected");
  const block = new Uint8Array(1024 * 1024);
  // On a busy machine the connection may be given up before the last block: the peer answers no ping.
  let mostQueued = 0;
  for (let i = 0; i < 80; i += 1) {
    left.peers.send("r3", "g", block);
    mostQueued = Math.max(mostQueued, left.peers.queuedBytes("r3"));
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  assertEquals(left.counters.dropped > 0, true);
  assertEquals(mostQueued <= limits.connectionQueueBytes, true);
  assertEquals(mostQueued > limits.connectionQueueBytes / 2, true);
  left.peers.send("r2", "g", "quick");
  await until(() => right.frames.length === 1, "the other peer is served");
  assertEquals(left.peers.queuedBytes("r2"), 0);
});

Deno.test("a blank node's frames count only after it joined, without a restart", async () => {
  await using left = new TestNode({ replicaId: "r1" });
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
  left.peers.send("r2", "g", "welcome");
  await until(() => blank.frames.length === 1, "it takes frames");
  assertEquals(blank.frames[0].body, "welcome");
});

Deno.test("a frame between replicas is taken only from the replica that the handshake has proved", async () => {
  await using node = new TestNode();
  using client = await RawSocket.connect(node.address);
  await client.write(encodeFrames(...hello(), [0, "g", "r2", "body"]));
  await until(() => node.counters.misaddressed === 1, "a client's frame is dropped");
  using peer = await RawSocket.asPeer(node.address, { replicaId: "r2" });
  await peer.write(encodeFrames([0, "g", "r3", "body"], [0, "g", "r2", "body"]));
  await until(() => node.frames.length === 1, "the peer's frame is taken");
  assertEquals(node.frames, [{ from: "r2", group: "g", body: "body" }]);
  assertEquals(node.counters.misaddressed, 2, "not the one in another's name");
  using double = await RawSocket.asPeer(node.address, { replicaId: "r1" });
  await double.write(encodeFrames([0, "g", "r1", "body"]));
  await until(() => node.counters.misaddressed === 3, "nor one in the name of this replica");
});

Deno.test("the connections of a superseded identity can be ended", async () => {
  await using both = await pair();
  const { left } = both;
  left.mux.disconnect("r2", new TrilogError("superseded", "Cannot keep r2: it was replaced"));
  await until(() => left.mux.connections().length === 0, "its connection is ended");
  using client = newClient();
  assertEquals(await client.call(left.address, "echo", 1, { deadlineMs: 5_000 }), 1);
});

Deno.test("a connection whose other end no longer answers is given up and dialled again", async () => {
  const clock = new HeldClock(PROBE_INTERVAL_MS);
  await using left = new TestNode({ replicaId: "r1", clock });
  using listener = rawListener();
  left.peers.setAddress("r2", listener.address);
  using first = await RawSocket.accept(listener);
  await until(() => left.events.length === 1, "it is connected");
  for (let probe = 0; probe < 6; probe += 1) {
    clock.runHeld();
    assertEquals(unpack(await first.payload()), [5]);
    if (probe < 3) await first.write(encodeFrames([6]));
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
  left.peers.setAddress("r2", right.address);
  await until(() => left.events.length === 1, "it is connected");
  for (let probe = 0; probe < 10; probe += 1) {
    const before = left.counters.framesIn;
    clock.runHeld();
    await until(() => left.counters.framesIn === before + 1, "the answer is there");
  }
  assertEquals(left.peers.isConnected("r2"), true);
});

Deno.test("a peer that pinged and fell silent no longer counts as connected", async () => {
  const clock = new HeldClock(10_000);
  await using left = new TestNode({ replicaId: "r1", clock });
  using peer = await RawSocket.asPeer(left.address, { replicaId: "r2" });
  await peer.write(encodeFrames([5], [5]));
  await until(() => left.counters.framesOut === 4, "both pings are answered");
  assertEquals([clock.count, left.mux.connections().length], [1, 1]);
  clock.runHeld();
  assertEquals(left.mux.connections().length, 0);
  assertEquals(await peer.framesUntilClosed(), [[6], [6]]);
});

Deno.test("a body that the replicas stumble over ends its connection, and nothing else", async () => {
  await using both = await pair();
  const { left, right } = both;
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
  await using node = new TestNode({ replicaId: "r1" });
  const open = (replicaId: string, startCounter: number) =>
    RawSocket.asPeer(node.address, { replicaId, startCounter });
  const first = [await open("r2", 4), await open("r2", 4), await open("r3", 4)];
  await until(() => node.mux.connections().length === 3, "three are connected");
  const later = await open("r2", 5);
  await until(() => node.mux.connections().length === 2, "two are dropped");
  const left = node.mux.connections().map((peer) => `${peer.replicaId} ${peer.startCounter}`);
  assertEquals(left.sort(), ["r2 5", "r3 4"]);
  for (const socket of [...first, later]) socket.close();
});

Deno.test("a node gets the reason of a peer's refusal, and none from a peer that is gone", async () => {
  const record = { superseded: true, highestStartCounter: 1 };
  await using right = new TestNode({
    replicaId: "r2",
    admitPeer: (peer) => judgeByRecord(peer, record),
  });
  await using gone = new TestNode({ replicaId: "r3" });
  await gone.close();
  await using left = new TestNode({ replicaId: "r1" });
  left.peers.setAddress("r3", gone.address);
  left.peers.setAddress("r2", right.address);
  await until(() => left.refusals.length >= 2, "it is refused at each dial");
  assertEquals([...new Set(left.refusals)], ["superseded"]);
  assertEquals(left.events, []);
});
