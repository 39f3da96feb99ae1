/**
 * PURE. This module builds a history record (a `Moment`), which is a sample of the cluster's state
 * at one time. `../explain/reports/recent_history.ts` defines the stored format, in which `said` holds the
 * severity and the text of the most severe finding.
 *
 * A server is `gone` if its process is not running, and `silent` if it accepts connections but does
 * not respond. A partition is `weak` if one more failure would stop it.
 */

import type { ClusterStatus } from "../../protocol/mod.ts";
import { explainCluster } from "../explain/cluster.ts";
import { brokerState, isOutOfContact } from "../explain/cluster_state.ts";
import type { Evidence, GroupLag } from "../explain/evidence.ts";
import { absenceOf } from "../explain/findings/outage.ts";
import type { Moment, ServerMoment } from "../explain/reports/recent_history.ts";
import { topicsOf } from "./queue_findings.ts";
import { healthOfTopics } from "../explain/reports/topic_health.ts";

/** The maximum number of unhealthy topics that a record names. */
const MAX_TOPICS = 20;

/** The maximum number of groups whose lag is recorded. Lags below `MIN_LAG_MS` are omitted. */
const MAX_GROUPS = 5;
const MIN_LAG_MS = 10_000;

export function momentOf(evidence: Evidence): Moment {
  const [worst] = explainCluster(evidence);
  const [{ level, text }, topics] = [worst, topicsOf(worst, evidence)];
  const unhealthyTopics = [...healthOfTopics(evidence)].filter(([, health]) =>
    health.weak + health.stopped > 0
  )
    .sort(([, left], [, right]) => right.stopped - left.stopped || right.weak - left.weak)
    .slice(0, MAX_TOPICS)
    .map(([topic, { partitions, weak, stopped }]) => [topic, [partitions, weak, stopped]]);
  return {
    said: topics.length === 0 ? [level, text] : [level, text, topics],
    servers: serversOf(evidence),
    topics: Object.fromEntries(unhealthyTopics),
  };
}

function serversOf(evidence: Evidence): Record<string, ServerMoment> {
  const { status } = evidence;
  const servers: Record<string, ServerMoment> = {};
  for (const manager of status.managers) {
    const state = isOutOfContact(manager) ? "gone" : "alive";
    servers[manager.id] = manager.role === "leader" ? [state, 0, 0, true] : [state, 0, 0];
  }
  const damaged = damagedReplicas(status);
  for (const broker of status.brokers) {
    const { id, replicaId } = broker;
    const isSlow = brokerState(broker, status, false) === "slow";
    const state = absenceOf(id, evidence) ?? (isSlow ? "slow" : "alive");
    // An unavailable broker counts as leading no partitions, even if the managers' status still
    // names that broker as a leader.
    const leaderCount = state === "gone" || state === "silent" ? 0 : broker.led;
    // A server that is both a manager and a broker has one name for both.
    const [managerState, , , ...leadsManagers] = servers[id] ?? ["alive", 0, 0];
    const worseState = managerState === "alive" ? state : managerState;
    servers[id] = [worseState, leaderCount, damaged.get(replicaId) ?? 0, ...leadsManagers];
  }
  return servers;
}

function damagedReplicas({ partitions }: ClusterStatus): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { quarantined, repairing } of partitions) {
    for (const id of new Set([...quarantined, ...repairing])) {
      counts.set(id, (counts.get(id) ?? 0) + 1);
    }
  }
  return counts;
}

/** Returns the parts of a record that differ from `before`, or all parts if `before` is null. */
export function changedParts(moment: Moment, before: Moment | null): Moment {
  const previous = before as Record<string, unknown> | null;
  return Object.fromEntries(
    Object.entries(moment).filter(([part, value]) =>
      JSON.stringify(value) !== JSON.stringify(previous?.[part])
    ),
  );
}

/** Returns the lags of the groups that are furthest behind. */
export function longestLags(lags: readonly Omit<GroupLag, "trend">[]): Record<string, number> {
  const longestEntries = lags.filter(({ waitedMs }) => (waitedMs ?? 0) >= MIN_LAG_MS)
    .sort((left, right) => right.waitedMs! - left.waitedMs!)
    .slice(0, MAX_GROUPS)
    .map(({ group, topic, waitedMs }) => [`${group} ${topic}`, Math.round(waitedMs!)]);
  return Object.fromEntries(longestEntries);
}

/**
 * Returns whether the changes must be recorded at once, which is so if a server, a topic or the
 * severity has changed. A new text of the finding is not enough, because it may contain a running
 * count of seconds.
 */
export function isEvent(changes: Moment, before: Moment | null): boolean {
  return changes.servers !== undefined || changes.topics !== undefined ||
    changes.said?.[0] !== (changes.said && before?.said?.[0]);
}
