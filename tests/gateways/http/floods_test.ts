/** These tests check the HTTP server's limits against floods from raw sockets. */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { limits } from "../../../lib/base/limits.ts";
import { type Closable, Connections } from "../../../lib/gateways/http/server/connections.ts";
import { type HttpRequest, text } from "../../../lib/gateways/http/message.ts";
import { listening } from "./listening.ts";

const GET = "GET / HTTP/1.1\r\nHost: x\r\n\r\n";
const FEW = { maxConnections: 8 };

/** Reads until the other side closes or `enough` bytes have arrived. */
async function readUntil(connection: Deno.Conn, enough = Infinity): Promise<number> {
  const buffer = new Uint8Array(64 * 1024);
  for (let size = 0;;) {
    const count = await connection.read(buffer).catch(() => null);
    if (count === null) return size;
    size += count;
    if (size >= enough) return size;
  }
}

Deno.test("unread pipelined requests are answered one at a time, and too many close the connection", async () => {
  let running = 0;
  let maximum = 0;
  let handled = 0;
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  const handle = async ({ path }: HttpRequest) => {
    maximum = Math.max(maximum, running += 1);
    if (path === "/slow") await released;
    running -= 1;
    handled += 1;
    return text("x".repeat(4_000_000), "text/plain");
  };
  await using http = await listening(handle, FEW);
  const { port } = http;
  const polite = await Deno.connect({ port });
  await polite.write(utf8(GET.repeat(3)));
  await readUntil(polite, 3 * 4_000_000);
  assertEquals([handled, maximum], [3, 1]);
  polite.close();
  const rude = await Deno.connect({ port });
  await rude.write(utf8(GET.replace("/ ", "/slow ").repeat(limits.httpPipelined + 1)));
  assertEquals(await readUntil(rude), 0);
  assertEquals([handled, maximum], [3, 1]);
  release();
  rude.close();
});

Deno.test("idle connections do not keep new clients out, and requests in flight continue", async () => {
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  const handle = async ({ path }: HttpRequest) => {
    if (path === "/slow") await released;
    return text("done", "text/plain");
  };
  await using http = await listening(handle, FEW);
  const { port } = http;
  const busy = await Deno.connect({ port });
  await busy.write(utf8(GET.replace("/ ", "/slow ")));
  const silent: Deno.Conn[] = [];
  for (let at = 0; at < 20; at += 1) silent.push(await Deno.connect({ port }));
  const newcomer = await Deno.connect({ port });
  await newcomer.write(utf8(GET));
  assert(await readUntil(newcomer, 1) > 0, "a newcomer is answered");
  release();
  assert(await readUntil(busy, 1) > 0, "the busy connection was kept");
  for (const connection of [busy, newcomer, ...silent]) connection.close();
});

class FakeSocket implements Closable {
  open = true;
  constructor(readonly remoteAddress: string) {}
  destroy() {
    this.open = false;
  }
}

Deno.test("one address has at most half of the connections, whatever it does", () => {
  const connections = new Connections<FakeSocket>(8);
  const never = () => new Promise<void>(() => {});
  const flood = Array.from({ length: 20 }, () => new FakeSocket("10.0.0.1"));
  for (const socket of flood) {
    connections.add(socket);
    connections.respondInOrder(socket, never);
  }
  assertEquals(flood.filter(({ open }) => open).length, 4);
  const others = ["10.0.0.2", "10.0.0.3"].map((address) => new FakeSocket(address));
  for (const socket of others) connections.add(socket);
  assert(others.every(({ open }) => open));
  assertEquals(connections.size, 6);
});

Deno.test("unread responses are limited in total size and in time", () => {
  const connections = new Connections<FakeSocket>(1_000);
  const half = limits.httpUnreadBytes / 2;
  const sockets = ["a", "b", "c"].map((address) => new FakeSocket(address));
  sockets.forEach((socket, at) => {
    connections.add(socket);
    connections.sending(socket, half, at);
  });
  assertEquals(sockets.map(({ open }) => open), [false, true, true]);
  connections.sent(sockets[1]);
  connections.closeSlow(2 + limits.httpReadMs);
  assertEquals(sockets.map(({ open }) => open), [false, true, true]);
  connections.closeSlow(3 + limits.httpReadMs);
  assertEquals(sockets.map(({ open }) => open), [false, true, false]);
});
