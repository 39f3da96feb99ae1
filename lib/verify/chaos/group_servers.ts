/**
 * This module runs the servers of the bank or the key-value store as one Raft group, and creates
 * one terminal for each server. A terminal is a client that executes command lines. The servers are
 * also called nodes.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { sleep } from "../../base/time/clock.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { AtmClient, bankRepl } from "../../apps/bank/client.ts";
import { KvClient, KvRemoteBackend, kvRepl } from "../../apps/kv/client.ts";
import { type Backend, RemoteBackend } from "../../consensus/node/backends.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import type { NodeStatus } from "../../consensus/node/protocol.ts";
import type { Repl } from "../../terminal/repl.ts";
import { roundedDuration } from "../../base/text/units.ts";
import { newCaller } from "../../cli/credentials/caller.ts";
import { Clients, type Request, Terminal } from "./clients.ts";
import { SEGMENT_BYTES } from "./fleet.ts";
import { type RunContext, type RunSummary, Workers, type Workload } from "./workload.ts";

/**
 * The timeout of a status request. A node that does not respond in time is ignored in the search
 * for the leader.
 */
const STATUS_TIMEOUT_MS = 500;
/** The number of entries by which a healthy node may lag while clients are running. */
const MAX_LAG = 100;
const MAX_RESPONSE_AGE_MS = 1_000;
const STARTUP_TIMEOUT_MS = 30_000;
const RECOVERY_TIMEOUT_MS = 60_000;

type App = "atm" | "kv";

/**
 * For each application, the description that appears if the wait for it times out, and the command
 * that probes it.
 */
const STARTUP_PROBES = {
  atm: ["the bank to respond", "accounts"],
  kv: ["the store to respond", "list"],
} as const;

export class GroupServers {
  /** One terminal per node, in the order of the nodes. */
  readonly terminals: readonly Terminal[];
  readonly clients: Clients;
  private readonly workers = new Workers();
  private readonly caller = newCaller({}, "chaos");
  /**
   * One connection (`Backend`) per node, for status requests. The clients' connections cannot be
   * used for these requests, because they switch from their own node to the leader after a while.
   */
  private readonly nodes: readonly Backend[];

  private constructor(private readonly context: RunContext, private readonly app: App) {
    const addresses = context.fleet.servers.map(({ address }) => address);
    this.nodes = addresses.map((address) => new RemoteBackend(this.caller, [address], systemClock));
    this.terminals = addresses.map((address) => new Terminal(replOf(app, this.caller, address)));
    this.clients = new Clients(context.history, context.random, this.terminals);
  }

  /** Starts the servers and resolves when the first node responds. */
  static async start(context: RunContext, app: App): Promise<GroupServers> {
    const serve = app === "atm" ? ["--serve"] : [];
    await context.fleet.launchPeers(app, context.nodes, [
      "--segment-bytes",
      SEGMENT_BYTES,
      ...serve,
    ]);
    await context.fleet.listening();
    const servers = new GroupServers(context, app);
    const [description, line] = STARTUP_PROBES[app];
    await context.fleet.waitUntil(description, STARTUP_TIMEOUT_MS, async () => {
      const { ok, message } = await servers.terminals[0].execute(line);
      return ok ? null : message;
    });
    return servers;
  }

  /**
   * Starts a client that repeatedly sends the request that `next` returns. The client's initial
   * name in the recorded history of operations is `process`.
   */
  addClient(process: string, terminal: Terminal, next: () => Request): void {
    this.workers.start(async () => {
      process = await this.clients.execute(process, terminal, next());
      await sleep(systemClock, this.context.random.between(0, 30));
    });
  }

  /**
   * Returns the workload of these clients. At the end, a client named after `reader` sends the
   * requests of `readAll` at each terminal to read the entire state.
   */
  workload(
    reader: string,
    readAll: () => readonly Request[],
    summarize: () => RunSummary,
  ): Workload {
    const { workers } = this;
    return {
      leaders: () => this.leaders(),
      waitUntilHealthy: () => this.waitUntilHealthy(),
      check: () => workers.check(),
      close: () => this.caller.close(),
      finish: async () => {
        await this.waitUntilHealthy();
        await workers.stop();
        await this.waitUntilCaughtUp();
        for (const [at, terminal] of this.terminals.entries()) {
          for (const request of readAll()) {
            await this.clients.executeUntilAnswered(`${reader}${at + 1}`, terminal, request);
          }
        }
        const { claim, work, lines } = summarize();
        const slowestMs = Math.max(...this.terminals.map(({ slowestMs }) => slowestMs));
        const slowest = `the slowest response took ${roundedDuration(slowestMs)}`;
        return { claim, work, lines: [...lines, slowest] };
      },
    };
  }

  private async leaders(): Promise<ReadonlyMap<string, string>> {
    const leader = leaderOf(await this.statuses());
    return new Map(leader === undefined ? [] : [[this.app, leader.name]]);
  }

  /**
   * Waits until the leader reports every node as a voter that has responded recently and lags only
   * slightly. Clients must be running, because the nodes of a quiescent group exchange no messages.
   */
  private async waitUntilHealthy(): Promise<void> {
    await this.context.fleet.waitUntil(
      "all servers to be voters",
      RECOVERY_TIMEOUT_MS,
      async () => {
        const leader = leaderOf(await this.statuses());
        if (leader === undefined) return "there is no leader";
        if (leader.members.length < this.terminals.length) return "a member is missing";
        const unhealthy = leader.members.filter((member) => !isHealthy(member, leader.name));
        return unhealthy.length === 0 ? null : JSON.stringify(unhealthy);
      },
    );
  }

  /** Waits until every node has applied the same entries and follows the same leader. */
  private async waitUntilCaughtUp(): Promise<void> {
    await this.context.fleet.waitUntil(
      "all servers to apply the same entries",
      RECOVERY_TIMEOUT_MS,
      async () => {
        const all = await this.statuses();
        const states = new Set(all.map((status) => `${status?.leader} ${status?.applied}`));
        return states.size === 1 && all[0]?.leader ? null : [...states].join(", ");
      },
    );
  }

  /** Returns the status of each node, or null for a node that does not respond. */
  private statuses(): Promise<(NodeStatus | null)[]> {
    return Promise.all(
      this.nodes.map((one) =>
        one.status(STATUS_TIMEOUT_MS).catch(ignoreBecause("faults make requests fail", null))
      ),
    );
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

/** Returns the leader. If several nodes claim to lead, it returns the one with the highest term. */
function leaderOf(statuses: readonly (NodeStatus | null)[]): NodeStatus | undefined {
  return statuses.filter((status) => status !== null).filter(({ role }) => role === "leader")
    .sort((left, right) => right.term - left.term)[0];
}

/**
 * Returns whether a member is a voter that is caught up. `heardMs` is the time since the member
 * last responded to the leader. A leader reports neither that time nor a lag for itself.
 */
function isHealthy(
  { name, role, lag, heardMs }: NodeStatus["members"][number],
  leader: string,
): boolean {
  if (role !== "voter") return false;
  return name === leader ||
    (lag !== null && lag < MAX_LAG && heardMs !== null && heardMs < MAX_RESPONSE_AGE_MS);
}
