/**
 * The options of every seed. One from {@link DENSE_FROM} on is a short run of a small cluster, in
 * which faults follow each other and clients do what makes most trouble: most mistakes are found by
 * these with a fraction of the processor time (DESIGN.md has the figures).
 */

import { limits } from "../../base/limits.ts";
import { Prng } from "../../base/prng.ts";
import { perfectLink } from "./network.ts";
import {
  FAULT_KINDS,
  type GroupSystemName,
  PATIENT,
  type SimOptions,
  sourceOf,
  wideOptionsOf,
} from "./options.ts";
import { PAGE_BYTES } from "../../consensus/storage/journal_batch.ts";

/** Seeds from here on are dense. */
export const DENSE_FROM = 1_000_000;

/** `overrides` replace single options. */
export function optionsOf(seed: number, overrides: Partial<SimOptions> = {}): SimOptions {
  // A run with chosen kinds of faults has nothing else.
  const raisesLevel = overrides.kinds === undefined && sourceOf(seed, "level").chance(0.4);
  const isCompacted = overrides.system === "queue" && overrides.kinds === undefined &&
    sourceOf(seed, "compaction").chance(0.3);
  const later = { raisesLevel, isCompacted };
  if (seed < DENSE_FROM) return { ...later, ...wideOptionsOf(seed, overrides) };
  return { ...later, ...denseOptionsOf(seed, overrides.system ?? "atm"), ...overrides };
}

function denseOptionsOf(seed: number, system: GroupSystemName): SimOptions {
  const random = new Prng(seed ^ 0xde45e);
  const nodes = random.pick([3, 3, 3, 5]);
  const heartbeatMs = 50;
  return {
    system,
    nodes,
    groups: random.pick([1, 1, 2, 3]),
    clients: random.between(2, 4),
    habits: {
      burst: random.pick([1, 10, 40]),
      wandering: random.pick([0, 0.1, 0.3]),
      skew: random.pick([0, 0, 0.95]),
      patience: random.pick([2, 10]),
    },
    heartbeatMs,
    electionTimeoutMs: heartbeatMs * random.between(4, 6),
    link: random.chance(0.5) ? perfectLink : {
      loss: random.pick([0.01, 0.1, 0.3]),
      replay: random.pick([0, 0.3]),
      replayDelayMs: random.pick([10, 500]),
      delayMs: random.pick([[0.1, 0.5], [1, 5], [1, heartbeatMs]] as const),
      reorder: random.chance(0.5),
    },
    clockError: random.pick([0, 0.01, 0.1]),
    turnMs: 0.1,
    syncMs: random.pick([[0.1, 0.5], [1, 20]] as const),
    segmentBytes: random.pick([1_024, 2_048, 8_192]),
    journalBytes: random.pick([0, 0, 8]) * PAGE_BYTES,
    // An entry at a time would never catch up with clients that give away many at once.
    appendBytes: random.pick([300, limits.appendBytes]),
    inflightMessages: random.pick([4, limits.inflightMessages]),
    cacheBytes: random.pick([0, 1_000, limits.entryCacheBytes]),
    sliceBytes: random.pick([100, limits.checkpointSliceBytes]),
    quiesceAfterMs: random.pick([60, 200]),
    victims: nodes >= 5 && random.chance(0.5) ? 2 : 1,
    leases: system === "kv" && random.chance(0.5),
    faultsMs: random.pick([1_000, 2_000, 3_000]),
    faultEveryMs: random.pick([40, 80, 160]),
    // Few kinds at a time: some faults hide what others would show.
    kinds: random.shuffled([...FAULT_KINDS]).slice(0, random.between(2, 8)),
    ...themeOf(random, system),
  };
}

/**
 * What some dense seeds are about: few kinds of faults and such clients as a certain sort of mistake
 * needs to show. Drawn freely, these would rarely come together.
 */
type Theme = Partial<SimOptions>;

/** One group on three nodes, of which one at a time is struck. */
const SMALL: Theme = { nodes: 3, groups: 1, victims: 1, faultsMs: 3_000 };

/** Deposed leaders with long tails, which need a snapshot and end before they adopt it. */
const TAILS: Theme = {
  ...SMALL,
  segmentBytes: 1_024,
  faultEveryMs: 600,
  kinds: ["unadopted", "reset", "partition"],
  habits: { burst: 40, wandering: 0.3, skew: 0, patience: 2 },
};

/** Quiescent groups whose leader is gone while its process goes on with others. */
const QUIESCENT: Theme = {
  ...SMALL,
  groups: 3,
  faultEveryMs: 300,
  kinds: ["quarantine"],
  habits: { burst: 4, wandering: 0, skew: 0.99, patience: 2 },
};

/** See `replacedMajority` in `faults.ts`. */
const REPLACED: Theme = {
  ...SMALL,
  nodes: 5,
  faultsMs: 5_000,
  faultEveryMs: 5_000,
  kinds: ["transfer"],
  habits: PATIENT,
  replacesMajority: true,
};

/** Leaders that lose their connections while their leases last. */
const LEASES: Theme = {
  ...SMALL,
  clients: 4,
  leases: true,
  faultEveryMs: 500,
  kinds: ["reset"],
  habits: { burst: 1, wandering: 0.5, skew: 0, patience: 2 },
};

/** The theme of a dense seed, or none. */
function themeOf(random: Prng, system: SimOptions["system"]): Theme {
  if (random.chance(0.6)) return {};
  if (system === "queue") return random.pick([QUIESCENT, REPLACED]);
  return system === "kv" ? random.pick([TAILS, LEASES]) : TAILS;
}
