/**
 * This module runs managers and brokers as real processes, which tests can kill and restart
 * individually.
 */

import { join } from "@std/path";
import {
  CAN_SUSPEND,
  eventually,
  freeAddress,
  type Harness,
  type ProcessResult,
  type RunningProcess,
  startingWith,
} from "./harness.ts";

/** The time limit for startup. Six processes start at once, and the machine may be busy. */
const START_MS = 120_000;

export interface Server {
  readonly role: "manager" | "broker" | "server";
  readonly id: string;
  readonly address: string;
  /** The address of a manager's HTTP API, or null if it has none. */
  readonly http: string | null;
  readonly args: readonly string[];
  process: RunningProcess;
}

export interface ClusterOptions {
  readonly managers?: number;
  readonly brokers?: number;
  /** Additional flags for every manager and for every broker. */
  readonly managerFlags?: readonly string[];
  readonly brokerFlags?: readonly string[];
  /** Additional flags for every client command. */
  readonly clientFlags?: readonly string[];
  /** Whether the managers serve HTTP. */
  readonly http?: boolean;
}

export class QueueCluster {
  readonly managers: Server[] = [];
  readonly brokers: Server[] = [];
  readonly data: string;
  /** The addresses of the managers with which clients and new brokers are started. */
  bootstrap: string;
  private readonly clientFlags: readonly string[];
  private watch: { readonly bootstrap: string; readonly process: RunningProcess } | null = null;
  /** The number of callers that are waiting for a line from `watch`. */
  private statusWaiters = 0;

  constructor(private readonly harness: Harness, options: ClusterOptions = {}) {
    this.data = harness.temporaryDirectory();
    this.clientFlags = options.clientFlags ?? [];
    const { managers = 3, brokers = 3, managerFlags = [], brokerFlags = [] } = options;
    const members = Array.from({ length: managers }, (_, at) => `m${at + 1}`)
      .map((id) => ({ id, address: freeAddress() }));
    this.bootstrap = members.map(({ address }) => address).join(",");
    const peers = members.map(({ id, address }) => `${id}=${address}`).join(",");
    for (const { id, address } of members) {
      const http = options.http ? freeAddress() : null;
      const flags = ["--peers", peers, ...(http === null ? [] : ["--http", http]), ...managerFlags];
      this.managers.push({ ...this.launch("manager", id, address, flags), http });
    }
    for (let at = 1; at <= brokers; at += 1) this.addBroker(`b${at}`, brokerFlags);
  }

  /** Starts a cluster and waits until it is ready. */
  static async started(harness: Harness, options: ClusterOptions = {}): Promise<QueueCluster> {
    const cluster = new QueueCluster(harness, options);
    await cluster.ready();
    return cluster;
  }

  /** Starts one `trilog server`, for tests in which no server fails. It is listed as the broker. */
  static async oneServer(harness: Harness, ...flags: string[]): Promise<QueueCluster> {
    const cluster = new QueueCluster(harness, { managers: 0, brokers: 0 });
    cluster.bootstrap = freeAddress();
    const server = cluster.launch("server", "s1", cluster.bootstrap, flags);
    cluster.brokers.push(server);
    await server.process.line("stderr", /registered/, { timeoutMs: START_MS });
    return cluster;
  }

  /** Starts a cluster and creates the topic `t`. */
  static async withTopic(
    harness: Harness,
    partitions = 1,
    options: ClusterOptions = {},
  ): Promise<QueueCluster> {
    const cluster = await QueueCluster.started(harness, options);
    await cluster.createTopic("t", partitions);
    return cluster;
  }

  get servers(): readonly Server[] {
    return [...this.managers, ...this.brokers];
  }

  /** The brokers' addresses in the format that Kafka clients expect. */
  get brokerAddresses(): string {
    return this.brokers.map(({ address }) => address).join(",");
  }

  addBroker(id: string, flags: readonly string[] = []): Server {
    const address = freeAddress();
    const broker = this.launch("broker", id, address, ["--managers", this.bootstrap, ...flags]);
    this.brokers.push(broker);
    return broker;
  }

  /** Starts a manager whose `--peers` lists all managers except `unknown`. */
  addManager(id: string, unknown?: Server): Server {
    const address = freeAddress();
    const members = [...this.managers.filter((manager) => manager !== unknown), { id, address }];
    const peers = members.map((member) => `${member.id}=${member.address}`).join(",");
    const manager = this.launch("manager", id, address, ["--peers", peers]);
    this.managers.push(manager);
    return manager;
  }

  /** Makes all later clients bootstrap from these managers only. */
  useManagers(managers: readonly Server[]): void {
    this.bootstrap = managers.map(({ address }) => address).join(",");
  }

  private launch(role: Server["role"], id: string, address: string, extraFlags: string[]): Server {
    const data = join(this.data, id);
    const args = [role, "--id", id, "--listen", address, "--data", data, ...extraFlags];
    return { role, id, address, http: null, args, process: this.harness.start(...args) };
  }

  async kill(...servers: readonly Server[]): Promise<void> {
    await Promise.all(servers.map(({ process }) => process.kill()));
  }

  restart(...servers: readonly Server[]): void {
    for (const server of servers) server.process = this.harness.start(...server.args);
  }

  /** Restarts a server and waits until it listens. */
  async restarted(server: Server): Promise<void> {
    this.restart(server);
    await server.process.line("stderr", /^listening on/);
  }

  /** Kills all servers at once with SIGKILL, restarts them, and waits until they are ready. */
  async crashAll(): Promise<void> {
    await this.kill(...this.servers);
    this.restart(...this.servers);
    await this.ready();
  }

  /** Runs a client command. */
  run(args: readonly string[], input = ""): Promise<ProcessResult> {
    return this.harness.run([...args, "--bootstrap", this.bootstrap, ...this.clientFlags], input);
  }

  /** Starts a long-running client command. */
  start(...args: string[]): RunningProcess {
    return this.harness.start(...args, "--bootstrap", this.bootstrap, ...this.clientFlags);
  }

  /** Runs a client command, asserts that it succeeds, and returns its output. */
  runOk(args: readonly string[], input = ""): Promise<string> {
    return this.harness.runOk([...args, "--bootstrap", this.bootstrap, ...this.clientFlags], input);
  }

  /** Runs a client command with `--json` and parses the single object that it prints. */
  async json(...args: string[]) {
    return JSON.parse(await this.runOk([...args, "--json"]));
  }

  /** Waits until every running server listens, and every broker is registered and alive. */
  async ready(): Promise<void> {
    // Check the logs too, because the status shows a quickly restarted server as alive throughout.
    const isUp = ({ process }: Server) =>
      process.exited || process.lines("stderr").some((line) => line.includes("listening on "));
    await eventually("all servers to listen", () => this.servers.every(isUp), START_MS);
    const ids = this.brokers.map(({ id }) => id);
    await eventually("all brokers to be alive", async () => {
      const { brokers } = await this.status();
      const alive = brokers.filter((broker) => broker.alive).map(({ id }) => id);
      return ids.every((id) => alive.includes(id));
    }, START_MS);
  }

  /** Returns the cluster status from the leading manager, as of a time after this call. */
  async status(): Promise<ClusterStatus> {
    if (this.watch?.bootstrap !== this.bootstrap || this.watch.process.exited) {
      // One process that polls ten times per second is cheaper than a new process for each query.
      const process = this.start("cluster", "status", "--watch", "--every", "100ms", "--json");
      this.watch = { bootstrap: this.bootstrap, process };
    }
    const { process } = this.watch;
    const from = process.lines("stdout").length;
    process.signal("SIGCONT");
    this.statusWaiters += 1;
    try {
      // Skip the first line, which may come from a poll that began before this call.
      const { lineIndex } = await process.line("stdout", /^\{/, { from });
      const { text } = await process.line("stdout", /"stale":false/, { from: lineIndex + 1 });
      return JSON.parse(text);
    } finally {
      this.statusWaiters -= 1;
      // Suspend the idle watcher, which would otherwise poll all servers until the test ends.
      if (this.statusWaiters === 0 && CAN_SUSPEND) process.signal("SIGSTOP");
    }
  }

  async createTopic(name: string, partitions = 1): Promise<void> {
    await this.runOk(["topic", "create", name, "--partitions", String(partitions)]);
  }

  /** Waits until `predicate` returns a result for the cluster status, and returns that result. */
  until<T>(what: string, predicate: (status: ClusterStatus) => T | false | undefined): Promise<T> {
    return eventually(what, async () => predicate(await this.status()));
  }

  /**
   * Waits until all partitions, including the coordinator partitions, are led by their first
   * replicas.
   */
  async leadersSettled(): Promise<void> {
    await this.until("every partition to be led by its first replica", ({ partitions, homes }) => {
      return [...partitions, ...homes].every(({ leader, replicas }) => leader === replicas[0]);
    });
  }

  /**
   * Waits for the coordinator partitions. Unless a group needs them earlier, they are created ten
   * seconds after the start.
   */
  async waitForCoordinatorPartitions(): Promise<void> {
    await this.until("the homes of groups", ({ homes }) => {
      return homes.length > 0 && homes.every(({ state }) => state === "ok");
    });
  }

  /** Waits until every partition is on its assigned brokers and all of those are alive. */
  async allOk(): Promise<void> {
    await this.until("every partition to be ok", ({ partitions }) => {
      return partitions.every(({ state }) => state === "ok");
    });
  }

  /** Waits until a broker has this many topic replicas on its disk. */
  async waitForReplicaCount(broker: Server, replicas: number): Promise<void> {
    const directory = join(this.data, broker.id, "groups");
    const isOfTopic = ({ name }: Deno.DirEntry) => {
      try {
        const notes = Deno.readFileSync(join(directory, name, "hosting"));
        return !new TextDecoder("latin1").decode(notes).includes("trilog.internal.groups");
      } catch (thrown) {
        // The replica is being created or removed.
        if (thrown instanceof Deno.errors.NotFound) return true;
        throw thrown;
      }
    };
    await eventually(`${replicas} replicas on ${broker.id}`, () => {
      return [...Deno.readDirSync(directory)].filter(isOfTopic).length === replicas;
    });
  }

  /** Returns the broker that leads a partition, according to the managers. */
  async leader(topic: string, partition = 0): Promise<Server> {
    return await this.until(`a leader of ${topic}/${partition}`, ({ partitions }) => {
      const found = partitions.find((one) => one.topic === topic && one.partition === partition);
      return this.brokers.find(({ id }) => id === found?.leader);
    });
  }

  /** Returns the leading manager. */
  async leadingManager(): Promise<Server> {
    return await this.until("a leading manager", ({ managers }) => {
      const leader = managers.find(({ role }) => role === "leader");
      return this.managers.find(({ id }) => id === leader?.id);
    });
  }
}

/** Declares tests that each get a new cluster with the topic `t`. */
export const withTopic = startingWith((harness) => QueueCluster.withTopic(harness));

/** Like {@link withTopic}, for tests that stop no manager. Each server costs about a second. */
export const withOneManager = startingWith((harness) =>
  QueueCluster.withTopic(harness, 1, { managers: 1 })
);

/** The part of the output of `cluster status --json` that the tests use. */
export interface ClusterStatus {
  readonly managers: readonly { readonly id: string; readonly role: string }[];
  readonly brokers: readonly {
    readonly id: string;
    readonly address: string;
    readonly alive: boolean;
    readonly led: number;
    readonly hosted: number;
    readonly held: number;
    readonly lastHeartbeatMs: number | null;
  }[];
  readonly partitions: readonly {
    readonly topic: string;
    readonly partition: number;
    readonly state: string;
    readonly leader: string | null;
    readonly replicas: readonly string[];
    readonly voters: readonly string[];
    readonly startOffset: number;
    readonly endOffset: number;
  }[];
  readonly homes: ClusterStatus["partitions"];
  /** The number of replicas that brokers still have to delete. */
  readonly tombstones: number;
}

/** Returns `count` numbered lines, starting at `first`. */
export function numberedLines(first: number, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `line ${first + at}`);
}

/** Joins lines into text, as commands read and print it. */
export function asText(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join("");
}
