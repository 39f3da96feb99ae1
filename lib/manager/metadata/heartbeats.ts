/**
 * PURE. This module keeps the contents of the brokers' latest heartbeats in the memory of the
 * managers' leader, and determines which changes need to be replicated in a `report` command. The
 * state is empty after an election. A heartbeat is either full or incremental; an incremental one
 * lists only the changes since the previous heartbeat. A partition's placement is its list of
 * assigned replicas, and the placement version is the metadata version of the last change that
 * brokers must act on. A heartbeat's `assignmentVersion` is the placement version that the broker
 * has received.
 */

import {
  type CompletedTombstone,
  isObsoleteReplica,
  type PartitionReport,
  type ReplicaReport,
  type ReportFields,
  type Retirement,
  withLeaderReport,
  withReplicaReport,
} from "./reports.ts";
import type { HeartbeatBrokerRequest, LedPartition } from "../../protocol/cluster/membership.ts";
import { type DiskUsage, UNKNOWN_USAGE } from "../../protocol/cluster/disk_room.ts";
import { existingTopics, type MetadataView, type Partition, type Topic } from "./state.ts";

/** A broker that reported in its last heartbeat that it leads a partition. */
export interface Leader extends Pick<LedPartition, "epoch" | "term"> {
  readonly replicaId: string;
}

type Heartbeat =
  & Pick<HeartbeatBrokerRequest, "assignmentVersion" | "led" | "hosted" | "commitMs">
  & Partial<Pick<HeartbeatBrokerRequest, "updates" | "usedBytes" | "freeBytes">>;

/** The disk of a broker according to its last heartbeat. */
export interface DiskReading extends DiskUsage {
  /** The number of the broker's heartbeats that this leader has received. */
  readonly number: number;
}

/**
 * The state of one broker, accumulated from its last full heartbeat and the incremental ones since.
 */
class BrokerReport {
  number = 0;
  assignmentVersion = 0;
  commitMs: number | null = null;
  disk: DiskReading = { ...UNKNOWN_USAGE, number: 0 };
  readonly led = new Map<string, LedPartition>();
  readonly hosted = new Map<string, Heartbeat["hosted"][number]>();
  /** The Raft group ids whose entries in `led` and `hosted` may differ from the stored metadata. */
  readonly changedLed = new Set<string>();
  readonly changedHosted = new Set<string>();
}

/** The last report from a partition's most recent leader. */
interface LatestReport {
  readonly ledState: LedPartition;
  readonly leader: string;
  /**
   * The placement version that the leader had when it sent this report. It is set once a later
   * heartbeat has replaced the report.
   */
  assignmentVersion: number;
}

/**
 * The interval at which offsets are replicated. An increased offset alone does not trigger an
 * earlier report.
 */
const OFFSET_REPORT_INTERVAL_MS = 10_000;
/** The interval at which all heartbeat data is compared with the metadata again. */
const FULL_SCAN_INTERVAL_MS = 10_000;

export class Heartbeats {
  /** The state of each broker, by replica id. */
  private readonly brokers = new Map<string, BrokerReport>();
  /** The latest report about each partition, by Raft group id. */
  private readonly latest = new Map<string, LatestReport>();
  private offsetsReportedMs: number | null = null;
  private lastFullScanMs = -Infinity;
  /**
   * The metadata version at which the last check found nothing to report. It is null if a heartbeat
   * has brought changes since that check.
   */
  private upToDateVersion: number | null = null;
  /** The topics that had obsolete replicas at a metadata version. */
  private retiring = { version: 0, topics: new Set<string>() };

  reset(): void {
    this.brokers.clear();
    this.latest.clear();
    this.offsetsReportedMs = null;
    this.lastFullScanMs = -Infinity;
    this.upToDateVersion = null;
  }

  /**
   * Records a heartbeat. Returns false if it is incremental and this manager did not receive the
   * preceding one.
   */
  record(replicaId: string, heartbeat: Heartbeat): boolean {
    const { updates = null, assignmentVersion, commitMs, led, hosted } = heartbeat;
    const before = this.brokers.get(replicaId);
    const isFull = updates === null || updates.after === 0;
    // A duplicate or overtaken heartbeat contains nothing new.
    if (!isFull && before !== undefined && updates.number <= before.number) return true;
    if (!isFull && before?.number !== updates.after) return false;
    const broker = isFull ? new BrokerReport() : before!;
    const noLongerLed = isFull ? before?.led.keys() ?? [] : updates.noLongerLed;
    for (const raftGroupId of [...noLongerLed, ...led.map((one) => one.raftGroupId)]) {
      this.saveAssignmentVersion(raftGroupId, replicaId, before);
    }
    const hasChanges = isFull || assignmentVersion !== broker.assignmentVersion ||
      led.length + hosted.length + updates.gone.length + updates.noLongerLed.length > 0;
    if (hasChanges) this.upToDateVersion = null;
    Object.assign(broker, { assignmentVersion, commitMs, number: updates?.number ?? 0 });
    const { usedBytes = null, freeBytes = null } = heartbeat;
    broker.disk = { usedBytes, freeBytes, number: (before?.disk.number ?? 0) + 1 };
    for (const raftGroupId of updates?.gone ?? []) broker.hosted.delete(raftGroupId);
    for (const raftGroupId of updates?.noLongerLed ?? []) broker.led.delete(raftGroupId);
    for (const replica of hosted) {
      broker.hosted.set(replica.raftGroupId, replica);
      broker.changedHosted.add(replica.raftGroupId);
    }
    for (const ledState of led) this.recordLed(broker, replicaId, ledState);
    this.brokers.set(replicaId, broker);
    return true;
  }

  private recordLed(broker: BrokerReport, leader: string, ledState: LedPartition): void {
    const { raftGroupId, epoch, term } = ledState;
    broker.led.set(raftGroupId, ledState);
    broker.changedLed.add(raftGroupId);
    const latest = this.latest.get(raftGroupId)?.ledState;
    // Terms are comparable only within one epoch, because an earlier epoch may have reached a
    // higher term.
    const isOld = latest !== undefined &&
      (epoch < latest.epoch || (epoch === latest.epoch && term < latest.term));
    if (!isOld) this.latest.set(raftGroupId, { ledState, leader, assignmentVersion: 0 });
  }

  /**
   * Saves the placement version with a leader's report before a newer heartbeat replaces that
   * report. The saved version is the one that the leader had when it sent the report.
   */
  private saveAssignmentVersion(
    raftGroupId: string,
    replicaId: string,
    before: BrokerReport | undefined,
  ): void {
    const latest = this.latest.get(raftGroupId);
    if (before === undefined || latest?.leader !== replicaId) return;
    if (before.led.get(raftGroupId) === latest.ledState) {
      latest.assignmentVersion = before.assignmentVersion;
    }
  }

  /**
   * Returns the last report from a partition's most recent leader, or undefined if there has been
   * none.
   */
  led(raftGroupId: string): LedPartition | undefined {
    return this.latest.get(raftGroupId)?.ledState;
  }

  /**
   * Returns, by Raft group id, the broker whose last heartbeat claims the leadership in the highest
   * epoch and term.
   */
  leaders(): Map<string, Leader> {
    const leaders = new Map<string, Leader>();
    for (const [replicaId, { led }] of this.brokers) {
      for (const { raftGroupId, epoch, term } of led.values()) {
        const broker = leaders.get(raftGroupId);
        const isLater = broker === undefined || epoch > broker.epoch ||
          (epoch === broker.epoch && term > broker.term);
        if (isLater) leaders.set(raftGroupId, { replicaId, epoch, term });
      }
    }
    return leaders;
  }

  /** Returns undefined if this leader has received no heartbeat from the broker. */
  disk(replicaId: string): DiskReading | undefined {
    return this.brokers.get(replicaId)?.disk;
  }

  /** Returns the commit latency that a broker last reported, or null if it has reported none. */
  commitMs(replicaId: string): number | null {
    return this.brokers.get(replicaId)?.commitMs ?? null;
  }

  /**
   * Returns, by Raft group id, the brokers that last reported that they are repairing their
   * replica.
   */
  repairing(): Map<string, string[]> {
    const repairing = new Map<string, string[]>();
    for (const [replicaId, { hosted }] of this.brokers) {
      for (const { raftGroupId, repairing: isRepairing } of hosted.values()) {
        if (!isRepairing) continue;
        repairing.set(raftGroupId, [...repairing.get(raftGroupId) ?? [], replicaId].sort());
      }
    }
    return repairing;
  }

  /** Returns the fields of the next `report` command, or null if there is nothing to report. */
  pending(state: MetadataView, nowMs: number): ReportFields | null {
    for (const replicaId of this.brokers.keys()) {
      if (state.brokerOf(replicaId) === undefined) this.brokers.delete(replicaId);
    }
    if (nowMs - this.lastFullScanMs >= FULL_SCAN_INTERVAL_MS) this.markAllChanged(state, nowMs);
    if (this.upToDateVersion === state.version) return null;
    for (const { raftGroupId } of state.tombstones.values()) {
      if (state.partitionOf(raftGroupId) === undefined) this.latest.delete(raftGroupId);
    }
    const fields = this.findChanges(state, nowMs);
    this.upToDateVersion = fields === null ? state.version : null;
    return fields;
  }

  private findChanges(state: MetadataView, nowMs: number): ReportFields | null {
    const waitedMs = nowMs - (this.offsetsReportedMs ?? nowMs);
    this.offsetsReportedMs ??= nowMs;
    const updates = this.newReports(state);
    const urgent = updates.filter((ledState) => isUrgent(state, ledState));
    const retired = this.retirements(state);
    const tombstones = this.completedTombstones(state);
    const replicas = this.replicaReports(state);
    const hasNothingUrgent =
      urgent.length + retired.length + tombstones.length + replicas.length === 0;
    if (hasNothingUrgent && (updates.length === 0 || waitedMs < OFFSET_REPORT_INTERVAL_MS)) {
      return null;
    }
    if (waitedMs < OFFSET_REPORT_INTERVAL_MS) {
      return { partitions: urgent, retired, tombstones, replicas };
    }
    this.offsetsReportedMs = nowMs;
    return { partitions: updates, retired, tombstones, replicas };
  }

  /** Marks all heartbeat data for comparison with the metadata, and drops that of deleted topics. */
  private markAllChanged(state: MetadataView, nowMs: number): void {
    for (const raftGroupId of this.latest.keys()) {
      if (state.partitionOf(raftGroupId) === undefined) this.latest.delete(raftGroupId);
    }
    this.lastFullScanMs = nowMs;
    this.upToDateVersion = null;
    for (const broker of this.brokers.values()) {
      for (const raftGroupId of broker.led.keys()) broker.changedLed.add(raftGroupId);
      for (const raftGroupId of broker.hosted.keys()) broker.changedHosted.add(raftGroupId);
    }
  }

  private newReports(state: MetadataView): PartitionReport[] {
    const updates: PartitionReport[] = [];
    for (const [leader, { led, changedLed }] of this.brokers) {
      for (const raftGroupId of changedLed) {
        const partition = state.recordOf(raftGroupId);
        const full = led.get(raftGroupId);
        if (partition !== undefined && full !== undefined) {
          const { sizeBytes: _, ...ledState } = full;
          const report = { ...ledState, leader };
          if (withLeaderReport(partition, report) !== partition) {
            updates.push(report);
            continue;
          }
        }
        changedLed.delete(raftGroupId);
      }
    }
    return updates;
  }

  /**
   * Returns the replicas that have become durable, been quarantined or been rebuilt under the
   * current placement.
   */
  private replicaReports(state: MetadataView): ReplicaReport[] {
    const updates: ReplicaReport[] = [];
    for (const [replicaId, { assignmentVersion, hosted, changedHosted }] of this.brokers) {
      for (const raftGroupId of changedHosted) {
        const partition = state.recordOf(raftGroupId);
        const replica = hosted.get(raftGroupId);
        if (partition !== undefined && replica !== undefined) {
          const { placedVersion } = partition;
          // A heartbeat from before this placement may list a replica that has since been deleted,
          // so a later heartbeat is needed.
          if (assignmentVersion < placedVersion) continue;
          const { epoch, quarantined } = replica;
          const ledState = { raftGroupId, epoch, replicaId, quarantined, placedVersion };
          if (withReplicaReport(partition, ledState) !== partition) {
            updates.push(ledState);
            continue;
          }
        }
        changedHosted.delete(raftGroupId);
      }
    }
    return updates;
  }

  private topicsWithObsoleteReplicas(state: MetadataView): Topic[] {
    const changed = state.topicChanges.since(this.retiring.version);
    const candidates = changed && [...this.retiring.topics.union(new Set(changed))];
    const topics = existingTopics(state, candidates).filter(({ partitions }) =>
      partitions.some((one) => one.placed.some((id) => isObsoleteReplica(one, id)))
    );
    this.retiring = { version: state.version, topics: new Set(topics.map(({ name }) => name)) };
    return topics;
  }

  private retirements(state: MetadataView): Retirement[] {
    const pending: Retirement[] = [];
    for (const topic of this.topicsWithObsoleteReplicas(state)) {
      for (const partition of topic.partitions) {
        const { raftGroupId, epoch, placedVersion } = partition;
        const obsoleteReplicas = partition.placed.filter((id) =>
          isObsoleteReplica(partition, id) && this.isRemovedByLeader(partition, id)
        );
        if (obsoleteReplicas.length === 0 || !this.isPlacementAcknowledged(state, partition)) {
          continue;
        }
        for (const replicaId of obsoleteReplicas) {
          pending.push({ raftGroupId, epoch, replicaId, placedVersion });
        }
      }
    }
    return pending;
  }

  /**
   * Returns whether the most recent leader, while it had the current placement, reported a stable
   * membership without the replica. The stored membership is not sufficient, because a leader may
   * have acted on an earlier placement, promoted this replica, and lost its leadership before it
   * could report that.
   */
  private isRemovedByLeader(partition: Partition, replicaId: string): boolean {
    const { raftGroupId, epoch, placedVersion, leaderTerm, membershipIndex } = partition;
    const latest = this.latest.get(raftGroupId);
    if (latest === undefined) return false;
    const { ledState, leader } = latest;
    const broker = this.brokers.get(leader);
    const { assignmentVersion } = broker?.led.get(raftGroupId) === ledState ? broker : latest;
    return ledState.epoch === epoch && ledState.term >= leaderTerm &&
      assignmentVersion >= placedVersion &&
      ledState.membershipIndex >= membershipIndex && !ledState.voters.includes(replicaId);
  }

  /**
   * Returns whether every broker that could lead the partition has received the partition's current
   * placement. Otherwise one of them could add back a replica that is about to be deleted.
   */
  private isPlacementAcknowledged(state: MetadataView, partition: Partition): boolean {
    return [...partition.voters, ...partition.replicas].every((id) =>
      state.brokerOf(id) === undefined ||
      (this.brokers.get(id)?.assignmentVersion ?? 0) >= partition.placedVersion
    );
  }

  private completedTombstones(state: MetadataView): CompletedTombstone[] {
    const pending: CompletedTombstone[] = [];
    for (const { raftGroupId, replicaId, version } of state.tombstones.values()) {
      const broker = this.brokers.get(replicaId);
      if (broker === undefined || broker.assignmentVersion < version) continue;
      if (!broker.hosted.has(raftGroupId)) pending.push({ raftGroupId, replicaId, version });
    }
    return pending;
  }
}

function isUrgent(state: MetadataView, ledState: PartitionReport): boolean {
  const partition = state.recordOf(ledState.raftGroupId);
  if (partition === undefined) return false;
  const after = withLeaderReport(partition, ledState);
  return after.leaderTerm !== partition.leaderTerm || after.voters !== partition.voters;
}
