/** These tests check how the HTTP server treats bodies that are too large, late or costly. */

import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { displayText, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { limits } from "../../../lib/base/limits.ts";
import { parseAddress } from "../../../lib/consensus/net/addresses/address.ts";
import { clientPolicy } from "../../../lib/consensus/net/handshake/handshake.ts";
import { success } from "../../../lib/gateways/http/message.ts";
import { HttpServer } from "../../../lib/gateways/http/server/system_server.ts";
import { HttpAdapter } from "../../../lib/gateways/http/server/system_stream.ts";
import { jsonDialect } from "../../../lib/gateways/sqs/json_dialect.ts";
import { TestNode, until } from "../../consensus/net/helpers.ts";
import { VirtualClock } from "../../support/virtual_time.ts";

const MIB = 2 ** 20;

/** Starts a server on a shared port, whose timers run on virtual time. */
function serve() {
  const clock = new VirtualClock();
  const node = new TestNode();
  const server = HttpServer.withoutListener({ clock, handle: () => Promise.resolve(success({})) });
  node.mux.register(new HttpAdapter(server));
  let requestCount = 0;
  server["server"].on("request", () => requestCount += 1);
  /** Sends the headers of an upload, and resolves when the server has received them. */
  const begin = async (bytes: number) => {
    const socket = await Deno.connect(parseAddress(node.address));
    const expected = requestCount + 1;
    const head = `POST /topics/a/messages HTTP/1.1\r\nHost: x\r\nContent-Length: ${bytes}\r\n\r\n`;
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
