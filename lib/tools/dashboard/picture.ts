/** PURE. What the page shows of a cluster, from what the managers and the servers say. */

import type { Json } from "../../queue/http/message.ts";
import type {
  ClusterStatus,
  GroupSummary,
  ManagerStatus,
  PartitionStatus,
  WorkSummary,
} from "../../queue/protocol/mod.ts";
import { explainCluster } from "../explain/cluster.ts";
import { bootstrapWords, copied } from "../explain/wording.ts";
import { brokerState, isOfUsers, isSilent, partitionRows } from "../explain/cluster_state.ts";
import type { Evidence, GroupLag } from "../explain/evidence.ts";
import { healthOfTopics } from "../explain/topic_health.ts";
import { absenceOf } from "../explain/outage.ts";
import type { Picture } from "./changes.ts";
import type { Counters } from "./counters.ts";

/** What was counted at one server lately. */
export interface ServerFigures extends Pick<Counters, "version" | "freeBytes" | "behind"> {
  readonly syncP99Ms: number | null;
  readonly commitP99Ms: number | null;
}

export interface Seen {
  readonly evidence: Evidence;
  /** Time since 1970 at which the managers answered. */
  readonly atMs: number;
  readonly groups: readonly GroupSummary[];
  readonly work: readonly WorkSummary[];
  readonly lags: readonly GroupLag[];
  readonly figures: ReadonlyMap<string, ServerFigures>;
  /** The Raft group that a partition is. */
  readonly groupOf: (partition: PartitionStatus) => string;
  /** Messages a second, by `TOPIC/PARTITION`. */
  readonly rates: ReadonlyMap<string, number>;
}

const MOST_FINDINGS = 12;

/** `servedBy`: the manager that asked; `operations`: whether it takes orders from the page. */
export function pictureOf(seen: Seen, servedBy: string, operations: boolean): Picture {
  const { evidence, atMs, groups, work, lags } = seen;
  const { status, stale } = evidence;
  const picture = new Map<string, Json>();
  const findings = explainCluster(evidence);
  const source = stale
    ? `${servedBy}, which reaches no majority`
    : status.managers.find(({ role }) => role === "leader")?.id ?? servedBy;
  picture.set("cluster", {
    id: status.clusterId,
    level: stale ? "trouble" : findings[0].level,
    stale,
    source,
    operations,
    bootstrap: bootstrapWords(status.managers),
    findings: findings.slice(0, MOST_FINDINGS).map(({ ageMs, command, ...finding }) => ({
      command: command && copied(command, status.managers),
      ...finding,
      seenMs: Math.round((atMs - ageMs) / 1_000) * 1_000,
    })),
    more: Math.max(0, findings.length - MOST_FINDINGS),
  });
  addServers(picture, seen);
  const behind = replicasBehind(seen);
  for (const [at, row] of partitionRows(status, null, stale).entries()) {
    const name = `${row.topic}/${row.partition}`;
    if (!isOfUsers(row)) continue;
    picture.set(`partition/${name}`, {
      ...row,
      ...(stale ? { sizeBytes: null, rate: null } : { rate: seen.rates.get(name) ?? null }),
      behind: behind.get(seen.groupOf(status.partitions[at])) ?? {},
    });
  }
  if (!stale) {
    for (const [topic, health] of healthOfTopics(evidence)) {
      picture.set(`topic/${topic}`, { ...health });
    }
  }
  for (const { name, born: _, ...group } of groups) {
    const own = lags.filter((lag) => lag.group === name);
    const lag = own.length === 0 ? null : own.reduce((sum, { messages }) => sum + messages, 0);
    const reads = own.map(({ topic, messages, waitedMs, trend }) => ({
      topic,
      messages,
      sinceMs: messages === 0 || waitedMs === null ? null : roundedMoment(atMs - waitedMs),
      trend,
    }));
    picture.set(`group/${name}`, { ...group, lag, reads });
  }
  for (const { group, workers: members, ...summary } of work) {
    picture.set(`group/${group}`, { ...summary, members, state: "work", lag: null, reads: [] });
  }
  return picture;
}

function addServers(picture: Map<string, Json>, seen: Seen): void {
  const { evidence, atMs } = seen;
  const { status, stale } = evidence;
  for (const [at, manager] of status.managers.entries()) {
    picture.set(`server/${manager.id}`, {
      kind: "manager",
      at,
      address: manager.address,
      page: pageOf(manager, evidence),
      role: stale ? "unknown" : manager.role,
      state: !stale && isSilent(manager) ? "dead" : contactState(seen, manager.id),
      heardMs: heardAt(atMs, manager.role === "leader" ? 0 : manager.lastHeardMs),
      behind: manager.behind,
      ...figuresOf(seen, manager.id),
    });
  }
  for (const [at, broker] of status.brokers.entries()) {
    const heard = brokerState(broker, status, stale);
    const state = !stale && absenceOf(broker.id, evidence) === "full" ? "full" : heard;
    // A `trilog server` is both, and has one card.
    const role = status.managers.find(({ id }) => id === broker.id)?.role;
    picture.set(`server/${broker.id}`, {
      kind: "broker",
      ...(role === undefined ? {} : { role: stale ? "unknown" : role }),
      at: status.managers.length + at,
      address: broker.address,
      rack: broker.rack,
      state: state === "alive" || stale ? contactState(seen, broker.id) : state,
      heardMs: heardAt(atMs, broker.lastHeartbeatMs),
      led: broker.led,
      hosted: broker.hosted,
      draining: broker.draining,
      dataBytes: stale ? null : roundedBytes(dataOf(broker.replicaId, status)),
      ...figuresOf(seen, broker.id),
    });
  }
}

/** Where a manager serves this page; null: it does not, or has not said. */
function pageOf({ id, address }: ManagerStatus, { status, pages }: Evidence): string | null {
  if (status.brokers.some((broker) => broker.address === address)) return address;
  // One that listens everywhere is reached where the other servers reach it.
  return pages?.get(id)?.replace(/^(0\.0\.0\.0|\[::\])?(?=:\d+$)/, address.replace(/:\d+$/, "")) ??
    null;
}

/**
 * A server that answers the managers and not this one, or has just stopped, is suspect. Without a
 * majority of the managers nothing else is known of it.
 */
function contactState({ evidence: { contacts, stale } }: Seen, id: string): string {
  const contact = contacts.get(id);
  if (contact === undefined) return stale ? "unknown" : "alive";
  return contact.failure === null ? "alive" : "suspect";
}

function figuresOf({ figures }: Seen, id: string) {
  const { syncP99Ms = null, commitP99Ms = null, version = null, freeBytes = null } =
    figures.get(id) ?? {};
  return { syncP99Ms, commitP99Ms, version, freeBytes: roundedBytes(freeBytes) };
}

/** Entries that followers lack, by the partition's Raft group and the broker's name. */
function replicasBehind({ figures, evidence: { status } }: Seen) {
  const names = new Map(status.brokers.map(({ id, replicaId }) => [replicaId, id]));
  const found = new Map<string, Record<string, number>>();
  for (const { behind } of figures.values()) {
    for (const { group, replicaId, entries } of behind) {
      const broker = names.get(replicaId);
      if (broker === undefined) continue;
      found.set(group, { ...found.get(group), [broker]: Number(entries.toPrecision(2)) });
    }
  }
  return found;
}

/** Bytes of the logs that a broker has a copy of. */
function dataOf(replicaId: string, { partitions }: ClusterStatus): number {
  return partitions.filter(({ voters, replicas }) => [...voters, ...replicas].includes(replicaId))
    .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

/** To three digits: a picture changes only when the difference can be seen. */
function roundedBytes<T extends number | null>(sizeBytes: T): T {
  return (sizeBytes === null ? null : Number(sizeBytes.toPrecision(3))) as T;
}

/** To two seconds: a picture changes only when a group goes on. */
function roundedMoment(atMs: number): number {
  return Math.round(atMs / 2_000) * 2_000;
}

/** To half a second, so that a picture changes only when something was heard. */
function heardAt(atMs: number, silentMs: number | null): number | null {
  return silentMs === null ? null : Math.round((atMs - silentMs) / 500) * 500;
}
