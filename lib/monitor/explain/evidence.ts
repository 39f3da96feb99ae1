/**
 * PURE. This module defines the input and the output of a diagnosis. Evidence is the set of
 * observations collected from a cluster. A finding is one statement about the cluster, with the
 * observation that supports it and a remedy.
 */

import type { ClusterStatus, RoutineStatus } from "../../protocol/mod.ts";
import type { FindingCode } from "./catalog/mod.ts";
import type { DiskUsage } from "./reports/disk_reports.ts";
import type { JobReports } from "./reports/job_reports.ts";
import { bySeverity, type FindingOf } from "../../consensus/diagnosis/finding.ts";

export interface MemoryUsage {
  readonly budgetBytes: number;
  /** The parts of the budget at whose end new work is refused. */
  readonly shares: readonly { readonly name: string; readonly fillRatio: number }[];
}

export type ServerKind = "manager" | "broker";

/** The result of contacting one server directly. */
export interface Contact {
  /** The reason why the server did not respond, or null if it responded. */
  readonly failure: string | null;
  /** Whether the failure is that this process has rejected the server's certificate. */
  readonly isCertificateRejected?: boolean;
  /** The age of this result, in milliseconds. */
  readonly ageMs: number;
  /** The free space on the server's data disk, or null if the server did not report it. */
  readonly freeBytes: number | null;
  /** Whether the server responded, but did not return its metrics. */
  readonly lacksMetrics?: boolean;
  readonly disk?: DiskUsage;
  readonly memory?: MemoryUsage | undefined;
  readonly hasSlowDisk?: boolean;
  /** The Raft groups whose writes this server acknowledges alone, by the second replica's state. */
  readonly unprotectedGroups?: { readonly joining: number; readonly out_of_sync: number };
  /** Whether another cluster claims this server, or the address of one of its peers. */
  readonly hasClusterConflict?: boolean;
  /** The delay of the server's event loop, and those of its overloaded peers. */
  readonly loopDelays?:
    | readonly { readonly server: string; readonly delayMs: number }[]
    | undefined;
  /** The names of the running servers to which this server has no working link. */
  readonly brokenLinks?: readonly string[];
  /** The server's data directory and a manager's HTTP address, if the server reported them. */
  readonly directory?: string | null;
  readonly http?: string | null;
  /** The flags with which the server was started, if it reported them. */
  readonly flags?: ServerFlags | null;
  /** The identities of the manager and the broker that responded, if they reported them. */
  readonly identities?: Readonly<Partial<Record<ServerKind, string>>>;
  /** The sorted addresses of `--join`, or names of `--peers`, if the server reported them. */
  readonly joinList?: readonly string[] | null;
  /** The consumer groups that will miss messages in the partitions that the server leads. */
  readonly groups?: readonly GroupMissingMessages[];
  /** The lag of consumer groups in the partitions that the server leads. */
  readonly lags?: readonly PartitionLag[];
  /** The state of the job queues that the server coordinates, or whose partitions it leads. */
  readonly jobs?: JobReports;
  /** The followers that are or may be far behind in the Raft groups that the server leads. */
  readonly replicaLags?: readonly ReplicaLag[];
  /** The usage of the key-value store, if the server leads it. */
  readonly store?: StoreUsage | null;
  /** How far the server's clock is ahead of the median of all clocks. */
  readonly clockOffsetMs?: number;
  /** The schedules that the server coordinates and whose due ticks have not been sent. */
  readonly overdueSchedules?: readonly OverdueSchedule[];
  /** The backup routine, if the server is a manager and the cluster has one. */
  readonly backups?: RoutineStatus | null;
  readonly tls?: TlsReport;
  readonly droppedLines?: DroppedLines;
  readonly copyStart?: CopyStart | undefined;
  /** The Raft groups in whose logs the server has found corruption that cannot be repaired. */
  readonly corruptGroups?: readonly string[];
  /** The time since the server last mended a damaged file by itself. */
  readonly sinceMendMs?: number | undefined;
}

export interface TlsReport {
  /** The times until the server's certificate and its CA expire. They are infinite without TLS. */
  readonly certificateMs: number;
  readonly authorityMs: number;
  readonly allowsPlaintext: boolean;
  readonly plaintextConnections: number;
  /** The servers whose certificates this server rejects. */
  readonly rejections: readonly { readonly address: string; readonly reason: string }[];
}

export interface DroppedLines {
  /** The time since the server last dropped a log line, which is infinite if it never has. */
  readonly sinceMs: number;
  readonly auditRecords: number;
}

/** The last start of a server on a copy of its data. */
export interface CopyStart {
  readonly sinceMs: number;
  /** Whether the server has made the copy consistent. Otherwise it has only warned. */
  readonly isRecovered: boolean;
}

export interface OverdueSchedule {
  readonly topic: string;
  readonly name: string;
  readonly overdueMs: number;
}

export interface StoreUsage {
  readonly keys: number;
  /** The size that counts against `limitBytes`. */
  readonly sizeBytes: number;
  readonly limitBytes: number;
}

/** A follower that is behind the leader of its Raft group. */
export interface ReplicaLag {
  readonly group: string;
  readonly replicaId: string;
  /** The number of log entries that the follower lacks, or null if the leader cannot tell yet. */
  readonly entries: number | null;
}

/** The lag of a consumer group in one partition. */
export interface PartitionLag extends Omit<GroupLag, "trend"> {
  readonly partition: string;
  /** Whether the topic keeps the messages until the group has consumed them. */
  readonly isRetained?: true;
}

/**
 * A consumer group that will miss messages of a partition; see `protocol/topics/epoch_offsets.ts`.
 */
export interface GroupMissingMessages {
  readonly kind: "beyond_end" | "losses";
  readonly group: string;
  readonly topic: string;
  readonly partition: number;
  /**
   * For `beyond_end`, the number of messages that the group will skip. For `losses`, the number of
   * gaps from unclean recoveries that lie ahead of the group's committed offset.
   */
  readonly count: number;
}

/** The replication progress of one replica, as the partition's leader sees it. */
export interface ReplicaProgress {
  readonly replicaId: string;
  /** The number of log entries that the replica lacks, or a lower bound if it has not responded. */
  readonly behind: number;
  /** The milliseconds since the replica last responded to the leader, or null if it never has. */
  readonly unresponsiveMs: number | null;
}

/** A partition that has no leader and whose live replicas cannot elect one. */
export interface StuckPartition {
  /** The names of the brokers in the voter set that has lost its majority. */
  readonly members: readonly string[];
  /** The names of the live brokers among `members`. */
  readonly liveMembers: readonly string[];
  /** The name of the broker whose log contains that voter set. */
  readonly log: string;
}

/** The lag of a consumer group in a topic. */
export interface GroupLag {
  readonly group: string;
  readonly topic: string;
  readonly messages: number;
  /** The age of the oldest unconsumed message, or null if no server reports it. */
  readonly waitedMs: number | null;
  /**
   * The direction in which `waitedMs` changes, or null if it has not been observed for long enough.
   */
  readonly trend: "grows" | "steady" | "shrinks" | null;
}

export interface Evidence {
  readonly status: ClusterStatus;
  /** Whether the status comes from a manager that cannot reach a majority of the managers. */
  readonly stale: boolean;
  /** The milliseconds since the managers responded. */
  readonly ageMs: number;
  /**
   * The results of direct requests, by server name. Servers that were not contacted have no entry.
   */
  readonly contacts: ReadonlyMap<string, Contact>;
  /**
   * The progress of replicas, by `TOPIC/PARTITION`. Partitions that were not queried have no entry.
   */
  readonly progress: ReadonlyMap<string, readonly ReplicaProgress[]>;
  /** The stuck partitions, by `TOPIC/PARTITION`. Partitions that were not queried have no entry. */
  readonly stuck: ReadonlyMap<string, StuckPartition>;
  /** The lag of the consumer groups that have members. */
  readonly lags?: readonly GroupLag[];
  /** The state of all job queues. */
  readonly jobs?: JobReports;
  /** The data directories of the servers that have reported one, by server name. */
  readonly directories?: ReadonlyMap<string, string>;
  /** The HTTP addresses of the managers that have reported one, by name. */
  readonly pages?: ReadonlyMap<string, string>;
  /** The flags of the servers that have reported them, by name. */
  readonly flags?: ReadonlyMap<string, ServerFlags>;
}

/** The values of a server's flags, by their names without dashes, such as `token-file`. */
export type ServerFlags = Readonly<Record<string, string>>;

/** Returns evidence that consists of a fresh status and any further observations in `observations`. */
export function evidenceOf(status: ClusterStatus, observations: Partial<Evidence> = {}): Evidence {
  const emptyObservations = { contacts: new Map(), progress: new Map(), stuck: new Map() };
  return { status, stale: false, ageMs: 0, ...emptyObservations, ...observations };
}

export interface Finding extends FindingOf<FindingCode> {
  /** The work group that the finding is about, and the short name of its problem. */
  readonly queue?: { readonly group: string; readonly label: string };
}

/**
 * Sorts findings by severity. If there are none but advance warnings, the result begins with the
 * findings that `describeHealthy` returns.
 */
export function orHealthy(
  findings: readonly Finding[],
  describeHealthy: () => readonly Finding[],
): Finding[] {
  const isHealthy = findings.every(({ level }) => level === "warning");
  return bySeverity(isHealthy ? [...describeHealthy(), ...findings] : findings);
}

/** Returns whether a finding makes `trilog explain` exit with a nonzero status. */
export function isProblem({ level }: Pick<Finding, "level">): boolean {
  return level === "suspect" || level === "trouble";
}

/** A fault of a server that is running, as a phrase for the summary of a cluster. */
export interface Impairment {
  readonly level: Finding["level"];
  readonly text: string;
}
