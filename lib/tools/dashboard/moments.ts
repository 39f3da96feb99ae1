/** PURE. What is kept of a cluster at one moment; `../explain/past.ts` has its form. */

import type { ClusterStatus } from "../../queue/protocol/mod.ts";
import { explainCluster } from "../explain/cluster.ts";
import { brokerState, isOfUsers, isSilent } from "../explain/cluster_state.ts";
import type { Evidence, GroupLag } from "../explain/evidence.ts";
import { absenceOf } from "../explain/outage.ts";
import type { Moment, ServerMoment } from "../explain/past.ts";
import { healthOfTopics } from "../explain/topic_health.ts";

/** Topics in trouble that are kept by name. */
const MOST_TOPICS = 20;

/** Groups whose lag is kept, and the shortest that is. */
const MOST_GROUPS = 5;
const LEAST_BEHIND_MS = 10_000;

export function momentOf(evidence: Evidence): Moment {
  const [{ level, text }] = explainCluster(evidence);
  const troubled = [...healthOfTopics(evidence)].filter(([, one]) => one.weak + one.stopped > 0)
    .sort(([, left], [, right]) => right.stopped - left.stopped || right.weak - left.weak)
    .slice(0, MOST_TOPICS)
    .map(([topic, { partitions, weak, stopped }]) => [topic, [partitions, weak, stopped]]);
  return {
    said: [level, text],
    servers: serversOf(evidence),
    topics: Object.fromEntries(troubled),
  };
}

function serversOf(evidence: Evidence): Record<string, ServerMoment> {
  const { status } = evidence;
  const servers: Record<string, ServerMoment> = {};
  for (const manager of status.managers) {
    const leads = Number(manager.role === "leader");
    servers[manager.id] = [isSilent(manager) ? "gone" : "alive", leads, 0];
  }
  const damaged = damagedReplicas(status);
  const led = Map.groupBy(status.partitions.filter(isOfUsers), ({ leader }) => leader);
  for (const broker of status.brokers) {
    const { id, replicaId } = broker;
    const isSlow = brokerState(broker, status, false) === "slow";
    const state = absenceOf(id, evidence) ?? (isSlow ? "slow" : "alive");
    // Partitions hear of another leader, or of none, a little later.
    const leads = state === "gone" || state === "silent" ? 0 : led.get(replicaId)?.length ?? 0;
    // A server that is both a manager and a broker has one name for both.
    const [asManager, ledAsManager] = servers[id] ?? ["alive", 0];
    const worse = asManager === "alive" ? state : asManager;
    servers[id] = [worse, ledAsManager + leads, damaged.get(replicaId) ?? 0];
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

/** The parts that differ from those in `before`; null: all are new. */
export function newsIn(moment: Moment, before: Moment | null): Moment {
  const kept = before as Record<string, unknown> | null;
  return Object.fromEntries(
    Object.entries(moment).filter(([part, value]) =>
      JSON.stringify(value) !== JSON.stringify(kept?.[part])
    ),
  );
}

/** The groups that are furthest behind. */
export function behindOf(lags: readonly Omit<GroupLag, "trend">[]): Record<string, number> {
  const long = lags.filter(({ waitedMs }) => (waitedMs ?? 0) >= LEAST_BEHIND_MS)
    .sort((left, right) => right.waitedMs! - left.waitedMs!)
    .slice(0, MOST_GROUPS)
    .map(({ group, topic, waitedMs }) => [`${group} ${topic}`, Math.round(waitedMs!)]);
  return Object.fromEntries(long);
}

/** Whether there is more to keep than other words: these may count seconds. */
export function isEvent(news: Moment, before: Moment | null): boolean {
  return news.servers !== undefined || news.topics !== undefined ||
    news.said?.[0] !== (news.said && before?.said?.[0]);
}
