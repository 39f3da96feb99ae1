/**
 * PURE. What brokers said in their last heartbeats: memory of the leading manager, empty after an
 * election. From it follows what is worth a replicated `report`.
 */

import {
  type Buried,
  isUnwanted,
  type PartitionReport,
  type ReplicaReport,
  reported,
  type ReportFields,
  type Retirement,
  withReplica,
} from "./reports.ts";
import type { HeartbeatBrokerRequest, LedPartition } from "../protocol/membership.ts";
import type { MetadataView, Partition } from "./state.ts";

/** A broker that leads a partition by its own last heartbeat. */
export interface Leader extends Pick<LedPartition, "epoch" | "term"> {
  readonly replicaId: string;
}

type Heartbeat =
  & Pick<HeartbeatBrokerRequest, "assignmentVersion" | "led" | "hosted" | "commitMs">
  & Partial<Pick<HeartbeatBrokerRequest, "news">>;

/** What a broker has said, in its last heartbeat and in those that this one goes on from. */
class BrokerReport {
  number = 0;
  assignmentVersion = 0;
  commitMs: number | null = null;
  readonly led = new Map<string, LedPartition>();
  readonly hosted = new Map<string, Heartbeat["hosted"][number]>();
  /** Groups whose entries in the lists may be news to the managers. */
  readonly ledNews = new Set<string>();
  readonly hostedNews = new Set<string>();
}

/** The last report of a partition's latest leader, and the placement that it had then. */
interface LatestReport {
  readonly said: LedPartition;
  readonly leader: string;
  /** For a leader that does not say so any more. */
  assignmentVersion: number;
}

/** Offsets that grow are no news by themselves; they are reported once in this time. */
const OFFSETS_EVERY_MS = 10_000;
/** All that brokers said is compared with the state again after this time. */
const SEARCH_ALL_MS = 10_000;

export class Heartbeats {
  /** By replica id. */
  private readonly last = new Map<string, BrokerReport>();
  /** By group. */
  private readonly latest = new Map<string, LatestReport>();
  private offsetsReportedMs: number | null = null;
  private searchedAllMs = -Infinity;
  /** The state's version when nothing was due; null: a heartbeat has brought something since. */
  private settledVersion: number | null = null;

  reset(): void {
    this.last.clear();
    this.latest.clear();
    this.offsetsReportedMs = null;
    this.searchedAllMs = -Infinity;
    this.settledVersion = null;
  }

  /** Takes in a heartbeat; false where it goes on from one that was not heard here. */
  heard(replicaId: string, heartbeat: Heartbeat): boolean {
    const { news = null, assignmentVersion, commitMs, led, hosted } = heartbeat;
    const before = this.last.get(replicaId);
    const isWhole = news === null || news.after === 0;
    // What a repeated or overtaken one says was heard already.
    if (!isWhole && before !== undefined && news.number <= before.number) return true;
    if (!isWhole && before?.number !== news.after) return false;
    const known = isWhole ? new BrokerReport() : before!;
    const gone = isWhole ? before?.led.keys() ?? [] : news.ledNoMore;
    for (const groupId of [...gone, ...led.map((one) => one.groupId)]) {
      this.noteVersion(groupId, replicaId, before);
    }
    const isNews = isWhole || assignmentVersion !== known.assignmentVersion ||
      led.length + hosted.length + news.gone.length + news.ledNoMore.length > 0;
    if (isNews) this.settledVersion = null;
    Object.assign(known, { assignmentVersion, commitMs, number: news?.number ?? 0 });
    for (const groupId of news?.gone ?? []) known.hosted.delete(groupId);
    for (const groupId of news?.ledNoMore ?? []) known.led.delete(groupId);
    for (const replica of hosted) {
      known.hosted.set(replica.groupId, replica);
      known.hostedNews.add(replica.groupId);
    }
    for (const said of led) this.takeLed(known, replicaId, said);
    this.last.set(replicaId, known);
    return true;
  }

  private takeLed(known: BrokerReport, leader: string, said: LedPartition): void {
    const { groupId, epoch, term } = said;
    known.led.set(groupId, said);
    known.ledNews.add(groupId);
    const latest = this.latest.get(groupId)?.said;
    // Terms of two epochs are counted apart: an earlier one may have come further.
    const isOld = latest !== undefined &&
      (epoch < latest.epoch || (epoch === latest.epoch && term < latest.term));
    if (!isOld) this.latest.set(groupId, { said, leader, assignmentVersion: 0 });
  }

  /** Keeps the placement that a leader had when it last said what is replaced now. */
  private noteVersion(groupId: string, replicaId: string, before: BrokerReport | undefined): void {
    const latest = this.latest.get(groupId);
    if (before === undefined || latest?.leader !== replicaId) return;
    if (before.led.get(groupId) === latest.said) {
      latest.assignmentVersion = before.assignmentVersion;
    }
  }

  /** What a partition's latest leader last said; undefined where none said anything yet. */
  led(groupId: string): LedPartition | undefined {
    return this.latest.get(groupId)?.said;
  }

  /** By group: which broker says in its last heartbeat that it leads, in the highest term. */
  leaders(): Map<string, Leader> {
    const leaders = new Map<string, Leader>();
    for (const [replicaId, { led }] of this.last) {
      for (const { groupId, epoch, term } of led.values()) {
        const known = leaders.get(groupId);
        const isLater = known === undefined || epoch > known.epoch ||
          (epoch === known.epoch && term > known.term);
        if (isLater) leaders.set(groupId, { replicaId, epoch, term });
      }
    }
    return leaders;
  }

  /** How long commits take at a broker, as it last said; null where it said nothing. */
  commitMs(replicaId: string): number | null {
    return this.last.get(replicaId)?.commitMs ?? null;
  }

  /** By group: brokers that last said that they repair their replica of it. */
  repairing(): Map<string, string[]> {
    const repairing = new Map<string, string[]>();
    for (const [replicaId, { hosted }] of this.last) {
      for (const { groupId, repairing: isRepairing } of hosted.values()) {
        if (!isRepairing) continue;
        repairing.set(groupId, [...repairing.get(groupId) ?? [], replicaId].sort());
      }
    }
    return repairing;
  }

  /** What to report now, or null where there is no news. */
  due(state: MetadataView, nowMs: number): ReportFields | null {
    for (const replicaId of this.last.keys()) {
      if (state.brokerOf(replicaId) === undefined) this.last.delete(replicaId);
    }
    if (nowMs - this.searchedAllMs >= SEARCH_ALL_MS) this.doubtAll(nowMs);
    if (this.settledVersion === state.version) return null;
    for (const groupId of this.latest.keys()) {
      if (state.partitionOf(groupId) === undefined) this.latest.delete(groupId);
    }
    const fields = this.search(state, nowMs);
    this.settledVersion = fields === null ? state.version : null;
    return fields;
  }

  private search(state: MetadataView, nowMs: number): ReportFields | null {
    const waitedMs = nowMs - (this.offsetsReportedMs ?? nowMs);
    this.offsetsReportedMs ??= nowMs;
    const news = this.newReports(state);
    const urgent = news.filter((said) => isUrgent(state, said));
    const retired = this.retirements(state);
    const buried = this.burials(state);
    const replicas = this.replicaReports(state);
    const quiet = urgent.length + retired.length + buried.length + replicas.length === 0;
    if (quiet && (news.length === 0 || waitedMs < OFFSETS_EVERY_MS)) return null;
    if (waitedMs < OFFSETS_EVERY_MS) return { partitions: urgent, retired, buried, replicas };
    this.offsetsReportedMs = nowMs;
    return { partitions: news, retired, buried, replicas };
  }

  /** Has everything compared with the state again. */
  private doubtAll(nowMs: number): void {
    this.searchedAllMs = nowMs;
    this.settledVersion = null;
    for (const known of this.last.values()) {
      for (const groupId of known.led.keys()) known.ledNews.add(groupId);
      for (const groupId of known.hosted.keys()) known.hostedNews.add(groupId);
    }
  }

  private newReports(state: MetadataView): PartitionReport[] {
    const news: PartitionReport[] = [];
    for (const [leader, { led, ledNews }] of this.last) {
      for (const groupId of ledNews) {
        const partition = state.recordOf(groupId);
        const full = led.get(groupId);
        if (partition !== undefined && full !== undefined) {
          const { sizeBytes: _, ...said } = full;
          const report = { ...said, leader };
          if (reported(partition, report) !== partition) {
            news.push(report);
            continue;
          }
        }
        ledNews.delete(groupId);
      }
    }
    return news;
  }

  /** Replicas that have begun, or that were quarantined or rebuilt, under the present placement. */
  private replicaReports(state: MetadataView): ReplicaReport[] {
    const news: ReplicaReport[] = [];
    for (const [replicaId, { assignmentVersion, hosted, hostedNews }] of this.last) {
      for (const groupId of hostedNews) {
        const partition = state.recordOf(groupId);
        const replica = hosted.get(groupId);
        if (partition !== undefined && replica !== undefined) {
          const { placedVersion } = partition;
          // It may list a replica that was deleted since; a later heartbeat has the placement.
          if (assignmentVersion < placedVersion) continue;
          const { epoch, quarantined } = replica;
          const said = { groupId, epoch, replicaId, quarantined, placedVersion };
          if (withReplica(partition, said) !== partition) {
            news.push(said);
            continue;
          }
        }
        hostedNews.delete(groupId);
      }
    }
    return news;
  }

  private retirements(state: MetadataView): Retirement[] {
    const due: Retirement[] = [];
    for (const topic of state.topics.values()) {
      for (const partition of topic.partitions) {
        const { groupId, epoch, placedVersion } = partition;
        const unwanted = partition.placed.filter((id) =>
          isUnwanted(partition, id) && this.isLetGo(partition, id)
        );
        if (unwanted.length === 0 || !this.knownToAll(state, partition)) continue;
        for (const replicaId of unwanted) due.push({ groupId, epoch, replicaId, placedVersion });
      }
    }
    return due;
  }

  /**
   * Whether the latest leader, when it had the placement, had a settled membership without a
   * replica. What the managers have recorded may be older: a leader may have carried out an earlier
   * wish, promoted that very replica, and lost its leadership before it could report that.
   */
  private isLetGo(partition: Partition, replicaId: string): boolean {
    const { groupId, epoch, placedVersion, leaderTerm, membershipIndex } = partition;
    const latest = this.latest.get(groupId);
    if (latest === undefined) return false;
    const { said, leader } = latest;
    const known = this.last.get(leader);
    const { assignmentVersion } = known?.led.get(groupId) === said ? known : latest;
    return said.epoch === epoch && said.term >= leaderTerm && assignmentVersion >= placedVersion &&
      said.membershipIndex >= membershipIndex && !said.voters.includes(replicaId);
  }

  /**
   * Whether every broker that may lead the group has its placement. Another broker could still ask
   * a replica back that is about to be deleted.
   */
  private knownToAll(state: MetadataView, partition: Partition): boolean {
    return [...partition.voters, ...partition.replicas].every((id) =>
      state.brokerOf(id) === undefined ||
      (this.last.get(id)?.assignmentVersion ?? 0) >= partition.placedVersion
    );
  }

  private burials(state: MetadataView): Buried[] {
    const due: Buried[] = [];
    for (const { groupId, replicaId, version } of state.tombstones.values()) {
      const known = this.last.get(replicaId);
      if (known === undefined || known.assignmentVersion < version) continue;
      if (!known.hosted.has(groupId)) due.push({ groupId, replicaId, version });
    }
    return due;
  }
}

function isUrgent(state: MetadataView, said: PartitionReport): boolean {
  const partition = state.recordOf(said.groupId);
  if (partition === undefined) return false;
  const after = reported(partition, said);
  return after.leaderTerm !== partition.leaderTerm || after.voters !== partition.voters;
}
