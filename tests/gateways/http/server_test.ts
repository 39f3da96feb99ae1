/** These tests check the HTTP server over real sockets, with a stub in place of the API. */

import { once } from "node:events";
import type { Server } from "node:http";
import { assert, assertEquals, assertRejects } from "@std/assert";
import { displayText, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { type Clock, sleep } from "../../../lib/base/time/clock.ts";
import { limits } from "../../../lib/base/limits.ts";
import { type HttpRequest, success } from "../../../lib/gateways/http/message.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { eventually } from "../../support/real_time.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { listening } from "./listening.ts";
import { RawSocket } from "../../consensus/net/helpers.ts";

/** Echoes the request. */
const echo = ({ method, path, query, headers, body }: HttpRequest) =>
  success({
    method,
    path,
    query,
    host: headers.host ?? "",
    authorization: headers.authorization ?? "",
    body: displayText(body),
  });

const echoes = (request: HttpRequest) => Promise.resolve(echo(request));

/** Sends bytes and returns everything that arrives until the other side closes. */
async function exchange(port: number, ...parts: (string | Uint8Array)[]): Promise<string> {
  const socket = await RawSocket.connect(`127.0.0.1:${port}`);
  const sending = (async () => {
    for (const part of parts) await socket.write(typeof part === "string" ? utf8(part) : part);
  })();
  const response = await socket.bytesUntilClosed();
  await sending;
  return displayText(response);
}

function head(line: string, ...headers: string[]): string {
  return [line, "Host: x", "Connection: close", ...headers, "", ""].join("\r\n");
}

// deno-lint-ignore no-explicit-any
function bodyOf(response: string): any {
  return JSON.parse(response.slice(response.indexOf("\r\n\r\n") + 4));
}

/** Sends a request without a body and returns the JSON of the response. */
async function ask(port: number, line: string, ...headers: string[]) {
  return bodyOf(await exchange(port, head(line, ...headers)));
}

/** Returns a request that leaves its connection open. */
const get = (path: string) => `GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`;
const pathsIn = (responses: string) =>
  [...responses.matchAll(/"path":"([^"]*)"/g)].map(([, path]) => path);

/**
 * Returns a handler that echoes once `finish` is called. `started` resolves with the first request.
 */
function slowEchoes() {
  const [started, finished] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const seen: string[] = [];
  const handle = async (request: HttpRequest) => {
    seen.push(request.path);
    started.resolve();
    await finished.promise;
    return echo(request);
  };
  return { handle, seen, started: started.promise, finish: finished.resolve };
}

Deno.test("the body of a GET is read, with a length and in chunks", async () => {
  await using http = await listening(echoes);
  const expected = {
    status: "success",
    method: "GET",
    path: "/a",
    query: "x=1&y",
    host: "x",
    authorization: "Bearer t",
    body: "hello",
  };
  const line = "GET /a?x=1&y HTTP/1.1";
  const authorization = "Authorization: Bearer t";
  const sized = await exchange(http.port, head(line, authorization, "Content-Length: 5"), "hello");
  assertEquals(bodyOf(sized), expected);
  const chunked = head(line, authorization, "Transfer-Encoding: chunked");
  const parts = ["2\r\nhe\r\n", "3\r\nllo\r\n", "0\r\n\r\n"];
  const response = await exchange(http.port, chunked, ...parts);
  assertEquals(response.includes('"body":"hello"'), true, response);
  assert(/content-type: application\/json/i.test(response));
  assert(/cache-control: no-store/i.test(response));
});

Deno.test("an absolute URL takes precedence over Host, and two Host headers are refused", async () => {
  await using http = await listening(echoes);
  const { host, path, query } = await ask(
    http.port,
    "GET http://queue1:9201/topics?stale HTTP/1.1",
  );
  assertEquals([host, path, query], ["queue1:9201", "/topics", "stale"]);
  assertEquals((await ask(http.port, "GET https://queue1 HTTP/1.1")).path, "/");
  assertEquals((await ask(http.port, "GET /topics HTTP/1.1")).host, "x");
  assertEquals((await ask(http.port, "GET / HTTP/1.1", "Host: y")).code, "malformed");
});

Deno.test("headers that are too long are answered with 431", async () => {
  await using http = await listening(echoes);
  const long = `Cookie: ${"a".repeat(limits.httpHeaderBytes)}`;
  const response = await exchange(http.port, head("GET / HTTP/1.1", long));
  assert(response.startsWith("HTTP/1.1 431 "), response);
});

Deno.test("an answer to HEAD has no body, and the next one follows it", async () => {
  await using http = await listening(echoes);
  const first = get("/1").replace("GET", "HEAD");
  const responses = await exchange(http.port, first, head("GET /2 HTTP/1.1"));
  assertEquals(pathsIn(responses), ["/2"]);
  assertEquals(responses.match(/^HTTP.1.1 200/gm)?.length, 2);
});

Deno.test("several requests share one connection, each with its own response", async () => {
  await using http = await listening(echoes);
  const responses = await exchange(http.port, get("/1"), get("/2"), head("GET /3 HTTP/1.1"));
  assertEquals(pathsIn(responses), ["/1", "/2", "/3"]);
});

Deno.test("a body beyond the limit is refused, announced or not, and the server goes on", async () => {
  await using http = await listening(echoes);
  const size = limits.httpBodyBytes + 1;
  const announced = await exchange(http.port, head("POST / HTTP/1.1", `Content-Length: ${size}`));
  assert(announced.startsWith("HTTP/1.1 413"), announced);
  assertEquals(bodyOf(announced).code, "message_too_large");
  const chunk = new Uint8Array(256 * 1024).fill(0x61);
  const parts: (string | Uint8Array)[] = [];
  for (let sent = 0; sent <= size; sent += chunk.length) parts.push("40000\r\n", chunk, "\r\n");
  const chunked = head("POST / HTTP/1.1", "Transfer-Encoding: chunked");
  const streamed = await exchange(http.port, chunked, ...parts, "0\r\n\r\n");
  assert(streamed === "" || streamed.startsWith("HTTP/1.1 413"), streamed.slice(0, 99));
  assertEquals((await ask(http.port, "GET /ok HTTP/1.1")).path, "/ok");
});

Deno.test("bytes that are not HTTP, and endless headers, are refused", async () => {
  await using http = await listening(echoes);
  const hostile = [
    "\x00\x01\x02\r\n\r\n",
    "GET\r\n\r\n",
    "GET / HTTP/9.9\r\n\r\n",
    head("GET / HTTP/1.1", "Content-Length: -1"),
    head("GET / HTTP/1.1", "Content-Length: 5", "Transfer-Encoding: chunked"),
    head("GET / HTTP/1.1", `X: ${"x".repeat(4 * limits.httpHeaderBytes)}`),
    head(`GET /${"x".repeat(4 * limits.httpHeaderBytes)} HTTP/1.1`),
  ];
  for (const bytes of hostile) {
    const response = await exchange(http.port, bytes);
    assert(/^HTTP\/1\.1 4\d\d/.test(response), `${bytes.slice(0, 40)}: ${response}`);
  }
  assertEquals((await ask(http.port, "GET /ok HTTP/1.1")).path, "/ok");
});

Deno.test("a connection that sends too slowly, stops in the middle or sends nothing is closed", async () => {
  await using http = await listening(echoes, { arrivalMs: 300 });
  const responses = await Promise.all([
    exchange(http.port, "GET / HTTP/1.1\r\nHos"),
    exchange(http.port, head("POST / HTTP/1.1", "Content-Length: 10"), "abc"),
    exchange(http.port, ""),
  ]);
  for (const response of responses) {
    assert(response === "" || response.startsWith("HTTP/1.1 408"), response);
  }
  assert(responses[0].includes('"status":"failure"'), responses[0]);
});

Deno.test("a handler is notified when its client disconnects", async () => {
  const { promise: seen, resolve } = Promise.withResolvers<AbortSignal>();
  const { promise: aborted, resolve: sawAbort } = Promise.withResolvers<void>();
  const handle = async (request: HttpRequest) => {
    resolve(request.signal);
    await once(request.signal, "abort");
    sawAbort();
    return echo(request);
  };
  await using http = await listening(handle);
  const connection = await Deno.connect({ port: http.port });
  await connection.write(utf8(head("GET / HTTP/1.1")));
  assertEquals((await seen).aborted, false);
  connection.close();
  await aborted;
});

Deno.test("attack: clients that disconnect while their requests are queued", async () => {
  const seen: string[] = [];
  const handle = async (request: HttpRequest) => {
    seen.push(request.path);
    if (request.path === "/slow") await once(request.signal, "abort");
    return success({ size: request.body.length });
  };
  await using http = await listening(handle);
  const size = limits.httpBodyBytes;
  const body = new Uint8Array(size).fill(0x20);
  const post = (path: string) =>
    utf8(`POST ${path} HTTP/1.1\r\nHost: x\r\nContent-Length: ${size}\r\n\r\n`);
  for (let sent = 0; sent <= limits.httpBodiesBytes; sent += 8 * size) {
    const connection = await Deno.connect({ port: http.port });
    for (const path of ["/slow", ...Array(7).fill("/next")]) {
      for (const bytes of [post(path), body]) {
        for (let at = 0; at < bytes.length;) at += await connection.write(bytes.subarray(at));
      }
    }
    connection.close();
  }
  const later = head("POST /later HTTP/1.1", "Content-Length: 5");
  const response = await exchange(http.port, later, "12345");
  assertEquals(bodyOf(response).size, 5);
  assertEquals(seen.filter((path) => path === "/next"), [], "no client waits for these");
});

Deno.test("the total size of the bodies in memory is limited", async () => {
  const waiting: (() => void)[] = [];
  const handle = async (request: HttpRequest) => {
    await new Promise<void>((resolve) => waiting.push(resolve));
    return success({ size: request.body.length });
  };
  await using http = await listening(handle);
  const size = limits.httpBodyBytes;
  // Each body takes a little more memory than its size.
  const maximum = limits.httpBodiesBytes / size - 1;
  const body = new Uint8Array(size).fill(0x20);
  const request = () =>
    exchange(http.port, head("POST / HTTP/1.1", `Content-Length: ${size}`), body);
  const held = Array.from({ length: maximum }, request);
  await eventually("the bodies are there", () => waiting.length >= maximum);
  const refused = await request();
  assert(refused === "" || refused.startsWith("HTTP/1.1 503"), refused);
  for (const release of waiting.splice(0)) release();
  for (const response of await Promise.all(held)) assertEquals(bodyOf(response).size, size);
  const later = request();
  await eventually("the bodies are there", () => waiting.length >= 1);
  waiting[0]();
  assertEquals(bodyOf(await later).size, size);
});

Deno.test("a refused body leaves its memory to others while it is discarded", async () => {
  await using http = await listening(echoes, { maxBodiesBytes: 5_000 });
  using refused = await Deno.connect({ port: http.port });
  await refused.write(utf8(head("POST / HTTP/1.1", "Content-Length: 9000") + " ".repeat(6_000)));
  const response = new Uint8Array(12);
  await refused.read(response);
  assertEquals(displayText(response), "HTTP/1.1 503");
  const other = await exchange(http.port, head("POST / HTTP/1.1", "Content-Length: 5"), "12345");
  assertEquals(bodyOf(other).body, "12345");
});

Deno.test("a small server handles the large bodies of a burst in turn, and small ones at once", async () => {
  const size = 100_000;
  const body = " ".repeat(size);
  const { handle, seen, started, finish } = slowEchoes();
  // No reservation expires on this clock.
  const options = { maxBodiesBytes: 4 * size, clock: new VirtualClock() };
  const handleLarge = (request: HttpRequest) =>
    (request.body.length > 0 ? handle : echoes)(request);
  await using http = await listening(handleLarge, options);
  // The server stops only when its handlers have finished, also after a failed assertion.
  using _handlers = { [Symbol.dispose]: finish };
  const post = () => exchange(http.port, head("POST / HTTP/1.1", `Content-Length: ${size}`), body);
  const chunks = `${size.toString(16)}\r\n${body}\r\n0\r\n\r\n`;
  const chunked = exchange(
    http.port,
    head("POST / HTTP/1.1", "Transfer-Encoding: chunked"),
    chunks,
  );
  const responses = [chunked, ...Array.from({ length: 8 }, post)];
  await started;
  await eventually("all others wait", () => http.server["throttle"]!["waiters"].size === 8);
  assertEquals((await ask(http.port, "GET /small HTTP/1.1")).path, "/small");
  assertEquals(seen.length, 1);
  finish();
  for (const response of responses) assertEquals(bodyOf(await response).body.length, size);
});

Deno.test("attack: a body in one-byte chunks, each of which takes hundreds of bytes of memory", async () => {
  await using http = await listening(echoes);
  const chunked = head("POST / HTTP/1.1", "Transfer-Encoding: chunked");
  const response = await exchange(http.port, chunked, "1\r\na\r\n".repeat(40_000), "0\r\n\r\n");
  assert(response === "" || response.startsWith("HTTP/1.1 400"), response.slice(0, 99));
  assertEquals((await ask(http.port, "GET /ok HTTP/1.1")).path, "/ok");
});

Deno.test("closing answers the requests in flight and accepts no more", async () => {
  const { handle, started, finish } = slowEchoes();
  await using http = await listening(handle);
  const response = exchange(http.port, get("/slow"));
  await started;
  const closed = http.server.close();
  finish();
  assertEquals(bodyOf(await response).path, "/slow");
  await closed;
  await assertRejects(() => Deno.connect({ port: http.port }));
});

Deno.test("a closing server executes no request that it does not answer", async () => {
  const { handle, seen, started, finish } = slowEchoes();
  await using http = await listening(handle);
  const response = exchange(http.port, ["/1", "/2", "/3"].map(get).join(""));
  await started;
  const closed = http.server.close();
  finish();
  const answered = pathsIn(await response);
  await closed;
  assertEquals([answered, seen], [["/1"], ["/1"]]);
});

Deno.test("a streamed response whose source fails is aborted, and the server continues", async () => {
  async function* parts() {
    yield "first part";
    await Promise.resolve();
    throw new Error("the source failed");
  }
  const handle = (request: HttpRequest) =>
    Promise.resolve(
      request.path === "/parts" ? { ...echo(request), parts: parts() } : echo(request),
    );
  await using http = await listening(handle);
  const broken = await exchange(http.port, head("GET /parts HTTP/1.1"));
  assert(!broken.endsWith("0\r\n\r\n"), "the client sees that the answer is not whole");
  assertEquals((await ask(http.port, "GET /next HTTP/1.1")).path, "/next");
});

Deno.test("an address that is taken is a clear error", async () => {
  await using http = await listening(echoes);
  const error = await listening(echoes, { port: http.port }).catch((error) => error);
  assertEquals(error.code, "usage");
  assert(error.message.includes(`127.0.0.1:${http.port}`));
});

Deno.test("a server whose port cannot be bound again for a while recovers when it can", async () => {
  const clock: Clock = { ...systemClock, after: (ms, run) => systemClock.after(ms / 40, run) };
  await using http = await listening(echoes, { clock });
  const { server, port } = http;
  const { server: listener } = server as unknown as { readonly server: Server };
  await new Promise((resolve) => listener.close(resolve));
  const other = Deno.listen({ hostname: "127.0.0.1", port });
  await sleep(systemClock, 300);
  other.close();
  const { path } = await eventually("it answers", () => ask(port, "GET /again HTTP/1.1"));
  assertEquals(path, "/again");
});
