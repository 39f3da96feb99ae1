/**
 * HTTP between simulated machines, a request a connection. Servers answer by their real API; only
 * `node:http`, which reads requests in production, is not there: it runs on the event loop of this
 * machine, which no virtual clock owns.
 */

import { concatBytes, textOf, utf8 } from "../../../base/bytes.ts";
import {
  isWord,
  type OtherConnection,
  type OtherProtocol,
} from "../../../consensus/net/other_protocols.ts";
import type { Socket, Sockets } from "../../../consensus/net/socket.ts";
import type { HttpAnswer, HttpRequest, JsonFields } from "../../../queue/http/message.ts";

const CHUNK_BYTES = 4_096;
const BLANK = "\r\n\r\n";

export class SimHttpDoor implements OtherProtocol {
  constructor(private readonly handle: (request: HttpRequest) => Promise<HttpAnswer>) {}

  accepts(firstBytes: Uint8Array): boolean {
    return isWord(firstBytes);
  }

  async serve(connection: OtherConnection): Promise<void> {
    const { socket, firstBytes, signal } = connection;
    connection.admit({ kind: "anonymous" });
    const { first, headers, body } = await receive(socket, firstBytes);
    const [method, path] = first.split(" ");
    const from = socket.remote;
    const answer = await this.handle({ from, method, path, query: "", headers, body, signal });
    await send(socket, `HTTP/1.1 ${answer.status} -`, {}, answer.body);
  }
}

/** Posts an object; resolves with the status and the object of the answer. */
export async function post(
  sockets: Sockets,
  address: string,
  path: string,
  fields: JsonFields,
): Promise<{ readonly status: number; readonly fields: JsonFields }> {
  const socket = await sockets.connect(address);
  try {
    const headers = { host: address, "content-type": "application/json" };
    await send(socket, `POST ${path} HTTP/1.1`, headers, JSON.stringify(fields));
    const { first, body } = await receive(socket, new Uint8Array());
    return { status: Number(first.split(" ")[1]), fields: JSON.parse(textOf(body)) };
  } finally {
    socket.close();
  }
}

async function send(
  socket: Socket,
  first: string,
  headers: Readonly<Record<string, string>>,
  text: string,
): Promise<void> {
  const body = utf8(text);
  const lines = Object.entries({ ...headers, "content-length": String(body.length) })
    .map(([name, value]) => `${name}: ${value}`);
  let rest = concatBytes([utf8([first, ...lines].join("\r\n") + BLANK), body]);
  while (rest.length > 0) rest = rest.subarray(await socket.write(rest));
}

/** One message; rejects where the stream ends before it does. */
async function receive(socket: Socket, firstBytes: Uint8Array) {
  let bytes = firstBytes;
  for (;;) {
    const head = textOf(bytes).split(BLANK)[0];
    const [first, ...lines] = head.split("\r\n");
    const headers: Record<string, string> = Object.fromEntries(
      lines.map((line) => line.split(": ") as [string, string]),
    );
    const start = head.length + BLANK.length;
    const end = start + Number(headers["content-length"]);
    // NaN before the headers are whole.
    if (bytes.length >= end) return { first, headers, body: bytes.subarray(start, end) };
    const chunk = new Uint8Array(CHUNK_BYTES);
    const count = await socket.read(chunk);
    if (count === null) throw new Error("the stream ended within a message");
    bytes = concatBytes([bytes, chunk.subarray(0, count)]);
  }
}
