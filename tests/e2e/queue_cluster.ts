/** Managers and brokers as real processes, killed and started again one by one. */

import { join } from "@std/path";
import {
  eventually,
  type Finished,
  freeAddress,
  type Harness,
  type Running,
  startingWith,
} from "./harness.ts";

/** Six processes start at once, and the machine may be busy. */
const START_MS = 120_000;

export interface Server {
  readonly role: "manager" | "broker";
  readonly id: string;
  readonly address: string;
  /** Address of a manager's HTTP API. */
  readonly http: string | null;
  readonly args: readonly string[];
  process: Running;
}

export interface ClusterShape {
  readonly managers?: number;
  readonly brokers?: number;
  /** Words for every manager, every broker. */
  readonly managerFlags?: readonly string[];
  readonly brokerFlags?: readonly string[];
  /** Words for every client command. */
  readonly clientFlags?: readonly string[];
  /** Whether managers serve HTTP. */
  readonly http?: boolean;
}

export class QueueCluster {
  readonly managers: Server[] = [];
  readonly brokers: Server[] = [];
  readonly data: string;
  /** Managers that clients and new brokers are started with. */
  bootstrap: string;
  private readonly clientFlags: readonly string[];
  private watch: { readonly bootstrap: string; readonly process: Running } | null = null;
  /** Callers that wait for a line of `watch`. */
  private looks = 0;

  constructor(private readonly harness: Harness, shape: ClusterShape = {}) {
    this.data = harness.temporaryDirectory();
    this.clientFlags = shape.clientFlags ?? [];
    const { managers = 3, brokers = 3, managerFlags = [], brokerFlags = [] } = shape;
    const members = Array.from({ length: managers }, (_, at) => `m${at + 1}`)
      .map((id) => ({ id, address: freeAddress() }));
    this.bootstrap = members.map(({ address }) => address).join(",");
    const peers = members.map(({ id, address }) => `${id}=${address}`).join(",");
    for (const { id, address } of members) {
      const http = shape.http ? freeAddress() : null;
      const flags = ["--peers", peers, ...(http === null ? [] : ["--http", http]), ...managerFlags];
      this.managers.push({ ...this.launch("manager", id, address, flags), http });
    }
    for (let at = 1; at <= brokers; at += 1) this.addBroker(`b${at}`, brokerFlags);
  }

  /** One that is `ready`. */
  static async started(harness: Harness, shape: ClusterShape = {}): Promise<QueueCluster> {
    const cluster = new QueueCluster(harness, shape);
    await cluster.ready();
    return cluster;
  }

  /** The same with a topic `t`. */
  static async withTopic(
    harness: Harness,
    partitions = 1,
    shape: ClusterShape = {},
  ): Promise<QueueCluster> {
    const cluster = await QueueCluster.started(harness, shape);
    await cluster.createTopic("t", partitions);
    return cluster;
  }

  get servers(): readonly Server[] {
    return [...this.managers, ...this.brokers];
  }

  /** As Kafka's clients take them. */
  get brokerAddresses(): string {
    return this.brokers.map(({ address }) => address).join(",");
  }

  addBroker(id: string, flags: readonly string[] = []): Server {
    const address = freeAddress();
    const broker = this.launch("broker", id, address, ["--managers", this.bootstrap, ...flags]);
    this.brokers.push(broker);
    return broker;
  }

  /** Starts a manager whose `--peers` names the others but for `unknown`. */
  addManager(id: string, unknown?: Server): Server {
    const address = freeAddress();
    const members = [...this.managers.filter((manager) => manager !== unknown), { id, address }];
    const peers = members.map((member) => `${member.id}=${member.address}`).join(",");
    const manager = this.launch("manager", id, address, ["--peers", peers]);
    this.managers.push(manager);
    return manager;
  }

  /** Clients are started with these managers only, from now on. */
  turnTo(managers: readonly Server[]): void {
    this.bootstrap = managers.map(({ address }) => address).join(",");
  }

  private launch(role: Server["role"], id: string, address: string, more: string[]): Server {
    const data = join(this.data, id);
    const args = [role, "--id", id, "--listen", address, "--data", data, ...more];
    return { role, id, address, http: null, args, process: this.harness.start(...args) };
  }

  async kill(...servers: readonly Server[]): Promise<void> {
    await Promise.all(servers.map(({ process }) => process.kill()));
  }

  restart(...servers: readonly Server[]): void {
    for (const server of servers) server.process = this.harness.start(...server.args);
  }

  /** The same, and waits until it listens. */
  async restarted(server: Server): Promise<void> {
    this.restart(server);
    await server.process.line("stderr", /^listening on/);
  }

  /** kill -9 of all servers at once; waits until they are ready again. */
  async crashAll(): Promise<void> {
    await this.kill(...this.servers);
    this.restart(...this.servers);
    await this.ready();
  }

  /** Runs a client command. */
  run(args: readonly string[], input = ""): Promise<Finished> {
    return this.harness.run([...args, "--bootstrap", this.bootstrap, ...this.clientFlags], input);
  }

  /** Starts a client command that goes on. */
  start(...args: string[]): Running {
    return this.harness.start(...args, "--bootstrap", this.bootstrap, ...this.clientFlags);
  }

  /** Runs a client command that must succeed; gives what it printed. */
  done(args: readonly string[], input = ""): Promise<string> {
    return this.harness.done([...args, "--bootstrap", this.bootstrap, ...this.clientFlags], input);
  }

  /** The same with `--json`, for a command that prints one object. */
  async json(...args: string[]) {
    return JSON.parse(await this.done([...args, "--json"]));
  }

  /** Waits until every server that runs listens, and every broker is registered and alive. */
  async ready(): Promise<void> {
    // One that was started again counts as alive all along.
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

  /** What the leading manager says of a moment after this call. */
  async status(): Promise<ClusterStatus> {
    if (this.watch?.bootstrap !== this.bootstrap || this.watch.process.exited) {
      // One process that looks ten times a second costs less than one for each look.
      const process = this.start("cluster", "status", "--watch", "--every", "100ms", "--json");
      this.watch = { bootstrap: this.bootstrap, process };
    }
    const { process } = this.watch;
    const from = process.lines("stdout").length;
    process.signal("SIGCONT");
    this.looks += 1;
    try {
      // The first line that comes may be of a look that began earlier.
      const { place } = await process.line("stdout", /^\{/, { from });
      const { text } = await process.line("stdout", /"stale":false/, { from: place + 1 });
      return JSON.parse(text);
    } finally {
      this.looks -= 1;
      // Unwatched, it would go on asking all servers for as long as the test runs.
      if (this.looks === 0) process.signal("SIGSTOP");
    }
  }

  async createTopic(name: string, partitions = 1): Promise<void> {
    await this.done(["topic", "create", name, "--partitions", String(partitions)]);
  }

  /** Waits until `holds` gives something for the status, and gives that. */
  until<T>(what: string, holds: (status: ClusterStatus) => T | false | undefined): Promise<T> {
    return eventually(what, async () => holds(await this.status()));
  }

  /** Waits until the partitions, those in `homes` too, are led by their first replicas. */
  async leadersSettled(): Promise<void> {
    await this.until("every partition to be led by its first replica", ({ partitions, homes }) => {
      return [...partitions, ...homes].every(({ leader, replicas }) => leader === replicas[0]);
    });
  }

  /** Waits for the homes of groups, which come ten seconds after the start where no group asks. */
  async homesMade(): Promise<void> {
    await this.until("the homes of groups", ({ homes }) => {
      return homes.length > 0 && homes.every(({ state }) => state === "ok");
    });
  }

  /** Waits until every partition is on the wanted brokers, all of them alive. */
  async allOk(): Promise<void> {
    await this.until("every partition to be ok", ({ partitions }) => {
      return partitions.every(({ state }) => state === "ok");
    });
  }

  /** Waits until a broker has that many replicas of topics on its disk. */
  async hosts(broker: Server, replicas: number): Promise<void> {
    const directory = join(this.data, broker.id, "groups");
    const isOfTopic = ({ name }: Deno.DirEntry) => {
      try {
        const notes = Deno.readFileSync(join(directory, name, "hosting"));
        return !new TextDecoder("latin1").decode(notes).includes("trilog.internal.groups");
      } catch (thrown) {
        // It is being made or removed.
        if (thrown instanceof Deno.errors.NotFound) return true;
        throw thrown;
      }
    };
    await eventually(`${replicas} replicas on ${broker.id}`, () => {
      return [...Deno.readDirSync(directory)].filter(isOfTopic).length === replicas;
    });
  }

  /** The broker that leads a partition, as the managers know. */
  async leader(topic: string, partition = 0): Promise<Server> {
    return await this.until(`a leader of ${topic}/${partition}`, ({ partitions }) => {
      const found = partitions.find((one) => one.topic === topic && one.partition === partition);
      return this.brokers.find(({ id }) => id === found?.leader);
    });
  }

  /** The manager that leads. */
  async leadingManager(): Promise<Server> {
    return await this.until("a leading manager", ({ managers }) => {
      const leader = managers.find(({ role }) => role === "leader");
      return this.managers.find(({ id }) => id === leader?.id);
    });
  }
}

/** Tests on a cluster of their own that has a topic `t`. */
export const withTopic = startingWith((harness) => QueueCluster.withTopic(harness));

/** The part of `cluster status --json` that tests look at. */
export interface ClusterStatus {
  readonly managers: readonly { readonly id: string; readonly role: string }[];
  readonly brokers: readonly {
    readonly id: string;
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
  /** Replicas that brokers have yet to delete. */
  readonly tombstones: number;
}

/** `count` numbered lines from `first` on. */
export function numberedLines(first: number, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `line ${first + at}`);
}

/** As a command reads and prints them. */
export function asText(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join("");
}
