/**
 * This module implements a network whose links can be cut. A TCP proxy runs in front of every node,
 * at the address that the other nodes dial. The proxy reads the name of the dialling node from the
 * first frame (a 4-byte length, then a MessagePack array whose fifth element is the name). It then
 * forwards each direction only while that directed link is not cut. A cut link holds data back,
 * like a network that drops packets for a while until TCP retransmits them.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { connect } from "../../base/platform/deno_connect.ts";
import { unpack } from "../../base/encoding/msgpack.ts";

const NAME_FIELD = 4;
/** The maximum size of the hello frame that opens a connection. */
const MAX_HELLO_BYTES = 4 * 1024;

export class Links {
  /** The links that are cut, each written as `from>to`. */
  private readonly cuts = new Set<string>();
  private healWaiters: (() => void)[] = [];
  private readonly proxies: Proxy[] = [];
  /**
   * The number of times that a cut link held data back. A cut had an effect only if this number
   * grew.
   */
  blockedCount = 0;

  /**
   * Starts a proxy for the node `name`, which listens on the port `target`, and returns the proxy's
   * address.
   */
  add(name: string, target: number): string {
    const proxy = new Proxy(this, name, target);
    this.proxies.push(proxy);
    return `127.0.0.1:${proxy.listener.addr.port}`;
  }

  /** Blocks all traffic from `from` to `to`. */
  cut(from: string, to: string): void {
    this.cuts.add(`${from}>${to}`);
  }

  /**
   * Cuts the links in both directions between every node of one side and every node of the other.
   */
  separate(firstSide: readonly string[], secondSide: readonly string[]): void {
    for (const left of firstSide) {
      for (const right of secondSide) {
        this.cut(left, right);
        this.cut(right, left);
      }
    }
  }

  /** Restores every link. */
  heal(): void {
    this.cuts.clear();
    for (const resolve of this.healWaiters.splice(0)) resolve();
  }

  /** Resolves as soon as the link is not cut. */
  async waitUntilRestored(from: string, to: string): Promise<void> {
    const link = `${from}>${to}`;
    if (this.cuts.has(link)) this.blockedCount += 1;
    while (this.cuts.has(link)) {
      await new Promise<void>((resolve) => this.healWaiters.push(resolve));
    }
  }

  async close(): Promise<void> {
    this.heal();
    await Promise.all(this.proxies.map((proxy) => proxy.close()));
  }
}

class Proxy {
  readonly listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  private readonly open = new Set<Deno.Conn>();
  private readonly work = new Set<Promise<void>>();

  constructor(
    private readonly links: Links,
    private readonly name: string,
    private readonly target: number,
  ) {
    this.track(this.accept());
  }

  async close(): Promise<void> {
    this.listener.close();
    for (const connection of [...this.open]) this.end(connection);
    while (this.work.size > 0) await Promise.all(this.work);
  }

  private track(work: Promise<void>): void {
    const task = work.catch(ignoreBecause("a link is meant to break"));
    this.work.add(task);
    void task.then(() => this.work.delete(task));
  }

  private async accept(): Promise<void> {
    for await (const connection of this.listener) this.track(this.serve(connection));
  }

  private async serve(dialler: Deno.Conn): Promise<void> {
    this.open.add(dialler);
    try {
      const hello = await readHello(dialler);
      await this.links.waitUntilRestored(hello.name, this.name);
      const node = await connect({ hostname: "127.0.0.1", port: this.target });
      this.open.add(node);
      await writeAll(node, hello.bytes);
      await Promise.all([
        this.pump(dialler, node, hello.name, this.name),
        this.pump(node, dialler, this.name, hello.name),
      ]);
    } catch {
      // After any connection error, both ends see the connection close.
    } finally {
      this.end(dialler);
    }
  }

  /** Forwards bytes while the link is not cut. When one side closes, it closes the other. */
  private async pump(source: Deno.Conn, target: Deno.Conn, from: string, to: string) {
    const buffer = new Uint8Array(64 * 1024);
    try {
      while (true) {
        const count = await source.read(buffer);
        await this.links.waitUntilRestored(from, to);
        if (count === null) return;
        await writeAll(target, buffer.subarray(0, count));
      }
    } finally {
      this.end(source);
      this.end(target);
    }
  }

  private end(connection: Deno.Conn): void {
    if (!this.open.delete(connection)) return;
    try {
      connection.close();
    } catch {
      // The connection was already closed.
    }
  }
}

/**
 * Reads at least the first frame, and returns the bytes that were read and the node name in that
 * frame.
 */
async function readHello(connection: Deno.Conn): Promise<{ name: string; bytes: Uint8Array }> {
  const buffer = new Uint8Array(64 * 1024);
  let length = 0;
  while (true) {
    const count = await connection.read(buffer.subarray(length));
    if (count === null) throw new Error("the connection closed before its first frame");
    length += count;
    if (length < 4) continue;
    const frameBytes = new DataView(buffer.buffer).getUint32(0);
    if (frameBytes > MAX_HELLO_BYTES) {
      throw new Error("the connection does not begin with a hello frame");
    }
    if (length < 4 + frameBytes) continue;
    const fields = unpack(buffer.slice(4, 4 + frameBytes));
    const name = Array.isArray(fields) ? fields[NAME_FIELD] : null;
    if (typeof name !== "string") throw new Error("the hello frame contains no node name");
    return { name, bytes: buffer.subarray(0, length) };
  }
}

async function writeAll(connection: Deno.Conn, bytes: Uint8Array): Promise<void> {
  for (let at = 0; at < bytes.length;) at += await connection.write(bytes.subarray(at));
}
