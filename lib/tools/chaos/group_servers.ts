/** The servers of a bank or a key-value store: one Raft group, a terminal at each of its nodes. */

import { sleep } from "../../base/clock.ts";
import { systemClock } from "../../base/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { AtmClient, bankRepl } from "../../apps/bank/client.ts";
import { KvClient, KvRemoteBackend, kvRepl } from "../../apps/kv/client.ts";
import { type Backend, RemoteBackend } from "../../consensus/node/backends.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import type { NodeStatus } from "../../consensus/node/protocol.ts";
import type { Repl } from "../cli/repl.ts";
import { roundedDuration } from "../cli/units.ts";
import { newCaller } from "../credentials/caller.ts";
import { Clients, type Request, Terminal } from "./asking.ts";
import { SEGMENT_BYTES } from "./fleet.ts";
import { type Proof, type Scene, Workers, type Workload } from "./workload.ts";

/** A node that does not answer in this time is not asked for the leader. */
const STATUS_MS = 500;
/** Entries that a node may lack while clients go on. */
const LAG = 100;
const HEARD_MS = 1_000;
const OPENING_MS = 30_000;
const PATIENCE_MS = 60_000;

type App = "atm" | "kv";

/** What each is called while it is waited for, and what it is asked meanwhile. */
const OPENINGS = {
  atm: ["a bank that answers", "accounts"],
  kv: ["a store that answers", "list"],
} as const;

export class GroupServers {
  /** One at each node, in the order of the nodes. */
  readonly terminals: readonly Terminal[];
  readonly clients: Clients;
  private readonly workers = new Workers();
  private readonly caller = newCaller({}, "chaos");
  /** For the states of the nodes. A client's own backend leads to the leader after a while. */
  private readonly nodes: readonly Backend[];

  private constructor(private readonly scene: Scene, private readonly app: App) {
    const addresses = scene.fleet.servers.map(({ address }) => address);
    this.nodes = addresses.map((address) => new RemoteBackend(this.caller, [address], systemClock));
    this.terminals = addresses.map((address) => new Terminal(replOf(app, this.caller, address)));
    this.clients = new Clients(scene.history, scene.random, this.terminals);
  }

  /** Resolves when the first node answers. */
  static async start(scene: Scene, app: App): Promise<GroupServers> {
    const serve = app === "atm" ? ["--serve"] : [];
    await scene.fleet.launchPeers(app, scene.nodes, ["--segment-bytes", SEGMENT_BYTES, ...serve]);
    await scene.fleet.listening();
    const servers = new GroupServers(scene, app);
    const [what, line] = OPENINGS[app];
    await scene.fleet.until(what, OPENING_MS, async () => {
      const { ok, message } = await servers.terminals[0].ask(line);
      return ok ? null : message;
    });
    return servers;
  }

  /** A client asks what `next` gives, again and again, under the name `process` at first. */
  addClient(process: string, terminal: Terminal, next: () => Request): void {
    this.workers.start(async () => {
      process = await this.clients.ask(process, terminal, next());
      await sleep(systemClock, this.scene.random.between(0, 30));
    });
  }

  /** The workload of its clients. At the end a `reader` asks for the `whole` state at each terminal. */
  workload(reader: string, whole: () => readonly Request[], proof: () => Proof): Workload {
    const { workers } = this;
    return {
      leaders: () => this.leaders(),
      whole: () => this.whole(),
      check: () => workers.check(),
      close: () => this.caller.close(),
      finish: async () => {
        await this.whole();
        await workers.stop();
        await this.level();
        for (const [at, terminal] of this.terminals.entries()) {
          for (const request of whole()) {
            await this.clients.demand(`${reader}${at + 1}`, terminal, request);
          }
        }
        const { claim, work, lines } = proof();
        const slowestMs = Math.max(...this.terminals.map(({ slowestMs }) => slowestMs));
        const slowest = `the slowest answer took ${roundedDuration(slowestMs)}`;
        return { claim, work, lines: [...lines, slowest] };
      },
    };
  }

  private async leaders(): Promise<ReadonlyMap<string, string>> {
    const leader = leaderOf(await this.statuses());
    return new Map(leader === undefined ? [] : [[this.app, leader.name]]);
  }

  /**
   * Waits until the leader hears every node as a voter that lacks no more than a little. Clients
   * must be at work: in a quiescent group no node is heard.
   */
  private async whole(): Promise<void> {
    await this.scene.fleet.until("all servers to be voters", PATIENCE_MS, async () => {
      const leader = leaderOf(await this.statuses());
      if (leader === undefined) return "there is no leader";
      if (leader.members.length < this.terminals.length) return "a member is missing";
      const missing = leader.members.filter((member) => !isWhole(member, leader.name));
      return missing.length === 0 ? null : JSON.stringify(missing);
    });
  }

  /** Waits until every node has applied the same entries and follows the same leader. */
  private async level(): Promise<void> {
    await this.scene.fleet.until("all servers to have applied the same", PATIENCE_MS, async () => {
      const all = await this.statuses();
      const states = new Set(all.map((status) => `${status?.leader} ${status?.applied}`));
      return states.size === 1 && all[0]?.leader ? null : [...states].join(", ");
    });
  }

  /** Null for a node that does not answer. */
  private statuses(): Promise<(NodeStatus | null)[]> {
    return Promise.all(this.nodes.map((one) => one.status(STATUS_MS).catch(() => null)));
  }
}

function replOf(app: App, caller: Caller, address: string): Repl {
  const common = { clock: systemClock, unique: randomIdentity };
  if (app === "atm") {
    const backend = new RemoteBackend(caller, [address], systemClock);
    return bankRepl(new AtmClient({ ...common, backend }));
  }
  const backend = new KvRemoteBackend(caller, [address], systemClock);
  const client = new KvClient({ ...common, backend });
  const { signal } = new AbortController();
  return kvRepl({ client, base64: false, show: () => {}, signal });
}

/** If several nodes call themselves the leader, the one of the newest term. */
function leaderOf(statuses: readonly (NodeStatus | null)[]): NodeStatus | undefined {
  return statuses.filter((status) => status !== null).filter(({ role }) => role === "leader")
    .sort((left, right) => right.term - left.term)[0];
}

/** For itself a leader reports neither lag nor the time of an answer. */
function isWhole(
  { name, role, lag, heardMs }: NodeStatus["members"][number],
  leader: string,
): boolean {
  if (role !== "voter") return false;
  return name === leader || (lag !== null && lag < LAG && heardMs !== null && heardMs < HEARD_MS);
}
