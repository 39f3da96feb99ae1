/**
 * Processor time that one operation costs the client and each server, from Linux's /proc. Unlike
 * rates, these figures hardly change while other programs keep the machine busy; and their sum says
 * what rate a number of cores allows.
 */

import { nowMs, sleep } from "../e2e/harness.ts";
import type { Server } from "../e2e/queue_cluster.ts";

/** Processor time is counted in ticks, of which a second has 100: a constant of the interface. */
const TICK_MICROS = 10_000;

const IDLE_MS = 3_000;

/** Microseconds of processor time. */
export interface Cost {
  readonly client: number;
  /** The server that worked most: the leader, where one partition is written. */
  readonly leader: number;
  /** Each other server, on average. */
  readonly follower: number;
}

/** Times in /proc/PID/stat: of the process itself, and of its children that have ended. */
function processorMicros(pid: number | "self") {
  const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
  // The name before the last parenthesis may hold spaces; utime is the 14th field.
  const ticks = stat.slice(stat.lastIndexOf(")") + 2).split(" ").slice(11, 15).map(Number);
  return { own: (ticks[0] + ticks[1]) * TICK_MICROS, ended: (ticks[2] + ticks[3]) * TICK_MICROS };
}

/** Processor time of these processes so far; unlike durations it holds on a busy machine. */
export function spentMicros(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + processorMicros(pid).own, 0);
}

/** Percent of a core that these processes take together, over the time of a look. */
export async function percentOfCore(pids: readonly number[], lookMs: number): Promise<number> {
  const [before, startMs] = [spentMicros(pids), nowMs()];
  await sleep(lookMs);
  return (spentMicros(pids) - before) / (nowMs() - startMs) / 10;
}

/** MiB of memory that processes have in use together (resident). */
export function memoryMiB(...pids: readonly number[]): number {
  const kibibytesOf = (pid: number) =>
    Number(/^VmRSS:\s+(\d+) kB$/m.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]);
  return pids.reduce((sum, pid) => sum + Math.round(kibibytesOf(pid) / 1024), 0);
}

export function pidsOf(servers: readonly Server[]): number[] {
  return servers.map(({ process }) => process.pid);
}

/** Servers of one kind, by their process ids, and what they cost while nothing happens. */
export class CostMeter {
  /** Microseconds of processor time that one server takes in a millisecond without work. */
  private idleShare = 0;

  constructor(private readonly servers: readonly number[]) {}

  /** Measures the idle servers for some seconds: what time itself costs is not the operations'. */
  async calibrate(): Promise<void> {
    const startMs = nowMs();
    const { cost } = await this.spentBy(() => sleep(IDLE_MS));
    this.idleShare = (cost.leader + cost.follower) / 2 / (nowMs() - startMs);
  }

  /**
   * Runs a load of `count` operations, and before that one of a single operation. What that one
   * costs (the start of the client, a topic that is made and deleted) is not the operations', either.
   * `warmUp`: how many more operations a load of so many has.
   */
  async costOfEach<T>(
    count: number,
    warmUp: (count: number) => number,
    run: (count: number) => Promise<T>,
  ): Promise<{ readonly result: T; readonly cost: Cost }> {
    const base = await this.spentBy(() => run(1));
    const { result, cost } = await this.spentBy(() => run(count));
    const each = (part: keyof Cost) =>
      Math.max(0, cost[part] - base.cost[part]) / (count + warmUp(count));
    return {
      result,
      cost: { client: each("client"), leader: each("leader"), follower: each("follower") },
    };
  }

  /** What a command costs in all, which ends within `run`. */
  private async spentBy<T>(run: () => Promise<T>): Promise<{ result: T; cost: Cost }> {
    const read = () => this.servers.map((pid) => processorMicros(pid).own);
    const startMs = nowMs();
    const before = { client: processorMicros("self").ended, servers: read() };
    const result = await run();
    const after = read();
    const idle = this.idleShare * (nowMs() - startMs);
    const [leader, ...others] = after.map((micros, at) => micros - before.servers[at] - idle)
      .sort((left, right) => right - left);
    const follower = others.reduce((sum, micros) => sum + micros, 0) / others.length;
    const client = processorMicros("self").ended - before.client;
    return { result, cost: { client, leader, follower } };
  }
}

/** The figures of a load, and `serverMicros`: processor time of all servers for each of its `operations`. */
export async function withServerMicros(
  servers: readonly number[],
  load: () => Promise<Readonly<Record<string, number>>>,
): Promise<Record<string, number>> {
  const before = spentMicros(servers);
  const figures = await load();
  return { ...figures, serverMicros: (spentMicros(servers) - before) / figures.operations };
}
