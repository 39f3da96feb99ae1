/** These tests check the limits on the number of clients and on the memory that they hold. */

import { assertEquals, assertThrows } from "@std/assert";
import type { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { type Client, Clients } from "../../../lib/consensus/net/clients.ts";

class FakeClient implements Client {
  dropped: TrilogError | null = null;
  lastActivityAt = 0;
  isIdle = true;

  constructor(
    private readonly clients: Clients,
    public bufferedBytes = 0,
    readonly network = "10.0.0.1",
  ) {
    this.lastActivityAt = clients.logicalTime++;
    clients.add(this);
  }

  drop(reason: TrilogError): void {
    this.dropped = reason;
    this.bufferedBytes = 0;
    this.clients.delete(this);
  }
}

Deno.test("attack: idle clients keep others out", () => {
  const clients = new Clients(3);
  const [first, second, third] = [1, 2, 3].map(() => new FakeClient(clients));
  first.lastActivityAt = clients.logicalTime++;
  second.isIdle = false;
  const fourth = new FakeClient(clients);
  assertEquals([first.dropped, second.dropped, third.dropped?.code], [null, null, "overloaded"]);
  for (const busy of [first, fourth]) busy.isIdle = false;
  assertThrows(() => new FakeClient(clients), Error, "too many clients are connected");
  assertEquals(clients.count, 3);
});

Deno.test("attack: busy clients of one address keep those of others out", () => {
  const clients = new Clients(4);
  const add = (network: string) => {
    const client = new FakeClient(clients, 0, network);
    client.isIdle = false;
    return client;
  };
  const crowd = ["10.0.0.1", "10.0.0.1", "10.0.0.1"].map(add);
  const other = add("10.0.0.2");
  assertThrows(() => add("10.0.0.1"), Error, "too many clients are connected");
  const another = add("10.0.0.3");
  assertEquals(crowd.map(({ dropped }) => dropped?.code), ["overloaded", undefined, undefined]);
  assertThrows(() => add("10.0.0.4"), Error, "too many clients are connected");
  assertEquals([other.dropped, another.dropped, clients.count], [null, null, 4]);
});

Deno.test("attack: incomplete frames and unread responses fill the memory", () => {
  const clients = new Clients(4_096);
  const frame = limits.clientFrameBytes;
  const modest = Array.from({ length: 100 }, () => new FakeClient(clients, 1_000));
  const greedy: FakeClient[] = [];
  const held = () => greedy.reduce((sum, { bufferedBytes }) => sum + bufferedBytes, 0);
  let most = 0;
  for (let at = 0; at < 1_000; at += 1) {
    greedy.push(new FakeClient(clients, frame));
    clients.onBuffersGrown(frame);
    most = Math.max(most, held());
  }
  assertEquals(most <= limits.clientsBufferBytes * 17 / 16, true);
  assertEquals(modest.every(({ dropped }) => dropped === null), true);
  assertEquals(greedy.some(({ dropped }) => dropped?.code === "overloaded"), true);
});

Deno.test("clients are not dropped for the memory of those that were dropped before them", () => {
  const clients = new Clients(4_096);
  const half = limits.clientsBufferBytes / 2;
  const [greedy, modest] = [half * 2, half].map((bytes) => new FakeClient(clients, bytes));
  // The handler of another protocol may take a while to end.
  greedy.drop = (reason) => greedy.dropped = reason;
  clients.onBuffersGrown(half);
  assertEquals([greedy.dropped?.code, modest.dropped], ["overloaded", null]);
  modest.bufferedBytes += half / 2;
  greedy.bufferedBytes = half;
  clients.onBuffersGrown(half / 2);
  assertEquals(modest.dropped, null);
});

Deno.test("thousands of clients that come one after the other and send much keep their connections", () => {
  const clients = new Clients(limits.connections);
  const all: FakeClient[] = [];
  while (all.length < limits.connections) {
    const client = new FakeClient(clients);
    // Each client keeps the read buffer that it had when it last sent data.
    client.bufferedBytes = Math.min(256 * 1024, clients.chunkBytes);
    clients.onBuffersGrown(client.bufferedBytes);
    all.push(client);
  }
  assertEquals(all.filter(({ dropped }) => dropped !== null).length, 0);
});
