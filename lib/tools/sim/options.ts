/** What a seed decides about a simulation before it begins: its size and how bad its world is. */

import { limits } from "../../base/limits.ts";
import { Prng } from "../../base/prng.ts";
import { PAGE_BYTES } from "../../consensus/storage/journal_batch.ts";
import { type LinkOptions, perfectLink } from "./network.ts";

/** What may run on a cluster of hosts that the simulator puts together. */
const GROUP_SYSTEMS = ["atm", "kv", "queue"] as const;
export type GroupSystemName = typeof GROUP_SYSTEMS[number];

/** `cluster`: whole servers with managers and brokers, see `deployment/` and `transactions/`. */
export const SYSTEMS = [...GROUP_SYSTEMS, "cluster", "servers", "transactions"] as const;
export type SystemName = typeof SYSTEMS[number];

/** Whether a system is a whole deployment, and not groups on bare hosts. */
export function isDeployment(system: SystemName): system is Exclude<SystemName, GroupSystemName> {
  return system === "cluster" || system === "servers" || system === "transactions";
}

/** What every simulated system has: timing, clocks, disks, and time under faults. */
export interface WorldOptions {
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  /** Largest error of a monotonic clock's rate, such as 0.01. */
  readonly clockError: number;
  /** Length of an event-loop turn. */
  readonly turnMs: number;
  /** Shortest and longest time that a sync takes. */
  readonly syncMs: readonly [number, number];
  readonly segmentBytes: number;
  /** Bytes of the journal of a process with many logs; 0 for none. */
  readonly journalBytes: number;
  /** Virtual time under faults. */
  readonly faultsMs: number;
  /** Mean virtual time from one fault to the next; null for none. */
  readonly faultEveryMs: number | null;
}

/** Faults of machines and of the network between them, and of disks. A seed counts on their order. */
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
  /** From 1 to 7. */
  readonly nodes: number;
  /** From 1 to 16. */
  readonly groups: number;
  readonly clients: number;
  readonly link: LinkOptions;
  /** Bytes of entries in one message; small ones leave followers between an old term and a new. */
  readonly appendBytes: number;
  /** Messages with entries that may be under way to one follower. */
  readonly inflightMessages: number;
  /** Bytes of old entries that a core keeps in memory; without them it reads its log. */
  readonly cacheBytes: number;
  /** Nodes whose durable data may be damaged: 2 only of 5 nodes and more. */
  readonly victims: number;
  /** Whether the store's reads are answered under leases, at first. */
  readonly leases: boolean;
  /** When a quiet group stops ticking; by default as in production. See `HostOptions`. */
  readonly quiesceAfterMs?: number;
  /** Bytes of a checkpoint that are written at a time. */
  readonly sliceBytes: number;
  /** Whether the run begins with `replacedMajority` (`faults.ts`). */
  readonly replacesMajority?: boolean;
  /** Whether the groups get the next level in the middle of the run. */
  readonly raisesLevel?: boolean;
  /** Whether partitions are compacted by key; their groups then have the highest level at once. */
  readonly isCompacted?: boolean;
  /** What clients do; {@link PATIENT} by default. */
  readonly habits?: ClientHabits;
  /** Kinds of faults that may happen. */
  readonly kinds: readonly FaultKind[];
}

export interface ClientHabits {
  /** Most commands that a client gives away at once; 1: it waits for each answer. */
  readonly burst: number;
  /** Share of the operations before which a client forgets which node leads. */
  readonly wandering: number;
  /** Share of the operations that go to the first group; the others become quiescent. */
  readonly skew: number;
  /** Longest time that a client waits for an answer, in election timeouts. */
  readonly patience: number;
}

export const PATIENT: ClientHabits = { burst: 1, wandering: 0, skew: 0, patience: 10 };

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

/** Kinds with a schedule of their own; each fault of the others is drawn by itself. */
const APART = ["starve", "delete_group", "put_back", "reads", "diverge"] as const;
export type DrawnKind = Exclude<FaultKind, typeof APART[number]>;
/** Kinds that only dense seeds draw: what the others mean stays as it is. */
const LATER: readonly FaultKind[] = ["reset", "quarantine", "unadopted"];
export const ONE_BY_ONE = FAULT_KINDS.filter((kind): kind is DrawnKind =>
  !APART.some((one) => one === kind)
);
const EARLIER = ONE_BY_ONE.filter((kind) => !LATER.includes(kind));

/** Each of these has a random source of its own, so that it does not shift the draws of others. */
const SALTS = {
  starve: 0x57a12e,
  /** Files that a person removes or puts back. */
  manual: 0x4a2d5,
  /** Restarts with another setting of reads. */
  reads: 0x4ead5,
  victims: 0x71c71,
  diverge: 0xd17e5,
  /** So chosen that seeds with a regression test are as they were. */
  level: 0x3b487,
  compaction: 0xc0417,
  journal: 0x10a4a1,
};

export function sourceOf(seed: number, purpose: keyof typeof SALTS): Prng {
  return new Prng(seed ^ SALTS[purpose]);
}

/** No journal, a few pages, or more than a run needs. */
const JOURNAL_PAGES = [0, 8, 8, 20, 200];

/** Bytes of the journals in the run of a seed. */
export function journalBytesOf(seed: number): number {
  return sourceOf(seed, "journal").pick(JOURNAL_PAGES) * PAGE_BYTES;
}

/** The options of a seed below `DENSE_FROM` (`seed_options.ts`); `overrides` replace single ones. */
export function wideOptionsOf(seed: number, overrides: Partial<SimOptions> = {}): SimOptions {
  const { system = "atm" } = overrides;
  const random = new Prng(seed);
  const nodes = random.pick([1, 2, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7]);
  const groups = random.chance(0.6) ? random.between(1, 3) : random.between(4, 16);
  const calm = random.chance(0.1);
  const heartbeatMs = random.pick([30, 50, 100]);
  const drawn: Omit<SimOptions, "journalBytes" | "leases" | "sliceBytes" | "victims"> = {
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
    faultEveryMs: calm ? null : random.pick([200, 500, 1_500]),
    kinds: random.chance(0.3) ? EARLIER : EARLIER.filter(() => random.chance(0.5)),
  };
  // Drawn last: what a seed means to the other systems stays as it is.
  const leases = system === "kv" && random.chance(0.5);
  const starves = sourceOf(seed, "starve").chance(0.3);
  const kinds: FaultKind[] = starves ? [...drawn.kinds, "starve"] : [...drawn.kinds];
  const hands = sourceOf(seed, "manual");
  for (const kind of ["delete_group", "put_back"] as const) {
    if (hands.chance(0.2)) kinds.push(kind);
  }
  const sliceBytes = random.pick([100, 1_000, limits.checkpointSliceBytes]);
  if (system === "kv" && sourceOf(seed, "reads").chance(0.3)) kinds.push("reads");
  if (sourceOf(seed, "diverge").chance(0.2)) kinds.push("diverge");
  const victims = nodes >= 5 && sourceOf(seed, "victims").chance(0.5) ? 2 : 1;
  const journalBytes = journalBytesOf(seed);
  return { ...drawn, kinds, leases, sliceBytes, victims, journalBytes, ...overrides };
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
