/**
 * This module simulates TCP streams between machines. Written data arrives in order or not at all,
 * and may be split into pieces. The module provides the `Sockets` of every simulated process, so
 * that handshakes, calls and peer connections run the production code.
 *
 * - A lost segment is retransmitted and arrives later. A cut link holds all data back, and
 *   retransmissions back off exponentially, as in a kernel.
 * - A paused process keeps its connections. Its kernel buffers incoming data and accepts new
 *   connections.
 * - A killed process closes its connections. A machine without power sends nothing, so the other
 *   side notices only when the machine is back, or through its own probes.
 *
 * The name of a machine is the host of its address. For example, `b1:9000` is on machine `b1`.
 */

import { TrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Listener, Socket, Sockets } from "../../../consensus/net/socket.ts";
import { linkOf, type Links } from "./links.ts";
import type { SimProcess } from "../process.ts";
import { SimSocket, socketError } from "./sim_socket.ts";

/**
 * The delays before the retries of a connection attempt. The connection fails after the last retry.
 */
const CONNECT_RETRY_DELAYS_MS = [1_000, 2_000, 4_000, 8_000];

class SimListener implements Listener {
  private readonly backlog: Socket[] = [];
  private waiting: PromiseWithResolvers<Socket> | null = null;
  private closed = false;

  constructor(
    readonly address: string,
    readonly process: SimProcess,
    private readonly onClose: () => void,
  ) {}

  accept(): Promise<Socket> {
    if (this.closed) return Promise.reject(new Error("the listener was closed"));
    const socket = this.backlog.shift();
    if (socket !== undefined) return Promise.resolve(socket);
    this.waiting = Promise.withResolvers();
    return this.waiting.promise;
  }

  close(): void {
    if (this.closed) return;
    this.closed = true;
    this.onClose();
    this.waiting?.reject(new Error("the listener was closed"));
    this.waiting = null;
    for (const socket of this.backlog.splice(0)) socket.close();
  }

  /** Queues a connection that the kernel has established. The process accepts it when it runs. */
  push(socket: Socket): void {
    this.backlog.push(socket);
    this.process.deliver("accept", () => {
      const { waiting } = this;
      if (waiting === null || this.backlog.length === 0) return;
      this.waiting = null;
      waiting.resolve(this.backlog.shift()!);
    });
  }
}

export class SimStreams {
  private readonly listening = new Map<string, SimListener>();
  /** The open connections of each process, which close when it exits. */
  private readonly sockets = new Map<SimProcess, Set<SimSocket>>();
  /** Called after each write, for faults that wait for a certain request. */
  onWritten: ((socket: SimSocket, bytes: Uint8Array) => void) | null = null;

  constructor(readonly links: Links, private readonly random: Prng) {}

  /** Returns the sockets of a process, which all close when the process exits. */
  socketsOf(process: SimProcess): Sockets {
    this.sockets.set(process, new Set());
    process.onKill(() => this.ended(process));
    return {
      connect: (address) => this.connect(process, address),
      listen: (address) => this.listen(process, address),
    };
  }

  /** Resets all connections between two machines, whose processes keep running. */
  reset(left: string, right: string): void {
    for (const [{ name }, sockets] of this.sockets) {
      const other = name === left ? right : name === right ? left : null;
      for (const socket of sockets) if (socket.peer.process.name === other) socket.sendReset();
    }
  }

  private listen(process: SimProcess, address: string): Listener {
    if (this.listening.has(address)) {
      throw new TrilogError("invalid_argument", `Cannot listen on ${address}: it is in use`);
    }
    const listener = new SimListener(address, process, () => {
      if (this.listening.get(address) === listener) this.listening.delete(address);
    });
    this.listening.set(address, listener);
    return listener;
  }

  private connect(process: SimProcess, address: string): Promise<Socket> {
    const result = Promise.withResolvers<Socket>();
    if (process.alive) this.attempt(process, address, result, 0);
    return result.promise;
  }

  /**
   * Makes one attempt to reach the other machine's kernel, and retries if a packet is lost in
   * either direction.
   */
  private attempt(
    process: SimProcess,
    address: string,
    result: PromiseWithResolvers<Socket>,
    attempts: number,
  ): void {
    const host = address.slice(0, address.lastIndexOf(":"));
    const { links } = this;
    const { scheduler } = process;
    const leaveMs = process.nowMs - scheduler.nowMs;
    const arrive = () => {
      if (!process.alive) return;
      const reached = links.isPassable(process.name, host) && links.isPassable(host, process.name);
      if (!reached) {
        if (attempts < CONNECT_RETRY_DELAYS_MS.length) {
          const retry = () => process.alive && this.attempt(process, address, result, attempts + 1);
          scheduler.after(CONNECT_RETRY_DELAYS_MS[attempts], `syn ${process.name}`, retry);
        } else process.deliver("timeout", () => result.reject(new Error("connection timed out")));
        return;
      }
      const listener = this.listening.get(address);
      const backMs = links.delayMs(host, process.name);
      if (listener === undefined || links.isRefused(process.name, host)) {
        const refused = () =>
          process.deliver("refused", () => result.reject(socketError("refused")));
        scheduler.after(backMs, `refuse ${process.name}`, refused);
        return;
      }
      const [local, remote] = [this.newSocket(process), this.newSocket(listener.process)];
      local.hasDialed = true;
      local.join(remote);
      remote.join(local);
      listener.push(remote);
      const connected = () => process.deliver("connected", () => result.resolve(local));
      scheduler.after(backMs, `connected ${process.name}`, connected);
    };
    const delayMs = leaveMs + links.delayMs(process.name, host);
    scheduler.after(delayMs, `connect ${linkOf(process.name, host)}`, arrive);
  }

  private newSocket(process: SimProcess): SimSocket {
    const forget = () => this.sockets.get(process)?.delete(socket);
    const written = (bytes: Uint8Array) => this.onWritten?.(socket, bytes);
    const random = this.random.fork();
    const socket: SimSocket = new SimSocket(process, this.links, random, forget, written);
    this.sockets.get(process)?.add(socket);
    return socket;
  }

  /**
   * Closes the sockets of a dead process. Their peers are not notified if the machine has lost
   * power.
   */
  private ended(process: SimProcess): void {
    for (const [address, listener] of this.listening) {
      if (listener.process === process) this.listening.delete(address);
    }
    const powered = this.links.isUp(process.name);
    for (const socket of this.sockets.get(process) ?? []) socket.abandon(powered);
    this.sockets.delete(process);
  }
}
