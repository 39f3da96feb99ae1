/**
 * This module provides nodes on 127.0.0.1 for the tests of `lib/consensus/net`, and raw sockets
 * that can misbehave.
 */

import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { pack, type Packable, unpack } from "../../../lib/base/encoding/msgpack.ts";
import { randomIdentity } from "../../../lib/base/system_random.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import type { Clock, Timer } from "../../../lib/base/time/clock.ts";
import { newCounters } from "../../../lib/consensus/net/reports/counters.ts";
import { FrameDecoder, FrameEncoder } from "../../../lib/consensus/net/frame.ts";
import { AcceptHandshake } from "../../../lib/consensus/net/handshake/accept_handshake.ts";
import { noUsers, type UserDirectory } from "../../../lib/consensus/net/handshake/credentials.ts";
import { DialHandshake } from "../../../lib/consensus/net/handshake/dial_handshake.ts";
import {
  clientPolicy,
  type HandshakePolicy,
  type LocalIdentity,
  type RemoteIdentity,
} from "../../../lib/consensus/net/handshake/handshake.ts";
import {
  type Admission,
  clusterKeys,
  type Credential,
} from "../../../lib/consensus/net/handshake/keys.ts";
import { LoginAttempts } from "../../../lib/consensus/net/handshake/login_attempts.ts";
import { Mux } from "../../../lib/consensus/net/mux.ts";
import { TcpPeers } from "../../../lib/consensus/net/peers.ts";
import { RpcServer } from "../../../lib/consensus/net/rpc.ts";
import { RpcClient } from "../../../lib/consensus/net/rpc_client.ts";
import type { Sockets } from "../../../lib/consensus/net/socket.ts";
import type { PeerHandler } from "../../../lib/consensus/net/transport.ts";
import type { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { ClusterTime } from "../../../lib/consensus/multiraft/time/cluster_time.ts";

export const LOOPBACK = "127.0.0.1:0";

/** Waits until `condition` holds; fails after five seconds. */
export async function until(condition: () => boolean, what: string): Promise<void> {
  for (let tries = 0; tries < 2_500; tries += 1) {
    if (condition()) return;
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
  throw new Error(`waited in vain until ${what}`);
}

/** The system clock, except that timers of `heldMs` run only when the test triggers them. */
export class HeldClock implements Clock {
  readonly monotonicMs = systemClock.monotonicMs;
  readonly wallMs = systemClock.wallMs;
  readonly nextTurn = systemClock.nextTurn;
  private held = new Set<() => void>();

  constructor(private readonly heldMs: number) {}

  after(delayMs: number, run: () => void): Timer {
    if (delayMs !== this.heldMs) return systemClock.after(delayMs, run);
    this.held.add(run);
    return { cancel: () => this.held.delete(run) };
  }

  get count(): number {
    return this.held.size;
  }

  runHeld(): void {
    const due = [...this.held];
    this.held.clear();
    for (const run of due) run();
  }
}

/** The system clock with an adjustable offset. Timers run normally. */
export class ShiftedClock implements Clock {
  shiftMs = 0;
  readonly wallMs = systemClock.wallMs;
  readonly nextTurn = systemClock.nextTurn;
  readonly after = systemClock.after;
  monotonicMs(): number {
    return systemClock.monotonicMs() + this.shiftMs;
  }
}

export interface NodeOptions {
  readonly replicaId?: string;
  readonly clusterId?: string | null;
  readonly startCounter?: number;
  readonly token?: string;
  readonly users?: UserDirectory;
  readonly admitPeer?: (peer: RemoteIdentity) => TrilogError | null;
  readonly maxConnections?: number;
  readonly clock?: Clock;
  readonly listen?: string;
  readonly sockets?: Sockets;
  /** The highest feature level that the node supports. */
  readonly level?: number;
}

/** Returns the handshake policy of a peer. */
function peerPolicy(local: () => Partial<LocalIdentity>, token: string): HandshakePolicy {
  return {
    local: () => ({ clusterId: "c1", replicaId: "r2", name: "raw", startCounter: 1, ...local() }),
    credential: { kind: "peer", key: clusterKeys(token).peer },
    newNonce: randomIdentity,
    admitPeer: () => null,
  };
}

/** Returns a server's admission rules. Without a token, anonymous clients are admitted. */
export function admissionFor(
  token: string,
  users = noUsers,
  clock: Clock = systemClock,
): Admission {
  const attempts = new LoginAttempts(clock);
  return { keys: clusterKeys(token), anonymous: token === "", users, attempts };
}

/**
 * The network side of one process: its port, methods and peers, and the frames that it received.
 */
export class TestNode implements PeerHandler {
  readonly id: string;
  clusterId: string | null;
  readonly policy: HandshakePolicy;
  readonly counters = newCounters();
  readonly rpc: RpcServer;
  readonly peers: TcpPeers;
  readonly mux: Mux;
  readonly address: string;
  readonly frames: { from: string; group: string; body: Packable }[] = [];
  readonly events: string[] = [];
  /** The reasons of failed dials. */
  readonly failures: string[] = [];
  readonly refusals: string[] = [];
  readonly time: ClusterTime;
  readonly raws = new DisposableStack();
  private closed: Promise<void> | null = null;

  constructor(options: NodeOptions = {}) {
    this.id = options.replicaId ?? "r1";
    this.clusterId = options.clusterId === undefined ? "c1" : options.clusterId;
    const clock = options.clock ?? systemClock;
    const { token = "", users, sockets, maxConnections = limits.connections } = options;
    const own = {
      replicaId: this.id,
      name: `n-${this.id}`,
      startCounter: options.startCounter ?? 1,
    };
    this.policy = {
      ...peerPolicy(() => ({ ...own, clusterId: this.clusterId }), token),
      ...(options.level === undefined ? {} : { level: options.level }),
      admitPeer: options.admitPeer ?? (() => null),
    };
    const { counters, policy } = this;
    this.rpc = new RpcServer({ clock, logger: silentLogger });
    this.rpc.handle("echo", (params) => params);
    this.rpc.handle("hang", () => new Promise(() => {}));
    this.time = new ClusterTime(clock, own.name);
    this.peers = new TcpPeers({
      time: this.time,
      self: this.id,
      policy,
      clock,
      random: new Prng(7),
      logger: { ...silentLogger, debug: (_, fields) => this.failures.push(`${fields?.reason}`) },
      counters,
      sockets,
      onRefused: (error) => this.refusals.push(error.code),
    });
    this.peers.setHandler(this);
    this.mux = new Mux({
      policy,
      admission: admissionFor(token, users, clock),
      clock,
      logger: silentLogger,
      counters,
      rpc: this.rpc,
      peers: this.peers,
      maxConnections,
      sockets,
    });
    this.address = this.mux.listen(options.listen ?? LOOPBACK);
  }

  frame(from: string, group: string, body: Packable): void {
    this.frames.push({ from, group, body });
  }

  connected(peer: string): void {
    this.events.push(`connected ${peer}`);
  }

  unreachable(peer: string): void {
    this.events.push(`unreachable ${peer}`);
  }

  /** Opens a connection to this node and sends these frames. It is closed with the test. */
  async raw(...frames: Packable[]): Promise<RawSocket> {
    const socket = this.raws.use(await RawSocket.connect(this.address));
    await socket.send(...frames);
    return socket;
  }

  /** Opens a connection to this node as an authenticated peer. */
  async rawPeer(identity: Partial<LocalIdentity> = {}): Promise<RawSocket> {
    return this.raws.use(await RawSocket.asPeer(this.address, identity));
  }

  /** Dials a peer, and waits until it is connected. */
  async connect(peer: string, address: string, others?: readonly string[]): Promise<void> {
    this.peers.setAddress(peer, address, others);
    await until(() => this.events.includes(`connected ${peer}`), `${peer} is connected`);
  }

  /** Sends a frame and waits until `to` has received exactly one more. */
  async deliver(to: TestNode, body: Packable): Promise<void> {
    const count = to.frames.length + 1;
    this.peers.send(to.id, "g", body);
    await until(() => to.frames.length === count, `${to.id} has the frame ${body}`);
  }

  close(graceMs = 0): Promise<void> {
    this.peers.close();
    return this.closed ??= this.mux.close(graceMs);
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.raws.dispose();
    return this.close();
  }
}

/** Returns a well-behaved client. */
export function newClient(
  options: { policy?: HandshakePolicy; credential?: Credential; clock?: Clock; sockets?: Sockets } =
    {},
): RpcClient & Disposable {
  const client = new RpcClient({
    policy: options.policy ?? clientPolicy("tester", options.credential),
    clock: options.clock ?? systemClock,
    sockets: options.sockets,
    random: new Prng(1),
    counters: newCounters(),
  });
  return Object.assign(client, { [Symbol.dispose]: () => client.close() });
}

export function encodeFrames(...values: Packable[]): Uint8Array {
  const encoder = new FrameEncoder(Infinity);
  for (const value of values) encoder.append(value);
  return encoder.take().parts[0];
}

/** Pushes a chunk into a decoder and returns the complete payloads. */
export function drain(decoder: FrameDecoder, chunk: Uint8Array): Uint8Array[] {
  const payloads: Uint8Array[] = [];
  decoder.push(chunk);
  for (let next = decoder.next(); next !== null; next = decoder.next()) payloads.push(next);
  return payloads;
}

export function decodeFrames(bytes: Uint8Array): Packable[] {
  return drain(new FrameDecoder(Infinity), bytes).map((payload) => unpack(payload));
}

/** A socket that writes arbitrary bytes and reads frames until the other side closes. */
export class RawSocket {
  private constructor(private readonly socket: Deno.TcpConn) {}

  static async connect(address: string): Promise<RawSocket> {
    const [hostname, port] = address.split(":");
    return new RawSocket(await Deno.connect({ hostname, port: Number(port) }));
  }

  /** Connects and completes a peer's handshake with the given token and identity. */
  static async asPeer(
    address: string,
    identity: Partial<LocalIdentity>,
    token = "",
  ): Promise<RawSocket> {
    const socket = await RawSocket.connect(address);
    const handshake = new DialHandshake(peerPolicy(() => identity, token), address, null);
    await socket.send(handshake.hello());
    const step = await handshake.receive(await socket.payload());
    if (!("proof" in step)) throw step.refusal;
    await socket.send(step.proof);
    const answer = await handshake.receive(await socket.payload());
    if ("proof" in answer) throw new Error("a second challenge");
    if (answer.refusal !== null) throw answer.refusal;
    return socket;
  }

  /** Accepts one connection and completes the handshake as a server without a token. */
  static async accept(listener: Deno.TcpListener, replicaId = "r2"): Promise<RawSocket> {
    const socket = new RawSocket(await listener.accept());
    const policy = peerPolicy(() => ({ replicaId }), "");
    const handshake = new AcceptHandshake(policy, admissionFor(""), "");
    const step = await handshake.receive(await socket.payload());
    if (!("challenge" in step)) throw new Error("admitted without a challenge");
    await socket.send(step.challenge);
    await handshake.receive(await socket.payload());
    await socket.send(handshake.response(null));
    return socket;
  }

  /** Reads the next frame. Frames must arrive one at a time. */
  async payload(): Promise<Uint8Array> {
    const decoder = new FrameDecoder(Infinity);
    for (;;) {
      const chunk = new Uint8Array(65_536);
      const count = await this.socket.read(chunk);
      if (count === null) throw new Error("the connection was closed");
      decoder.push(chunk.subarray(0, count));
      const payload = decoder.next();
      if (payload !== null) return payload;
    }
  }

  send(...frames: Packable[]): Promise<void> {
    return this.write(encodeFrames(...frames));
  }

  async write(bytes: Uint8Array): Promise<void> {
    try {
      for (let at = 0; at < bytes.length;) at += await this.socket.write(bytes.subarray(at));
    } catch {
      // The other side may close before it has read everything: see `framesUntilClosed`.
    }
  }

  /** Returns all bytes that arrive until the other side closes the connection. */
  async bytesUntilClosed(): Promise<Uint8Array> {
    const chunks: Uint8Array[] = [];
    try {
      for (;;) {
        const chunk = new Uint8Array(65_536);
        const count = await this.socket.read(chunk);
        if (count === null) break;
        chunks.push(chunk.subarray(0, count));
      }
    } catch {
      // A reset is a closed connection too.
    }
    this.socket.close();
    return concatBytes(chunks);
  }

  /** Returns all frames that arrive until the other side closes the connection. */
  async framesUntilClosed(): Promise<Packable[]> {
    return decodeFrames(await this.bytesUntilClosed());
  }

  close(): void {
    this.socket.close();
  }

  [Symbol.dispose](): void {
    this.socket[Symbol.dispose]();
  }
}

/** Opens a port whose connections the test handles itself. */
export function rawListener(): Deno.TcpListener & { readonly address: string } {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  return Object.assign(listener, { address: `127.0.0.1:${listener.addr.port}` });
}

/** Returns the handshake frames of an anonymous client, with optional changes to their fields. */
export function hello(changes: HelloChanges = {}): Packable[] {
  const fields = Object.assign(
    ["trilog", 4, 1, `nonce.level${HIGHEST_LEVEL}`, "raw", null],
    changes.hello,
  );
  const identity = Object.assign([null, null, 0, null], changes.identity);
  return [fields, [pack(identity), null]];
}

export interface HelloChanges {
  /** Replacement fields of the first frame, by position. */
  readonly hello?: Record<number, Packable>;
  /** Replacement fields of the identity in the second frame, by position. */
  readonly identity?: Record<number, Packable>;
}

/**
 * Returns the error code in a handshake response, close frame or call response, or null if there is
 * none.
 */
export function codeIn(frame: Packable | undefined): string | null {
  if (!Array.isArray(frame)) return null;
  const signed = frame[0] instanceof Uint8Array ? unpack(frame[0]) as Packable[] : null;
  const error = signed !== null ? signed[0] : frame[0] === "trilog" ? frame[2] : frame[1];
  return Array.isArray(error) ? String(error[0]) : null;
}
