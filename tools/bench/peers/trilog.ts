/**
 * This module runs trilog as three `trilog server` processes. It starts three nodes of the
 * bank on demand.
 */

import { join } from "@std/path";
import { Client } from "../../../lib/client/mod.ts";
import { produceMany } from "../../../lib/cli/bench/queue.ts";
import { eventually, freePort, type Harness } from "../../harness/harness.ts";
import { Servers } from "../../harness/servers.ts";
import { runBench } from "../figures.ts";
import { withServerMicros } from "../processor_time.ts";
import { measureFailovers, type RestartableBrokers } from "./kafka_clients.ts";
import { type Figures, type Peer, type QueueLoad, queueSetResizer, versionOf } from "./peer.ts";
import { measureStore } from "./trilog_store.ts";

export function trilog(binary: string): Peer {
  return {
    name: "trilog",
    confirms: "synced",
    binary,
    version: () => versionOf(binary, "--version"),

    async start(harness) {
      const queue = new Queue(harness);
      await queue.servers.waitForSize(3, 3);
      return {
        pids: () => Object.values(queue.processes()),
        kafka: queue,
        publish: (load) => queue.publish(load),
        store: (inFlight) => queue.store(inFlight),
        bank: bankBench(harness),
        failover: (kills) => measureFailovers(harness, queue, kills),
      };
    },
  };
}

class Queue implements RestartableBrokers {
  readonly servers: Servers;
  readonly bootstrap: string;
  private readonly pids: number[];
  private client: Client | null = null;
  private readonly width = queueSetResizer(
    async (count) => {
      await this.servers.cluster.createTopic(`t${count}`, count);
      await this.servers.cluster.allOk();
    },
    (count) => this.servers.cluster.runOk(["topic", "delete", `t${count}`]),
  );

  constructor(harness: Harness) {
    this.servers = new Servers(harness);
    this.bootstrap = this.servers.cluster.bootstrap = this.servers.addresses.join(",");
    this.pids = [0, 1, 2].map((at) => this.launch(at).pid);
    harness.defer(() => this.client?.close());
  }

  async topic(partitions: number): Promise<string> {
    await this.width(partitions);
    return `t${partitions}`;
  }

  /** Works like `trilog bench produce`, but in this process, which stays warmed up. */
  async publish(
    { queues, size, inFlight, messages, isKeyless = false }: QueueLoad,
  ): Promise<Figures> {
    const topic = await this.topic(queues);
    this.client ??= await Client.connect({ bootstrap: this.servers.addresses });
    const producer = this.client.producer(inFlight === 1 ? { lingerMs: 0 } : {});
    await producer.prepare(topic);
    messages ??= inFlight === 1 ? 2_000 : Math.round(4e7 / Math.sqrt(queues * size * 100));
    const load = { topic, partitions: queues, size, messages, inFlight, isKeyless };
    return await withServerMicros(this.pids, async () => {
      const { messagesPerSecond, p50Ms, p99Ms } = await produceMany(producer, load);
      await producer.stop();
      return { operations: messages, perSecond: messagesPerSecond, p50Ms, p99Ms };
    });
  }

  async store(inFlight: number): Promise<Figures> {
    this.client ??= await Client.connect({ bootstrap: this.servers.addresses });
    return await measureStore(this.client.kv, inFlight);
  }

  processes(): Record<string, number> {
    return Object.fromEntries(this.ports.map((port, at) => [port, this.pids[at]]));
  }

  async restart(port: number): Promise<void> {
    const at = this.ports.indexOf(port);
    const server = this.launch(at);
    this.pids[at] = server.pid;
    await server.line("stderr", /registered/);
    await this.servers.cluster.allOk();
  }

  private get ports(): number[] {
    return this.servers.addresses.map((address) => Number(address.split(":")[1]));
  }

  private launch(at: number) {
    return this.servers.start(at + 1, "--join", this.bootstrap);
  }
}

/**
 * Returns a function that runs `trilog bench atm` against the leader of three
 * nodes. Its first call starts the nodes.
 */
function bankBench(harness: Harness): (inFlight: number) => Promise<Figures> {
  let first: string | null = null;
  return async (inFlight) => {
    const node = first ??= startNodes(harness);
    const leader = await eventually("a leader of the bank", async () => {
      const { stdout } = await harness.run(["atm", "--connect", node, "--json"], "status\n");
      return JSON.parse(stdout).leaderAddress;
    });
    const counts = ["--in-flight", `${inFlight}`, "--messages", inFlight > 1 ? "150000" : "1500"];
    return await runBench(harness, ["atm", "--connect", leader, ...counts]);
  };
}

/** Starts three nodes and returns the address of one of them. */
function startNodes(harness: Harness): string {
  const directory = harness.temporaryDirectory();
  const addresses = [0, 1, 2].map(() => `127.0.0.1:${freePort()}`);
  const peers = addresses.map((address, at) => `n${at}=${address}`).join(",");
  for (const [at, address] of addresses.entries()) {
    const place = ["--listen", address, "--data", join(directory, String(at))];
    harness.start("atm", "--id", `n${at}`, ...place, "--peers", peers, "--serve");
  }
  return addresses[0];
}
