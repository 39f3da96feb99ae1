/**
 * PURE. This module derives the memory budget of a server process, and divides it into named shares.
 * A share only ever lowers a limit. No state machine may read it, because the replicas of a Raft
 * group have different budgets. See `lib/broker/memory/DESIGN.md`.
 */

const MIB = 1024 * 1024;

/** The smallest budget of a real server. */
export const MIN_BUDGET_BYTES = 192 * MIB;
/** The runtime, the code and the young generation of the heap take this much in every server. */
const RUNTIME_BYTES = 96 * MIB;
/** The shares get at least this fraction of a budget, which matters for the tiny ones of simulations. */
const MIN_DIVIDED_FRACTION = 1 / 4;

interface Share {
  /** The size of the share relative to the others. */
  readonly weight: number;
  /** What the share holds, as it appears in messages. */
  readonly holds: string;
  /**
   * What happens when the share is used up.
   * - With `evict`, leaders propose the removal of the oldest items.
   * - With `wait`, coordinators start less work until running jobs have freed room.
   * - With `refuse`, leaders refuse the requests that would add to it.
   * - With `cap`, its owner derives a fixed limit from it.
   */
  readonly whenFull: "evict" | "wait" | "refuse" | "cap";
}

export const MEMORY_SHARES = {
  results: { weight: 10, whenFull: "evict", holds: "results of jobs" },
  failures: { weight: 2, whenFull: "evict", holds: "errors of failed attempts" },
  history_details: {
    weight: 2,
    whenFull: "cap",
    holds: "errors and steps on their way to a history",
  },
  senders: { weight: 6, whenFull: "evict", holds: "producers and request ids" },
  job_states: { weight: 8, whenFull: "wait", holds: "states of jobs" },
  job_records: { weight: 10, whenFull: "wait", holds: "steps and signals" },
  outbox: { weight: 2, whenFull: "wait", holds: "unsent messages of jobs" },
  open_ids: { weight: 2, whenFull: "wait", holds: "ids of unfinished jobs" },
  job_ids: { weight: 12, whenFull: "refuse", holds: "job ids" },
  store: { weight: 16, whenFull: "refuse", holds: "keys and values" },
  groups: { weight: 4, whenFull: "cap", holds: "members of consumer groups" },
  read_ahead: { weight: 10, whenFull: "cap", holds: "messages that are read ahead for workers" },
  debounced_keys: { weight: 2, whenFull: "cap", holds: "keys of debounced jobs" },
  key_lines: { weight: 3, whenFull: "cap", holds: "keys and lines of fair queues" },
  entry_caches: { weight: 4, whenFull: "cap", holds: "log entries for lagging followers" },
  connections: { weight: 10, whenFull: "cap", holds: "buffers of connections" },
  buffer_pool: { weight: 4, whenFull: "cap", holds: "unused buffers" },
  garbage: { weight: 13, whenFull: "cap", holds: "garbage, snapshots and batches in flight" },
} as const satisfies Readonly<Record<string, Share>>;

export type ShareName = keyof typeof MEMORY_SHARES;
export const SHARE_NAMES = Object.keys(MEMORY_SHARES) as readonly ShareName[];

/** The sizes of the replicated tables of one replica, or of all replicas of a broker. */
export type TableBytes = { readonly [Name in ShareName]?: number };

/** The sizes of the tables of one replica of a coordinator partition, in bytes. */
export interface TableReport {
  readonly partition: number;
  readonly epoch: number;
  readonly appliedIndex: number;
  readonly sizes: readonly number[];
}

const TOTAL_WEIGHT = Object.values(MEMORY_SHARES).reduce((sum, { weight }) => sum + weight, 0);

export class MemoryBudget {
  static readonly UNLIMITED = new MemoryBudget(Infinity);

  /** A simulation limits only the shares whose effects its judges expect. */
  constructor(
    readonly bytes: number,
    private readonly limitedShares: readonly ShareName[] = SHARE_NAMES,
  ) {}

  shareBytes(name: ShareName): number {
    if (this.bytes === Infinity || !this.limitedShares.includes(name)) return Infinity;
    const dividedBytes = Math.max(this.bytes - RUNTIME_BYTES, this.bytes * MIN_DIVIDED_FRACTION);
    return Math.floor(dividedBytes * MEMORY_SHARES[name].weight / TOTAL_WEIGHT);
  }

  /** Returns the smaller of this budget and one of `bytes`. */
  atMost(bytes: number): MemoryBudget {
    return bytes < this.bytes ? new MemoryBudget(bytes, this.limitedShares) : this;
  }
}

export interface MemorySources {
  /** The value of `--memory`. */
  readonly flagBytes: number | undefined;
  /** Returns the contents of the files of {@link cgroupLimitFiles} that exist, one on each line. */
  readonly cgroupLimits: () => string;
  readonly machineBytes: () => number;
  /** The sum of V8's heap limits in all processes of the server. */
  readonly heapBytes: number;
}

export interface MemoryLimit {
  readonly bytes: number;
  readonly source: "flag" | "cgroup" | "machine" | "heap";
}

/**
 * Returns the memory that all processes of a server may use together, and what has set it. `exceeded`
 * is the limit of the system, if the flag allows more than that.
 */
export function availableMemory(
  sources: MemorySources,
): MemoryLimit & { readonly exceeded?: MemoryLimit } {
  const { flagBytes, heapBytes } = sources;
  const system = systemLimit(sources);
  const wanted: MemoryLimit = flagBytes === undefined
    ? system
    : { bytes: flagBytes, source: "flag" };
  const limit: MemoryLimit = heapBytes < wanted.bytes
    ? { bytes: heapBytes, source: "heap" }
    : wanted;
  return limit.bytes > system.bytes ? { ...limit, exceeded: system } : limit;
}

function systemLimit(sources: MemorySources): MemoryLimit {
  // Without a limit, version 2 has the word `max`, and version 1 a number above any machine's memory.
  const limits = sources.cgroupLimits().split("\n").filter((line) => /^\d+$/.test(line));
  const [cgroupBytes, machineBytes] = [Math.min(...limits.map(Number)), sources.machineBytes()];
  return cgroupBytes < machineBytes
    ? { bytes: cgroupBytes, source: "cgroup" }
    : { bytes: machineBytes, source: "machine" };
}

/**
 * Returns the files that may limit a process with this /proc/self/cgroup, which are those of its
 * cgroup and of all parents. A container may see its own cgroup at the root, whatever the path says.
 * `lib/terminal/start_deno.sh` visits the same files.
 */
export function cgroupLimitFiles(membership: string): string[] {
  return membership.split("\n").flatMap((line) => {
    const [, controllers, path] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? [];
    if (controllers !== "" && !controllers?.split(",").includes("memory")) return [];
    // Above `memory.high`, the kernel does not kill a process, but all but stops it.
    const [root, ...files] = controllers === ""
      ? ["/sys/fs/cgroup", "memory.max", "memory.high"]
      : ["/sys/fs/cgroup/memory", "memory.limit_in_bytes"];
    const names = path.split("/").filter((name) => name !== "");
    return Array.from(
      { length: names.length + 1 },
      (_, depth) => files.map((file) => [root, ...names.slice(0, depth), file].join("/")),
    ).flat();
  });
}
