/**
 * This module chooses the options for any seed. A dense seed, from {@link DENSE_FROM} on, is a
 * short run of a small cluster with frequent faults and aggressive clients. Dense seeds find most
 * bugs in a fraction of the CPU time (see DESIGN.md).
 */

import { limits } from "../../base/limits.ts";
import { Prng } from "../../base/prng.ts";
import { perfectLink } from "./network/network.ts";
import {
  DEFAULT_CLIENT_BEHAVIOR,
  FAULT_KINDS,
  type GroupSystemName,
  randomFor,
  regularOptionsOf,
  type SimOptions,
} from "./options.ts";
import { PAGE_BYTES } from "../../consensus/storage/journal/journal_batch.ts";

/** The first dense seed. */
export const DENSE_FROM = 1_000_000;

/** Returns the options of a seed. `overrides` replaces individual options. */
export function optionsOf(seed: number, overrides: Partial<SimOptions> = {}): SimOptions {
  // If the caller selects the kinds of faults, the run neither raises the feature level nor
  // compacts partitions.
  const raisesLevel = overrides.kinds === undefined && randomFor(seed, "level").chance(0.4);
  const isCompacted = overrides.system === "queue" && overrides.kinds === undefined &&
    randomFor(seed, "compaction").chance(0.3);
  const featureOptions = { raisesLevel, isCompacted };
  if (seed < DENSE_FROM) return { ...featureOptions, ...regularOptionsOf(seed, overrides) };
  return { ...featureOptions, ...denseOptionsOf(seed, overrides.system ?? "atm"), ...overrides };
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
    clientBehavior: {
      maxBurst: random.pick([1, 10, 40]),
      forgetLeaderProbability: random.pick([0, 0.1, 0.3]),
      firstGroupProbability: random.pick([0, 0, 0.95]),
      timeoutInElectionTimeouts: random.pick([2, 10]),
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
    // With one entry per message, followers would never catch up with clients that send many
    // commands at once.
    appendBytes: random.pick([300, limits.appendBytes]),
    inflightMessages: random.pick([4, limits.inflightMessages]),
    cacheBytes: random.pick([0, 1_000, limits.entryCacheBytes]),
    sliceBytes: random.pick([100, limits.checkpointSliceBytes]),
    quiesceAfterMs: random.pick([60, 200]),
    victims: nodes >= 5 && random.chance(0.5) ? 2 : 1,
    leases: system === "kv" && random.chance(0.5),
    faultsMs: random.pick([1_000, 2_000, 3_000]),
    faultEveryMs: random.pick([40, 80, 160]),
    // A seed has only a few kinds of faults, because some faults mask the bugs that others would
    // reveal.
    kinds: random.shuffled([...FAULT_KINDS]).slice(0, random.between(2, 8)),
    ...themeOf(random, system),
  };
}

/**
 * A theme is a combination of a few kinds of faults and a client behaviour that exposes one class
 * of bugs. Some dense seeds have a theme, because random choices would rarely produce these
 * combinations.
 */
type Theme = Partial<SimOptions>;

/** One group on three nodes, of which only one may be damaged. */
const SMALL: Theme = { nodes: 3, groups: 1, victims: 1, faultsMs: 3_000 };

/**
 * Deposed leaders with long uncommitted log tails. Such a node needs a snapshot, and is killed
 * after it has stored the snapshot but before its log refers to that snapshot (the fault
 * `unadopted`).
 */
const LONG_TAILS: Theme = {
  ...SMALL,
  segmentBytes: 1_024,
  faultEveryMs: 600,
  kinds: ["unadopted", "reset", "partition"],
  clientBehavior: {
    maxBurst: 40,
    forgetLeaderProbability: 0.3,
    firstGroupProbability: 0,
    timeoutInElectionTimeouts: 2,
  },
};

/**
 * Idle groups that have stopped ticking. The leader of such a group is closed as corrupt
 * (quarantined), while its process keeps serving other groups.
 */
const QUIESCENT: Theme = {
  ...SMALL,
  groups: 3,
  faultEveryMs: 300,
  kinds: ["quarantine"],
  clientBehavior: {
    maxBurst: 4,
    forgetLeaderProbability: 0,
    firstGroupProbability: 0.99,
    timeoutInElectionTimeouts: 2,
  },
};

/** A stale majority of former members. See `replacedMajority` in `faults.ts`. */
const REPLACED_MAJORITY: Theme = {
  ...SMALL,
  nodes: 5,
  faultsMs: 5_000,
  faultEveryMs: 5_000,
  kinds: ["transfer"],
  clientBehavior: DEFAULT_CLIENT_BEHAVIOR,
  replacesMajority: true,
};

/** Leaders that lose their connections while their leases are still valid. */
const LEASES: Theme = {
  ...SMALL,
  clients: 4,
  leases: true,
  faultEveryMs: 500,
  kinds: ["reset"],
  clientBehavior: {
    maxBurst: 1,
    forgetLeaderProbability: 0.5,
    firstGroupProbability: 0,
    timeoutInElectionTimeouts: 2,
  },
};

/** Draws the theme of a dense seed, which may be empty. */
function themeOf(random: Prng, system: SimOptions["system"]): Theme {
  if (random.chance(0.6)) return {};
  if (system === "queue") return random.pick([QUIESCENT, REPLACED_MAJORITY]);
  return system === "kv" ? random.pick([LONG_TAILS, LEASES]) : LONG_TAILS;
}
