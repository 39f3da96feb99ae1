/** These tests check HTTP on a port that is shared with other protocols. */

import { assert, assertEquals, assertStringIncludes, fail } from "@std/assert";
import { displayText, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { type Clock, sleep } from "../../../lib/base/time/clock.ts";
import { limits } from "../../../lib/base/limits.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { parseAddress } from "../../../lib/consensus/net/addresses/address.ts";
import { type HttpRequest, success } from "../../../lib/gateways/http/message.ts";
import { HttpServer } from "../../../lib/gateways/http/server/system_server.ts";
import { HttpAdapter } from "../../../lib/gateways/http/server/system_stream.ts";
import { newClient, RawSocket, TestNode, until } from "../../consensus/net/helpers.ts";
import { VirtualClock } from "../../support/virtual_time.ts";

/** Starts a node whose port also serves HTTP. It stops at the end of the block. */
function nodeWithHttp(arrivalMs = 60_000, clock: Clock = systemClock) {
  const seen: HttpRequest[] = [];
  const handle = (request: HttpRequest) => {
    seen.push(request);
    return Promise.resolve(success({ path: request.path, body: displayText(request.body) }));
  };
  const refusal = {
    response: { status: 503, headers: {}, body: "busy" },
    turns: 0,
    turn() {
      this.turns += 1;
      return sleep(clock, 1);
    },
  };
  const refuseAtEntry = ({ path }) => path === "/refused" ? refusal : null;
  const node = new TestNode();
  const server = HttpServer.withoutListener({ clock, handle, arrivalMs, refuseAtEntry });
  node.mux.register(new HttpAdapter(server));
  const close = () => server.close().then(() => node.close());
  return { node, seen, server, refusal, [Symbol.asyncDispose]: close };
}

Deno.test("HTTP and our own protocol share a port", async () => {
  await using door = nodeWithHttp();
  const { node, seen } = door;
  const body = "x".repeat(200_000);
  const response = await fetch(`http://${node.address}/a?b=c`, { method: "POST", body });
  const { path, body: returned } = await response.json();
  assertEquals([path, returned.length], ["/a", body.length]);
  assertEquals([seen[0].method, seen[0].query], ["POST", "b=c"]);
  assert(seen[0].from.startsWith("127.0.0.1:"), seen[0].from);
  using client = newClient();
  assertEquals(await client.call(node.address, "echo", 1, { deadlineMs: 5_000 }), 1);
});

Deno.test("after HTTP has stopped, a shared port says that it executes no request", async () => {
  await using door = nodeWithHttp();
  await door.server.close();
  const response = await fetch(`http://${door.node.address}/a`, { method: "POST", body: "x" });
  assertEquals([response.status, (await response.json()).code], [503, "shutting_down"]);
  assertEquals(door.seen, []);
});

Deno.test("a refusal at entry skips the body, and keeps the connection and its order", async () => {
  await using door = nodeWithHttp();
  using socket = await Deno.connect(parseAddress(door.node.address));
  const body = "GET /body HTTP/1.1\r\nHost: a\r\n\r\n";
  const head = (path: string) =>
    `POST ${path} HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n`;
  const exchange = async (sent: string, end: string) => {
    await socket.write(utf8(sent));
    const buffer = new Uint8Array(4_096);
    let text = "";
    while (!text.endsWith(end)) {
      text += displayText(buffer.subarray(0, await socket.read(buffer) ?? fail(text)));
    }
    return text.match(/(?<=HTTP\/1.1 )\d+/g);
  };
  assertEquals([await exchange(head("/refused"), "busy"), door.refusal.turns], [["503"], 0]);
  assertEquals(await exchange(body + head("/refused") + body + head("/next") + body, "}\n"), [
    "503",
    "200",
  ]);
  assertEquals([door.seen.map(({ path }) => path), door.refusal.turns], [["/next"], 1]);
});

Deno.test("a connection stays open between requests, until it has been idle for long", async () => {
  const clock = new VirtualClock();
  await using door = nodeWithHttp(60_000, clock);
  using socket = await Deno.connect(parseAddress(door.node.address));
  const buffer = new Uint8Array(4_096);
  for (const path of ["/a", "/b", "/c", "/d"]) {
    await socket.write(utf8(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`));
    for (let text = ""; !text.includes(`"path":"${path}"`);) {
      const count = await socket.read(buffer);
      assert(count !== null, `the connection is open for ${path}`);
      text += displayText(buffer.subarray(0, count));
    }
    await clock.run(limits.httpIdleMs / 2);
  }
  await until(() => door.server.isIdle([...door.server["adoptedConnections"].keys()][0]), "idle");
  await clock.run(2 * limits.httpIdleMs);
  assertEquals(await socket.read(buffer), null);
});

Deno.test("a request that does not arrive in time is refused, and its connection is released", async () => {
  await using door = nodeWithHttp(300);
  const { node, seen } = door;
  const slow = await RawSocket.connect(node.address);
  await slow.write(utf8("GET / HT"));
  assertStringIncludes(displayText(await slow.bytesUntilClosed()), "408 Request Timeout");
  await until(() => node.counters.connections === 0, "it is gone");
  assertEquals(seen, []);
});

Deno.test("a TLS connection is closed with a refusal that is not TLS", async () => {
  await using door = nodeWithHttp();
  const socket = await RawSocket.connect(door.node.address);
  await socket.write(Uint8Array.of(0x16, 3, 1, 0, 5, 1, 0, 0, 1, 0));
  assertStringIncludes(displayText(await socket.bytesUntilClosed()), "bad_handshake");
});
