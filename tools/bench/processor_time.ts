/**
 * This module measures the CPU time that one operation costs the client and each server, using
 * Linux's /proc. Unlike throughput, CPU time hardly changes when other programs keep the machine
 * busy. The sum of the costs determines the throughput that a given number of cores allows.
 */

import { eventually, nowMs, sleep } from "../harness/harness.ts";
import type { Server } from "../harness/queue_cluster.ts";

/** Linux reports CPU time in ticks. The interface fixes the rate at 100 ticks per second. */
const TICK_MICROS = 10_000;

const IDLE_MS = 3_000;
/** A server counts as idle if it uses less than this percentage of a core. */
const MAX_IDLE_PERCENT = 5;
const CLEANUP_TIMEOUT_MS = 120_000;

/** CPU times in microseconds. */
export interface Cost {
  readonly client: number;
  /** The time of the busiest server, which is the leader if only one partition is written. */
  readonly leader: number;
  /** The average time of the other servers. */
  readonly follower: number;
}

/** Returns the CPU times of a process and of its terminated children, from /proc/PID/stat. */
function processorMicros(pid: number | "self") {
  const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
  // The process name, which ends at the last parenthesis, may contain spaces. utime is field 14.
  const ticks = stat.slice(stat.lastIndexOf(")") + 2).split(" ").slice(11, 15).map(Number);
  const [user, system, endedUser, endedSystem] = ticks.map((count) => count * TICK_MICROS);
  return { own: user + system, system, ended: endedUser + endedSystem };
}

/**
 * Returns the total CPU time of these processes. Unlike wall time, it is reliable on a busy
 * machine.
 */
export function spentMicros(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + processorMicros(pid).own, 0);
}

/** Returns the total CPU time of this process's children that have ended. */
export function endedChildrenMicros(): number {
  return processorMicros("self").ended;
}

/**
 * Returns a function that gives the milliseconds of CPU time that a process has used since this call.
 * It is exact enough for light loads, unlike the ticks, but misses threads that have ended.
 */
export function startThreadMeter(pid: number): () => number {
  const read = () => {
    const nanos = new Map<string, number>();
    for (const { name } of Deno.readDirSync(`/proc/${pid}/task`)) {
      try {
        nanos.set(name, parseInt(Deno.readTextFileSync(`/proc/${pid}/task/${name}/schedstat`)));
      } catch {
        // The thread has just ended.
      }
    }
    return nanos;
  };
  const before = read();
  return () =>
    [...read()].reduce((sum, [id, nanos]) => sum + nanos - (before.get(id) ?? 0), 0) / 1e6;
}

/** Returns the part of {@link spentMicros} that the kernel has spent for these processes. */
export function systemMicros(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + processorMicros(pid).system, 0);
}

/** Returns the percentage of a core that these processes use together during a sampling period. */
export async function percentOfCore(pids: readonly number[], sampleMs: number): Promise<number> {
  const [before, startMs] = [spentMicros(pids), nowMs()];
  await sleep(sampleMs);
  return (spentMicros(pids) - before) / (nowMs() - startMs) / 10;
}

/** Returns the bytes that these processes have read with `read` and `pread`, cached or not. */
export function bytesRead(pids: readonly number[]): number {
  const bytesOf = (pid: number) =>
    Number(/^rchar: (\d+)$/m.exec(Deno.readTextFileSync(`/proc/${pid}/io`))![1]);
  return pids.reduce((sum, pid) => sum + bytesOf(pid), 0);
}

/** Returns the total resident memory of these processes in MiB. */
export function memoryMiB(...pids: readonly number[]): number {
  const kibibytesOf = (pid: number) =>
    Number(/^VmRSS:\s+(\d+) kB$/m.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]);
  return pids.reduce((sum, pid) => sum + Math.round(kibibytesOf(pid) / 1024), 0);
}

export function pidsOf(servers: readonly Server[]): number[] {
  return servers.map(({ process }) => process.pid);
}

/** Measures the CPU cost of operations on servers of one kind, excluding their idle CPU usage. */
export class CostMeter {
  /** The microseconds of CPU time that one idle server uses per millisecond. */
  private idleShare = 0;

  constructor(private readonly servers: readonly number[]) {}

  /**
   * Measures the idle servers for a few seconds, so that their idle usage can be subtracted later.
   */
  async calibrate(): Promise<void> {
    const startMs = nowMs();
    const { cost } = await this.spentBy(() => sleep(IDLE_MS));
    this.idleShare = (cost.leader + cost.follower) / 2 / (nowMs() - startMs);
  }

  /**
   * Runs a load of a single operation and then a load of `count` operations. The first run measures
   * the fixed cost (starting the client, creating and deleting a topic), which is subtracted.
   * `warmUp` returns the number of warm-up operations that a load of a given size adds.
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

  /** Waits until the servers are idle. They still delete a load's topic after the load has ended. */
  async untilIdle(): Promise<void> {
    const isIdle = async () =>
      await percentOfCore(this.servers, 1_000) < MAX_IDLE_PERCENT * this.servers.length;
    await eventually("idle servers", isIdle, CLEANUP_TIMEOUT_MS);
  }

  /** Returns the total cost of a command that starts and exits within `run`. */
  private async spentBy<T>(run: () => Promise<T>): Promise<{ result: T; cost: Cost }> {
    const read = () => this.servers.map((pid) => processorMicros(pid).own);
    const startMs = nowMs();
    const before = { client: processorMicros("self").ended, servers: read() };
    const result = await run();
    await this.untilIdle();
    const after = read();
    const idle = this.idleShare * (nowMs() - startMs);
    const [leader, ...others] = after.map((micros, at) => micros - before.servers[at] - idle)
      .sort((left, right) => right - left);
    const follower = others.reduce((sum, micros) => sum + micros, 0) / others.length;
    const client = processorMicros("self").ended - before.client;
    return { result, cost: { client, leader, follower } };
  }
}

/** Returns the results of a load plus `serverMicros`, the CPU time of all servers per operation. */
export async function withServerMicros(
  servers: readonly number[],
  load: () => Promise<Readonly<Record<string, number>>>,
): Promise<Record<string, number>> {
  const before = spentMicros(servers);
  const figures = await load();
  return { ...figures, serverMicros: (spentMicros(servers) - before) / figures.operations };
}
