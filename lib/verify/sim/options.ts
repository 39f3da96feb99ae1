/**
 * This module derives the options of a simulation from a seed. They include the size of the cluster
 * and the severity of the faults.
 */

import { limits } from "../../base/limits.ts";
import { Prng } from "../../base/prng.ts";
import { PAGE_BYTES } from "../../consensus/storage/journal/journal_batch.ts";
import { type LinkOptions, perfectLink } from "./network/network.ts";

/** The systems that run as bare Raft groups, which means without managers or complete servers. */
const GROUP_SYSTEMS = ["atm", "kv", "queue"] as const;
export type GroupSystemName = typeof GROUP_SYSTEMS[number];

/**
 * All systems. All but the first three run complete managers and brokers; see `deployment/`
 * and `mix/`.
 */
export const SYSTEMS = [
  ...GROUP_SYSTEMS,
  "cluster",
  "servers",
  "transactions",
  "locks",
  "producers",
  "clocks",
  "disks",
  "steps",
  "mix",
] as const;
export type SystemName = typeof SYSTEMS[number];

/** Returns whether a system is a whole deployment instead of bare Raft groups. */
export function isDeployment(system: SystemName): system is Exclude<SystemName, GroupSystemName> {
  return !GROUP_SYSTEMS.some((groupSystem) => groupSystem === system);
}

/**
 * The options that every simulated system has, for timing, clocks, disks and the duration of
 * faults.
 */
export interface WorldOptions {
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  /** The maximum error in the rate of a monotonic clock, such as 0.01. */
  readonly clockError: number;
  /** The duration of an event-loop turn. */
  readonly turnMs: number;
  /** The minimum and maximum duration of a sync. */
  readonly syncMs: readonly [number, number];
  readonly segmentBytes: number;
  /**
   * The size in bytes of a process's journal, or 0 for no journal. The journal is a write-ahead log
   * that all Raft logs of the process share.
   */
  readonly journalBytes: number;
  /** The virtual time during which faults are injected. */
  readonly faultsMs: number;
  /** The mean virtual time between faults, or null for no faults. */
  readonly faultEveryMs: number | null;
}

/**
 * The faults of machines and the network, followed by the faults of disks. `faults.ts` describes
 * them; `clog` delays links, and `rot` corrupts a byte. Changing their order changes what a seed
 * does.
 */
export const MACHINE_FAULTS = ["crash", "power", "pause", "partition", "clog", "clock"] as const;
export const DISK_FAULTS = [
  "slow_disk",
  "disk_full",
  "sync_error",
  "read_error",
  "rot",
  "misdirected_write",
  "wipe",
] as const;

export interface SimOptions extends WorldOptions {
  readonly system: GroupSystemName;
  /** The number of nodes, from 1 to 7. */
  readonly nodes: number;
  /** The number of Raft groups, from 1 to 16. */
  readonly groups: number;
  readonly clients: number;
  readonly link: LinkOptions;
  /**
   * The maximum bytes of entries per append message. With a small value, a follower can receive the
   * entries of an old term without the entries of the new term that follow them.
   */
  readonly appendBytes: number;
  /** The maximum number of append messages in flight to one follower. */
  readonly inflightMessages: number;
  /**
   * The bytes of old entries that a Raft core caches in memory. Other entries are read from the
   * log.
   */
  readonly cacheBytes: number;
  /**
   * The number of nodes whose durable data may be damaged. It is 2 only in clusters of at least 5
   * nodes.
   */
  readonly victims: number;
  /** Whether the key-value store initially serves reads under leases. */
  readonly leases: boolean;
  /**
   * The idle time after which a group stops ticking. The default is that of production. See
   * `HostOptions`.
   */
  readonly quiesceAfterMs?: number;
  /** The number of bytes of a checkpoint that are written at a time. */
  readonly sliceBytes: number;
  /** Whether the run begins with `replacedMajority` (`faults.ts`). */
  readonly replacesMajority?: boolean;
  /** Whether the groups are raised to the highest feature level during the run. */
  readonly raisesLevel?: boolean;
  /** Whether partitions are compacted by key. */
  readonly isCompacted?: boolean;
  /** The behaviour of the clients. The default is {@link DEFAULT_CLIENT_BEHAVIOR}. */
  readonly clientBehavior?: ClientBehavior;
  /** The kinds of faults that may occur. */
  readonly kinds: readonly FaultKind[];
}

export interface ClientBehavior {
  /**
   * The maximum number of commands that a client sends at once. With 1, it waits for each response.
   */
  readonly maxBurst: number;
  /** The fraction of operations before which a client forgets which node is the leader. */
  readonly forgetLeaderProbability: number;
  /**
   * The fraction of operations that go to the first group, so that the other groups become idle and
   * stop ticking.
   */
  readonly firstGroupProbability: number;
  /** The maximum time that a client waits for a response, in election timeouts. */
  readonly timeoutInElectionTimeouts: number;
}

export const DEFAULT_CLIENT_BEHAVIOR: ClientBehavior = {
  maxBurst: 1,
  forgetLeaderProbability: 0,
  firstGroupProbability: 0,
  timeoutInElectionTimeouts: 10,
};

export const FAULT_KINDS = [
  ...MACHINE_FAULTS,
  ...DISK_FAULTS,
  "membership",
  "transfer",
  "starve",
  "delete_group",
  "put_back",
  "reads",
  "diverge",
  "reset",
  "quarantine",
  "unadopted",
] as const;

export type FaultKind = typeof FAULT_KINDS[number];

/**
 * The kinds of faults that have their own generator in `faults.ts`. Faults of the other kinds come
 * from one shared random sequence, which draws a time and a kind for each fault.
 */
const SEPARATELY_SCHEDULED_KINDS = [
  "starve",
  "delete_group",
  "put_back",
  "reads",
  "diverge",
] as const;
export type DrawnKind = Exclude<FaultKind, typeof SEPARATELY_SCHEDULED_KINDS[number]>;
/**
 * The kinds of faults that only dense seeds draw. A dense seed is a short run with frequent faults
 * (see `seed_options.ts`). The other seeds omit these kinds in order to keep producing the same
 * runs.
 */
const DENSE_ONLY_KINDS: readonly FaultKind[] = ["reset", "quarantine", "unadopted"];
export const DRAWN_KINDS = FAULT_KINDS.filter((kind): kind is DrawnKind =>
  !SEPARATELY_SCHEDULED_KINDS.some((one) => one === kind)
);
const COMMON_KINDS = DRAWN_KINDS.filter((kind) => !DENSE_ONLY_KINDS.includes(kind));

/**
 * Each of these purposes has its own random generator, so that it does not shift the draws of the
 * others.
 */
const SALTS = {
  starve: 0x57a12e,
  /** The salt for files that an operator removes or restores by hand. */
  manual: 0x4a2d5,
  /** The salt for restarts that toggle lease-based reads. */
  reads: 0x4ead5,
  victims: 0x71c71,
  diverge: 0xd17e5,
  /** This salt is chosen so that the seeds of regression tests keep producing the same runs. */
  level: 0x3b487,
  compaction: 0xc0417,
  journal: 0x10a4a1,
};

export function randomFor(seed: number, purpose: keyof typeof SALTS): Prng {
  return new Prng(seed ^ SALTS[purpose]);
}

/** The possible journal sizes in pages: none, a few, or more than a run needs. */
const JOURNAL_PAGES = [0, 8, 8, 20, 200];

/** Returns the size of the journals for a seed, in bytes. */
export function journalBytesOf(seed: number): number {
  return randomFor(seed, "journal").pick(JOURNAL_PAGES) * PAGE_BYTES;
}

/**
 * Returns the options of a seed below `DENSE_FROM` (see `seed_options.ts`). `overrides` replaces
 * individual options.
 */
export function regularOptionsOf(seed: number, overrides: Partial<SimOptions> = {}): SimOptions {
  const { system = "atm" } = overrides;
  const random = new Prng(seed);
  const nodes = random.pick([1, 2, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7]);
  const groups = random.chance(0.6) ? random.between(1, 3) : random.between(4, 16);
  const hasNoFaults = random.chance(0.1);
  const heartbeatMs = random.pick([30, 50, 100]);
  const drawnOptions: Omit<SimOptions, "journalBytes" | "leases" | "sliceBytes" | "victims"> = {
    system,
    nodes,
    groups,
    clients: random.between(1, 4),
    heartbeatMs,
    electionTimeoutMs: heartbeatMs * random.between(4, 8),
    link: linkOf(random, heartbeatMs),
    clockError: random.pick([0, 0.001, 0.01]),
    turnMs: random.pick([0.01, 0.1, 1]),
    syncMs: random.pick([[0.1, 0.5], [0.5, 3], [1, 20]] as const),
    segmentBytes: random.pick([2_048, 8_192, 65_536]),
    appendBytes: random.pick([1, 300, limits.appendBytes]),
    inflightMessages: random.pick([1, 4, limits.inflightMessages]),
    cacheBytes: random.pick([0, 1_000, limits.entryCacheBytes]),
    faultsMs: 6_000,
    faultEveryMs: hasNoFaults ? null : random.pick([200, 500, 1_500]),
    kinds: random.chance(0.3) ? COMMON_KINDS : COMMON_KINDS.filter(() => random.chance(0.5)),
  };
  // This is drawn last, so that it does not change what the seed does in the other systems.
  const leases = system === "kv" && random.chance(0.5);
  const hasStarvation = randomFor(seed, "starve").chance(0.3);
  const kinds: FaultKind[] = hasStarvation
    ? [...drawnOptions.kinds, "starve"]
    : [...drawnOptions.kinds];
  const manualRandom = randomFor(seed, "manual");
  for (const kind of ["delete_group", "put_back"] as const) {
    if (manualRandom.chance(0.2)) kinds.push(kind);
  }
  const sliceBytes = random.pick([100, 1_000, limits.checkpointSliceBytes]);
  if (system === "kv" && randomFor(seed, "reads").chance(0.3)) kinds.push("reads");
  if (randomFor(seed, "diverge").chance(0.2)) kinds.push("diverge");
  const victims = nodes >= 5 && randomFor(seed, "victims").chance(0.5) ? 2 : 1;
  const journalBytes = journalBytesOf(seed);
  return { ...drawnOptions, kinds, leases, sliceBytes, victims, journalBytes, ...overrides };
}

function linkOf(random: Prng, heartbeatMs: number): LinkOptions {
  if (random.chance(0.3)) return perfectLink;
  return {
    loss: random.chance(0.5) ? random.next() * 0.05 : random.next() * 0.3,
    replay: random.chance(0.5) ? 0 : random.next() * 0.5,
    replayDelayMs: random.pick([10, 100, 2_000]),
    delayMs: random.pick([[0.1, 0.5], [1, 5], [1, heartbeatMs]] as const),
    reorder: random.chance(0.5),
  };
}
