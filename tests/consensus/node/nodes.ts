/** This module runs nodes of a replicated state machine on real sockets and directories. */

import { join } from "@std/path";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import type { NodeInfo } from "../../../lib/consensus/raft/types.ts";
import { Node, type NodeOptions } from "../../../lib/consensus/node/node.ts";
import { DenoDisk } from "../../../lib/consensus/storage/disks/deno_disk.ts";
import { freePort, isFree } from "../../../tools/harness/ports.ts";
import { eventually, serverOptions, TIMEOUT_MS } from "../../support/real_time.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";
import { Register } from "../multiraft/cluster.ts";

/** The nodes of one cluster, all in this process. */
export class Nodes {
  readonly peers: readonly NodeInfo[];
  readonly running = new Map<string, Node>();
  /** The nodes' fatal errors, in order. */
  readonly fatals: string[] = [];
  readonly until = eventually;
  private readonly root = temporaryDirectory();

  constructor(count: number, private readonly token = "") {
    this.peers = Array.from({ length: count }, (_, at) => {
      return { name: `k${at + 1}`, address: `127.0.0.1:${freePort()}` };
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const node of this.running.values()) await node.process.stop();
  }

  /** Starts a node. `listen` can move it to another address without notifying the others. */
  start(
    name: string,
    listen = this.peers.find((peer) => peer.name === name)!.address,
    more: Partial<NodeOptions> = {},
  ): Node {
    const peers = this.peers.map((peer) => peer.name === name ? { name, address: listen } : peer);
    const node = Node.start({
      ...serverOptions(name),
      listen,
      token: this.token,
      openToClients: true,
      disk: this.disk(name),
      onFatal: (error) => this.fatals.push(`${name}: ${error}`),
      group: "register",
      machine: () => new Register(),
      peers,
      segmentBytes: 64 * 1024,
      ...more,
    });
    this.running.set(name, node);
    return node;
  }

  /**
   * Starts all nodes and waits until each has an entry, because a majority may commit without the
   * others.
   */
  async bootstrap(more: Partial<NodeOptions> = {}): Promise<void> {
    for (const { name } of this.peers) this.start(name, undefined, more);
    await this.put("k1", "a");
    await this.until("all have it", () => this.peers.every(({ name }) => this.applied(name) === 1));
  }

  /** Waits for a leader and returns its name. */
  async leader(): Promise<string> {
    const leads = (name: string) => this.role(name) === "leader";
    return await eventually("a node leads", () => this.running.keys().find(leads));
  }

  async kill(name: string): Promise<void> {
    const node = this.running.get(name)!;
    this.running.delete(name);
    await node.process.stop();
    const port = Number(node.address.split(":")[1]);
    await this.until(`${name}'s port is free again`, () => isFree(port));
  }

  disk(name: string): DenoDisk {
    return new DenoDisk(this.directory(name));
  }

  directory(name: string): string {
    return join(this.root, name);
  }

  /** Sets the register through a node. */
  async put(name: string, value: string): Promise<void> {
    await this.running.get(name)!.service.command(utf8(value), TIMEOUT_MS);
  }

  applied(name: string): number {
    return (this.running.get(name)!.machine as Register).applied;
  }

  role(name: string): string {
    return this.running.get(name)!.status().role;
  }
}
