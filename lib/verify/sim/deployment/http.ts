/**
 * This module implements HTTP between simulated machines, with one request per connection. Servers
 * respond through their real API. Only `node:http`, which parses requests in production, is
 * replaced, because it runs on the real event loop, which the virtual clock does not control.
 */

import { concatBytes, displayText, textOf, utf8 } from "../../../base/encoding/bytes.ts";
import type { Clock } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import { withTimeout } from "../../../base/async/retry.ts";
import {
  type OtherConnection,
  type OtherProtocol,
  startsWithLetter,
} from "../../../consensus/net/other_protocols.ts";
import type { Socket, Sockets } from "../../../consensus/net/socket.ts";
import type { HttpRequest, HttpResponse, JsonFields } from "../../../gateways/http/message.ts";

const CHUNK_BYTES = 4_096;
/** An idle stream of the API sends a comment every ten seconds. */
const STREAM_IDLE_MS = 12_000;
const HEADER_END = "\r\n\r\n";

export class SimHttpAdapter implements OtherProtocol {
  constructor(private readonly handle: (request: HttpRequest) => Promise<HttpResponse>) {}

  accepts(firstBytes: Uint8Array): boolean {
    return startsWithLetter(firstBytes);
  }

  async serve(connection: OtherConnection): Promise<void> {
    const { socket, firstBytes } = connection;
    connection.admit({ kind: "anonymous" });
    const { first: startLine, headers, body } = await receive(socket, firstBytes);
    const [method, target] = startLine.split(" ");
    const [path, query = ""] = target.split("?");
    const from = socket.remote;
    // The client sends nothing more, so this read ends when the client closes the connection.
    const closed = new AbortController();
    const abort = () => closed.abort();
    socket.read(new Uint8Array(1)).then(abort, abort);
    const signal = AbortSignal.any([connection.signal, closed.signal]);
    const response = await this.handle({ from, method, path, query, headers, body, signal });
    await send(socket, `HTTP/1.1 ${response.status} -`, {}, response.body);
    // Streamed parts follow the body until the connection closes.
    for await (const part of response.parts ?? []) await writeAll(socket, utf8(part));
  }
}

/** Posts a JSON object, and resolves with the status and the JSON object of the response. */
export async function post(
  sockets: Sockets,
  address: string,
  path: string,
  fields: JsonFields,
): Promise<{ readonly status: number; readonly fields: JsonFields }> {
  const { status, text } = await request(sockets, address, `POST ${path}`, JSON.stringify(fields));
  return { status, fields: JSON.parse(text) };
}

/** Sends a request such as `GET /topics`, and resolves with the status and body of the response. */
export async function request(
  sockets: Pick<Sockets, "connect">,
  address: string,
  route: string,
  json: string,
  moreHeaders: Readonly<Record<string, string>> = {},
): Promise<{ readonly status: number; readonly text: string }> {
  const socket = await sockets.connect(address);
  try {
    const headers = { host: address, "content-type": "application/json", ...moreHeaders };
    await send(socket, `${route} HTTP/1.1`, headers, json);
    const { first: startLine, body } = await receive(socket, new Uint8Array());
    return { status: Number(startLine.split(" ")[1]), text: textOf(body) };
  } finally {
    socket.close();
  }
}

/** Sends a request, and yields the pieces of a streamed ASCII response until its connection ends. */
export async function* streamOf(
  { sockets, clock }: { readonly sockets: Sockets; readonly clock: Clock },
  address: string,
  route: string,
  headers: Readonly<Record<string, string>>,
): AsyncGenerator<{ readonly status: number; readonly text: string }> {
  const inTime = <Value>(work: Promise<Value>) =>
    withTimeout(clock, STREAM_IDLE_MS, work, () => new TrilogError("deadline_exceeded", route));
  let socket: Socket | null = null;
  try {
    socket = await sockets.connect(address);
    await send(socket, `${route} HTTP/1.1`, { host: address, ...headers }, "");
    const { first: startLine, body, rest } = await inTime(receive(socket, new Uint8Array()));
    const status = Number(startLine.split(" ")[1]);
    yield { status, text: textOf(body) + textOf(rest) };
    const chunk = new Uint8Array(CHUNK_BYTES);
    for (let count; (count = await inTime(socket.read(chunk))) !== null;) {
      yield { status, text: textOf(chunk.subarray(0, count)) };
    }
  } catch {
    // A failure of the network ends the stream, and the caller reconnects.
  } finally {
    socket?.close();
  }
}

async function send(
  socket: Socket,
  startLine: string,
  headers: Readonly<Record<string, string>>,
  text: string,
): Promise<void> {
  const body = utf8(text);
  const lines = Object.entries({ ...headers, "content-length": String(body.length) })
    .map(([name, value]) => `${name}: ${value}`);
  await writeAll(
    socket,
    concatBytes([utf8([startLine, ...lines].join("\r\n") + HEADER_END), body]),
  );
}

async function writeAll(socket: Socket, unsent: Uint8Array): Promise<void> {
  while (unsent.length > 0) unsent = unsent.subarray(await socket.write(unsent));
}

/** Reads one HTTP message. Rejects if the stream ends before the message does. */
async function receive(socket: Socket, firstBytes: Uint8Array) {
  const chunks = [firstBytes];
  let length = firstBytes.length;
  const readChunk = async () => {
    const chunk = new Uint8Array(CHUNK_BYTES);
    const count = await socket.read(chunk);
    if (count === null) throw new Error("the stream ended within a message");
    chunks.push(chunk.subarray(0, count));
    length += count;
  };
  const received = () => displayText(concatBytes(chunks));
  while (!received().includes(HEADER_END)) await readChunk();
  const [head] = received().split(HEADER_END);
  const [startLine, ...lines] = head.split("\r\n");
  const headers: Record<string, string> = Object.fromEntries(
    lines.map((line) => line.split(": ") as [string, string]),
  );
  const start = head.length + HEADER_END.length;
  const end = start + Number(headers["content-length"]);
  while (length < end) await readChunk();
  const bytes = concatBytes(chunks);
  return { first: startLine, headers, body: bytes.subarray(start, end), rest: bytes.subarray(end) };
}
