/** This module runs nodes of the library in this process, on real sockets and files. */

import { assertEquals, assertRejects } from "@std/assert";
import { startOnSystem } from "../../../lib/apps/library/start_node.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { freePort } from "../../../tools/harness/ports.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";
import { Bank } from "./machines.ts";

export const pay = (cents) => ({ account: "ann", cents });
export const balance = (bank) => bank.balances.get("ann");
export const newAddress = () => `127.0.0.1:${freePort()}`;

export async function failure(promise, code, text = "") {
  const error = await assertRejects(() => promise, TrilogError, text);
  assertEquals(error.code, code, error.message);
  return error;
}

export class Cluster {
  root = temporaryDirectory();
  nodes = {};
  constructor(names, segmentBytes = 2_048) {
    this.peers = Object.fromEntries([...names].map((name) => [name, newAddress()]));
    this.segmentBytes = segmentBytes;
  }
  async start(name, machine = () => new Bank(), options = {}) {
    const common = { name, peers: this.peers, directory: `${this.root}/${name}`, token: "secret" };
    const node = await startOnSystem(
      { ...common, machine, electionTimeoutMs: 300, log() {}, ...options },
      this.segmentBytes,
    );
    node.closed.catch(() => {});
    return this.nodes[name] = node;
  }
  startAll(machineOf = () => undefined, options = {}) {
    return Promise.all(
      Object.keys(this.peers).map((name) => this.start(name, machineOf(name), options)),
    );
  }
  async restart(name, machine) {
    await this.nodes[name].stop();
    return await this.start(name, machine);
  }
  async [Symbol.asyncDispose]() {
    await Promise.all(Object.values(this.nodes).map((node) => node.stop()));
  }
}
