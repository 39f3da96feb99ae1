/** PURE. What explanations rest on, and their form. */

import type { ClusterStatus } from "../../queue/protocol/mod.ts";

/** How one server answered when it was asked directly. */
export interface Contact {
  /** Why there was no answer; null: it answered. */
  readonly failure: string | null;
  /** Milliseconds since then. */
  readonly ageMs: number;
  /** Free space on the disk of its data; null where it did not say. */
  readonly freeBytes: number | null;
  /** Where it has its data, and a manager its pages, if it says so. */
  readonly directory?: string | null;
  readonly http?: string | null;
  /** Consumer groups that will miss messages of partitions that it leads. */
  readonly groups?: readonly MissingGroup[];
  /** How far groups are behind in them. */
  readonly lags?: readonly PartitionLag[];
  /** Followers that are far behind in the Raft groups that it leads. */
  readonly replicaLags?: readonly ReplicaLag[];
}

/** A follower that is behind the leader of its Raft group. */
export interface ReplicaLag {
  readonly group: string;
  readonly replicaId: string;
  /** Log entries that it lacks. */
  readonly entries: number;
}

/** A consumer group in one partition. */
export interface PartitionLag extends Omit<GroupLag, "trend"> {
  readonly partition: string;
}

/** See `queue/protocol/epoch_offsets.ts`. */
export interface MissingGroup {
  readonly kind: "beyond_end" | "losses";
  readonly group: string;
  readonly topic: string;
  readonly partition: number;
  /** Messages that it will skip, or recoveries with loss that it has yet to pass. */
  readonly count: number;
}

/** How far one replica of a partition is, as the partition's leader sees it. */
export interface ReplicaProgress {
  readonly replicaId: string;
  /** Log entries that it lacks. */
  readonly behind: number;
  /** Milliseconds since it last answered the leader; null where it never did. */
  readonly silentMs: number | null;
}

/** A partition without a leader whose living replicas can elect none. */
export interface StuckPartition {
  /** Names of the voters that have lost their majority, and of those that live. */
  readonly members: readonly string[];
  readonly living: readonly string[];
  /** The broker whose log names them. */
  readonly log: string;
}

/** How far a consumer group is behind in a topic. */
export interface GroupLag {
  readonly group: string;
  readonly topic: string;
  readonly messages: number;
  /** How long the first of them has waited; null where no server says so. */
  readonly waitedMs: number | null;
  /** Whether that grows; null where it was not watched long enough. */
  readonly trend: "grows" | "steady" | "shrinks" | null;
}

export interface Evidence {
  readonly status: ClusterStatus;
  /** The status comes from a manager that reaches no majority of the others. */
  readonly stale: boolean;
  /** Milliseconds since the managers answered. */
  readonly ageMs: number;
  /** By the server's name; those that were not asked are missing. */
  readonly contacts: ReadonlyMap<string, Contact>;
  /** By `TOPIC/PARTITION`; those that were not asked are missing. */
  readonly progress: ReadonlyMap<string, readonly ReplicaProgress[]>;
  /** By `TOPIC/PARTITION`; those that go on, or were not asked about, are missing. */
  readonly stuck: ReadonlyMap<string, StuckPartition>;
  /** Of groups with members. */
  readonly lags?: readonly GroupLag[];
  /** Where servers have their data and managers their pages, by name, as far as that is known. */
  readonly directories?: ReadonlyMap<string, string>;
  readonly pages?: ReadonlyMap<string, string>;
}

/** The managers' present status, and whatever else was asked for. */
export function evidenceOf(status: ClusterStatus, more: Partial<Evidence> = {}): Evidence {
  const unasked = { contacts: new Map(), progress: new Map(), stuck: new Map() };
  return { status, stale: false, ageMs: 0, ...unasked, ...more };
}

/** `fine`: as it should be; `busy`: on its way; `suspect`: may be wrong; `trouble`: is wrong. */
export type Level = "fine" | "busy" | "suspect" | "trouble";
const LEVELS: readonly Level[] = ["fine", "busy", "suspect", "trouble"];

/** One statement, with the fact that it rests on. */
export interface Finding {
  readonly level: Level;
  /** Server, `TOPIC/PARTITION`, or `cluster`. */
  readonly subject: string;
  readonly text: string;
  /** The observation: what was seen, by which server. */
  readonly fact: string;
  /** Milliseconds since the observation. */
  readonly ageMs: number;
  /** What to do about it; null where nothing is to be done. */
  readonly advice: string | null;
  /** A command that helps, to be copied; null where there is none. */
  readonly command: string | null;
}

/** The worst first; findings of one level keep their order. */
export function byLevel(findings: readonly Finding[]): Finding[] {
  return findings.toSorted((left, right) =>
    LEVELS.indexOf(right.level) - LEVELS.indexOf(left.level)
  );
}
