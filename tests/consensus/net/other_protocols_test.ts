/** These tests check that a connection's first bytes decide which protocol handler serves it. */

import { assert, assertEquals } from "@std/assert";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import { limits } from "../../../lib/base/limits.ts";
import type { OtherConnection, OtherProtocol } from "../../../lib/consensus/net/other_protocols.ts";
import {
  codeIn,
  decodeFrames,
  HeldClock,
  newClient,
  RawSocket,
  TestNode,
  until,
} from "./helpers.ts";
import { rejectsWith } from "../../support/refusals.ts";

/** The length 4, followed by the API key and version of a Kafka request. */
const KAFKA_BYTES = Uint8Array.of(0, 0, 0, 4, 0, 18, 0, 3);

/** A protocol that echoes the first bytes of each connection and closes it. */
class Mirror implements OtherProtocol {
  readonly seen: OtherConnection[] = [];
  admits = true;

  accepts(firstBytes: Uint8Array): boolean {
    return firstBytes[4] === 0;
  }

  async serve(connection: OtherConnection): Promise<void> {
    this.seen.push(connection);
    if (!this.admits) return void await connection.socket.read(new Uint8Array(1));
    connection.admit({ kind: "anonymous" });
    await connection.socket.write(concatBytes([connection.firstBytes, Uint8Array.of(7)]));
  }
}

async function exchange(address: string, ...parts: Uint8Array[]): Promise<Uint8Array> {
  const socket = await RawSocket.connect(address);
  for (const part of parts) {
    await socket.write(part);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
  return await socket.bytesUntilClosed();
}

Deno.test("a connection that begins like another protocol goes to its handler", async () => {
  await using node = new TestNode();
  const mirror = new Mirror();
  node.mux.register(mirror);
  const answer = await exchange(node.address, KAFKA_BYTES);
  assertEquals(answer, concatBytes([KAFKA_BYTES, Uint8Array.of(7)]));
  const dribbled = await exchange(node.address, KAFKA_BYTES.slice(0, 2), KAFKA_BYTES.slice(2, 5));
  assertEquals(dribbled, concatBytes([KAFKA_BYTES.slice(0, 5), Uint8Array.of(7)]));
  assertEquals(mirror.seen[0].access.anonymous, true);
  await until(() => node.counters.connections === 0, "both connections are counted out");

  using client = newClient();
  assertEquals(await client.call(node.address, "echo", 1, { deadlineMs: 5_000 }), 1);
});

Deno.test("a connection that speaks no protocol of this port is closed at once", async () => {
  await using node = new TestNode();
  const tlsHello = Uint8Array.of(0x16, 3, 1, 0, 5, 1, 0, 0, 1, 0);
  assertEquals(codeIn(decodeFrames(await exchange(node.address, tlsHello))[0]), "bad_handshake");
  assertEquals(await exchange(node.address, KAFKA_BYTES), new Uint8Array(0), "without a handler");
});

Deno.test("a handler that is still finishing does not occupy a connection slot", async () => {
  const clock = new HeldClock(limits.strangerMs);
  await using node = new TestNode({ maxConnections: 20, clock });
  const { promise: end, resolve } = Promise.withResolvers<void>();
  let serving = false;
  const serve = () => {
    serving = true;
    return end;
  };
  node.mux.register({ accepts: () => true, serve });
  try {
    const slow = await node.raw();
    await slow.write(KAFKA_BYTES);
    await until(() => serving, "the handler has it");
    await Promise.all(Array.from({ length: 60 }, () => node.raw()));
    await until(() => node.counters.refused >= 40, "the oldest made room");
    assert(node.counters.connections <= 21);
  } finally {
    resolve();
  }
});

Deno.test("a connection of another protocol without a login is closed in time", async () => {
  const clock = new HeldClock(limits.strangerMs);
  await using node = new TestNode({ clock });
  const mirror = new Mirror();
  mirror.admits = false;
  node.mux.register(mirror);
  const socket = await node.raw();
  await socket.write(KAFKA_BYTES);
  await until(() => mirror.seen.length === 1, "the handler has it");
  const { signal } = mirror.seen[0];
  assertEquals(signal.aborted, false);
  clock.runHeld();
  assertEquals(signal.aborted, true, "its handler learns of it without reading");
  assertEquals(await socket.bytesUntilClosed(), new Uint8Array(0));
});

Deno.test("an identity that leaves the port closes the connections of its protocols", async () => {
  await using node = new TestNode();
  await using guest = new TestNode({ replicaId: "b1" });
  const identity = { policy: guest.policy, peers: guest.peers };
  const seen: OtherConnection[] = [];
  const waitingAfter = (byte: number): OtherProtocol => ({
    accepts: (firstBytes) => firstBytes[4] === byte,
    async serve(connection) {
      if (seen.push(connection) > 1) connection.admit({ kind: "anonymous" });
      await connection.socket.read(new Uint8Array(1));
    },
  });
  node.mux.share(identity);
  node.mux.register(waitingAfter(0), identity);
  node.mux.register(waitingAfter(1));
  for (const [index, byte] of [0, 0, 1].entries()) {
    await (await node.raw()).write(KAFKA_BYTES.with(4, byte));
    await until(() => seen.length > index, "the handler has it");
  }
  node.mux.leave(identity);
  assertEquals(seen.map(({ signal }) => signal.aborted), [true, true, false]);
  assertEquals(await exchange(node.address, KAFKA_BYTES), new Uint8Array(0));
  assertEquals(seen.length, 3);
});

Deno.test("methods for peers refuse clients by name", async () => {
  await using node = new TestNode();
  node.rpc.handle("secret", () => "answered", "peers");
  using client = newClient();
  const call = () => client.call(node.address, "secret", null, { deadlineMs: 5_000 });
  const words = 'Cannot call "secret": it is for servers of the cluster only';
  await rejectsWith("unauthorized", call, words);
});
