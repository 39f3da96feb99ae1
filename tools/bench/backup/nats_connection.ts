/** The benchmark of backups needs only requests and one subscription of NATS's text protocol. */

import { concatBytes, EMPTY_BYTES, textOf, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { ignoreBecause } from "../../../lib/base/async/ignored_failures.ts";
import type { Message } from "./data_sets.ts";

const LINE_END = utf8("\r\n");
const LINE_FEED = 10;
const INBOX = "inbox";

type Handler = (payload: Uint8Array, reply: string | undefined) => void;

/** The fields of JetStream's responses that the benchmark uses. */
interface ApiResponse {
  readonly error?: unknown;
  readonly config: unknown;
  readonly state: unknown;
  readonly deliver_subject: string;
}

/** It has one request in flight at a time. */
export class NatsConnection {
  private readonly handlers = new Map<string, Handler>();
  private readonly writer: WritableStreamDefaultWriter<Uint8Array>;

  private constructor(private readonly socket: Deno.TcpConn) {
    this.writer = socket.writable.getWriter();
    this.read().catch(ignoreBecause("the connection has been closed"));
  }

  static async open(port: number): Promise<NatsConnection> {
    const socket = await Deno.connect({ hostname: "127.0.0.1", port });
    socket.setNoDelay();
    const connection = new NatsConnection(socket);
    connection.write(utf8(`CONNECT {"verbose":false,"headers":true}\r\nSUB ${INBOX} ${INBOX}\r\n`));
    return connection;
  }

  request(subject: string, payload: Uint8Array): Promise<Uint8Array> {
    this.write(utf8(`PUB ${subject} ${INBOX} ${payload.length}\r\n`), payload, LINE_END);
    return this.response();
  }

  async api(name: string, request: object): Promise<ApiResponse> {
    const text = textOf(await this.request(`$JS.API.${name}`, utf8(JSON.stringify(request))));
    const response: ApiResponse = JSON.parse(text);
    if (response.error !== undefined) throw new Error(`Cannot call ${name}: ${text}`);
    return response;
  }

  /** Resolves when the stream has acknowledged the last message. A key becomes a header. */
  async publishAll(subject: string, messages: readonly Message[]): Promise<void> {
    const chunks = messages.flatMap(({ key, value, headers }, at) => {
      const target = at === messages.length - 1 ? `${subject} ${INBOX}` : subject;
      const lines = [...key === null ? [] : [{ key: "key", value: key }], ...headers]
        .map(({ key, value }) => `${key}: ${value}\r\n`).join("");
      const block = `NATS/1.0\r\n${lines}\r\n`;
      const start = lines === ""
        ? `PUB ${target} ${value.length}\r\n`
        : `HPUB ${target} ${block.length} ${block.length + value.length}\r\n${block}`;
      return [utf8(start), value, LINE_END];
    });
    this.write(concatBytes(chunks));
    await this.response();
  }

  /** Acknowledges and collects the chunks of a snapshot, which ends with an empty one. */
  collect(subject: string, chunks: Uint8Array[]): Promise<void> {
    this.write(utf8(`SUB ${subject} ${subject}\r\n`));
    return new Promise((resolve) =>
      this.handlers.set(subject, (payload, reply) => {
        if (reply !== undefined) this.write(utf8(`PUB ${reply} 0\r\n\r\n`));
        if (payload.length === 0) resolve();
        else chunks.push(payload);
      })
    );
  }

  close(): void {
    this.socket.close();
  }

  private response(): Promise<Uint8Array> {
    return new Promise((resolve) => this.handlers.set(INBOX, resolve));
  }

  private write(...chunks: readonly Uint8Array[]): void {
    this.writer.write(concatBytes(chunks)).catch(ignoreBecause("the connection has been closed"));
  }

  private async read(): Promise<void> {
    let rest = EMPTY_BYTES;
    for await (const chunk of this.socket.readable) {
      rest = concatBytes([rest, chunk]);
      for (let start; (start = rest.indexOf(LINE_FEED) + 1) > 0;) {
        const [verb, , id, ...words] = textOf(rest.subarray(0, start)).trim().split(" ");
        if (verb === "PING") this.write(utf8("PONG\r\n"));
        if (verb !== "MSG" && verb !== "HMSG") {
          rest = rest.subarray(start);
          continue;
        }
        const end = start + Number(words.pop());
        if (rest.length < end + LINE_END.length) break;
        const headerBytes = verb === "HMSG" ? Number(words.pop()) : 0;
        this.handlers.get(id)?.(rest.subarray(start + headerBytes, end), words[0] || undefined);
        rest = rest.subarray(end + LINE_END.length);
      }
    }
  }
}
