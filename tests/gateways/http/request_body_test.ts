/** These tests check how the HTTP server treats bodies that are too large, late or costly. */

import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { displayText, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { limits } from "../../../lib/base/limits.ts";
import { parseAddress } from "../../../lib/consensus/net/addresses/address.ts";
import { clientPolicy } from "../../../lib/consensus/net/handshake/handshake.ts";
import { type HttpRequest, success } from "../../../lib/gateways/http/message.ts";
import { attemptOf } from "../../../lib/gateways/http/server/attempt_headers.ts";
import type { Connections } from "../../../lib/gateways/http/server/connections.ts";
import { HttpServer } from "../../../lib/gateways/http/server/system_server.ts";
import { HttpAdapter } from "../../../lib/gateways/http/server/system_stream.ts";
import { jsonDialect } from "../../../lib/gateways/sqs/json_dialect.ts";
import { TestNode, until } from "../../consensus/net/helpers.ts";
import { VirtualClock } from "../../support/virtual_time.ts";

const MIB = 2 ** 20;

/** Starts a server on a shared port, whose timers run on virtual time. */
function serve(respond = (_: HttpRequest) => success({})) {
  const clock = new VirtualClock();
  const node = new TestNode();
  const server = HttpServer.withoutListener({
    clock,
    handle: (request) => Promise.resolve(respond(request)),
  });
  node.mux.register(new HttpAdapter(server));
  let requestCount = 0;
  server["server"].on("request", () => requestCount += 1);
  /** Sends the headers of an upload, and resolves when the server has received them. */
  const begin = async (bytes: number, headers = "") => {
    const socket = await Deno.connect(parseAddress(node.address));
    const expected = requestCount + 1;
    const head =
      `POST /topics/a/messages HTTP/1.1\r\nHost: x\r\n${headers}Content-Length: ${bytes}\r\n\r\n`;
    await socket.write(utf8(head));
    await until(() => requestCount === expected, "the request");
    return socket;
  };
  const close = async () => {
    server.closeNow();
    await server.close();
    await node.close();
  };
  return { clock, server, begin, [Symbol.asyncDispose]: close };
}

async function sendBody(socket: Deno.Conn, bytes: number): Promise<void> {
  for (let rest = new Uint8Array(bytes); rest.length > 0;) {
    rest = rest.subarray(await socket.write(rest));
  }
}

async function statusOf(socket: Deno.Conn): Promise<string> {
  const buffer = new Uint8Array(4_096);
  return displayText(buffer.subarray(0, await socket.read(buffer) ?? 0)).split(" ")[1];
}

Deno.test("a client that sends an oversized body before it reads gets its refusal", async () => {
  await using http = serve();
  using socket = await http.begin(limits.httpMessagesBodyBytes + 1);
  await sendBody(socket, limits.httpMessagesBodyBytes + 1);
  assertEquals(await statusOf(socket), "413");
});

Deno.test("the connection of a refused body that never ends is closed", async () => {
  await using http = serve();
  using socket = await http.begin(2 ** 40);
  assertEquals(await statusOf(socket), "413");
  await http.clock.run(3_000);
  await until(() => http.server["adoptedConnections"].size === 0, "the connection to close");
});

Deno.test("the time for which a large body waits for its turn does not count against it", async () => {
  await using http = serve();
  using stalled = await http.begin(24 * MIB);
  using _alsoStalled = await http.begin(24 * MIB);
  using waiting = await http.begin(9 * MIB);
  await http.clock.run(limits.httpArrivalMs * 1.5);
  assertEquals(await statusOf(stalled), "408");
  await sendBody(waiting, 9 * MIB);
  assertEquals(await statusOf(waiting), "200");
});

/** Sends parts of a body, one every six seconds of virtual time. */
async function trickle(http: ReturnType<typeof serve>, socket: Deno.Conn, parts: number[]) {
  for (const bytes of parts) {
    await http.clock.run(6_000);
    const expected = http.server["bodiesBytes"] + bytes;
    await sendBody(socket, bytes);
    await until(() => http.server["bodiesBytes"] >= expected, "the server has read the part");
  }
}

Deno.test("a body may take a minute while it moves, and that time is not part of its age", async () => {
  const ages: (number | null)[] = [];
  await using http = serve((request) => {
    for (const isRetry of [false, true]) {
      const headers = { ...request.headers, "trilog-retry": `${isRetry}` };
      const effect = { expires: true } as Parameters<typeof attemptOf>[1];
      ages.push(attemptOf({ ...request, headers }, effect, "", () => http.clock.wallMs()).ageMs);
    }
    return success({});
  });
  using socket = await http.begin(400_000, "Trilog-Sent-At: 1000\r\n");
  await trickle(http, socket, Array(10).fill(40_000));
  await until(() => {
    void http.clock.run(250);
    return ages.length > 0;
  }, "the handler has run");
  assertEquals(await statusOf(socket), "200");
  assertEquals([ages[0], ages[1]! > 60_000], [0, true]);
});

Deno.test("a body that only trickles is refused", async () => {
  await using http = serve();
  using socket = await http.begin(400_000);
  await trickle(http, socket, [40_000, 1_000, 1_000]);
  await http.clock.run(6_000);
  assertEquals(await statusOf(socket), "408");
});

Deno.test("slow bodies leave half of the memory to other requests", async () => {
  await using http = serve();
  using first = await http.begin(20 * MIB);
  using second = await http.begin(20 * MIB);
  for (const socket of [first, second]) await sendBody(socket, 40_000);
  await until(() => http.server["bodiesBytes"] >= 80_000, "the server has read both parts");
  await http.clock.run(11_000);
  assertEquals(await statusOf(second), "503");
  await sendBody(first, 20 * MIB - 40_000);
  assertEquals(await statusOf(first), "200");
  assertEquals(http.server["slowBodiesBytes"], 0);
});

Deno.test("a long response is not cut while its client keeps reading", async () => {
  await using http = serve(() => success({ text: "x".repeat(24 * MIB) }));
  using socket = await http.begin(0);
  const { connections } = http.server as unknown as { connections: Connections };
  const buffer = new Uint8Array(MIB);
  // Each 20 seconds it reads 8 MiB, which is more than the kernel's buffers hide from the server.
  for (let bytes = 0, pauses = 0; bytes < 24 * MIB;) {
    const count = await socket.read(buffer);
    if (count === null) throw new Error(`the response was cut after ${bytes} bytes`);
    bytes += count;
    if (bytes < (pauses + 1) * 8 * MIB) continue;
    pauses += 1;
    await http.clock.run(20_000);
    connections.closeSlow(http.clock.monotonicMs());
  }
});

Deno.test("a large body whose turn does not come is refused as an overload", async () => {
  await using http = serve();
  const sockets = [];
  for (let count = 0; count < 9; count += 1) sockets.push(await http.begin(24 * MIB));
  await http.clock.run(limits.httpUploadWaitMs + 1);
  assertEquals(await statusOf(sockets.at(-1)), "503");
  for (const socket of sockets) socket.close();
});

Deno.test("SQS's JSON dialect counts the values of a body before it parses them", () => {
  const read = (values: number) =>
    jsonDialect.read({
      headers: { "x-amz-target": "AmazonSQS.ListQueues" },
      body: utf8(`{"Unknown":${"[".repeat(values - 1)}${"]".repeat(values - 1)}}`),
    }).input();
  assertEquals(read(50_000), {});
  assertThrows(() => read(50_001), Error, "too many values; the limit is 50000");
});

Deno.test("a client name with a space is refused with the rule for names", () => {
  const { code, message } = assertThrows(() => clientPolicy("mail worker"));
  assertEquals(code, "invalid_argument");
  assertStringIncludes(message, '"mail worker": a name has 1 to 249 letters');
});
