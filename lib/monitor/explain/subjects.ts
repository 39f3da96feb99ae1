/**
 * PURE. This module diagnoses a single server, topic or partition. Its input is the evidence (the
 * observations collected from the cluster), and its output is findings (statements with their causes
 * and remedies).
 */

import { TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";
import {
  type BrokerStatus,
  isStorePartition,
  type ManagerStatus,
  type PartitionStatus,
} from "../../protocol/mod.ts";
import { counted, roundedDuration } from "../../base/text/units.ts";
import { codeAndLevel, FINDINGS } from "./catalog/mod.ts";
import {
  explainBroker,
  explainCluster,
  explainGrowth,
  explainManager,
  explainPartitions,
  explainServers,
  leaderName,
  partitionFinding,
} from "./cluster.ts";
import { lowReplicationOf } from "./cluster_state.ts";
import { explainServerMetrics, explainTopicMetrics } from "./findings/diagnoses.ts";
import { type Evidence, type Finding, orHealthy } from "./evidence.ts";
import { serverOf } from "./reports/growth.ts";
import { describeQueues, explainJobs } from "./findings/job_findings.ts";
import { explainGroups } from "./findings/missed_messages.ts";
import {
  explainStore,
  STORE_NAME,
  STORE_SUBJECT,
  storeUsageOf,
  usageText,
} from "./findings/store_findings.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";
import { bySeverity } from "../../consensus/diagnosis/finding.ts";

/**
 * Returns the findings about a subject, which is `cluster`, a server name, a topic, a work group,
 * `TOPIC/PARTITION` or `store`. Throws `no_such_partition` or `invalid_argument` if the subject does
 * not exist.
 */
export function explainSubject(subject: string, evidence: Evidence): Finding[] {
  if (subject === "cluster" || evidence.stale) return explainCluster(evidence);
  return bySeverity([...explainGrowth(evidence), ...explainPart(subject, evidence)]);
}

function explainPart(subject: string, evidence: Evidence): Finding[] {
  const { status } = evidence;
  if (subject.includes("/")) {
    const partition = status.partitions.find((candidate) => partitionLabel(candidate) === subject);
    if (partition !== undefined) return explainPartition(partition, evidence);
    const reason = "there is no such partition";
    throw new TrilogError("no_such_partition", `Cannot explain ${subject}: ${reason}`);
  }
  const manager = status.managers.find(({ id }) => id === subject);
  const broker = status.brokers.find(({ id }) => id === subject);
  if (manager !== undefined || broker !== undefined) {
    return explainOneServer(subject, manager, broker, evidence);
  }
  const partitions = status.partitions.filter(({ topic }) => topic === subject);
  if (partitions.length > 0) {
    const queues = describeQueues(evidence, { topic: subject });
    return [...explainTopic(subject, partitions, evidence), ...queues];
  }
  const scope = { group: subject };
  const groupFindings = [...explainJobs(evidence, scope), ...describeQueues(evidence, scope)];
  if (groupFindings.length > 0) return groupFindings;
  if (subject === STORE_SUBJECT) return explainWholeStore(evidence);
  const reason = "no server, queue, topic, work group or TOPIC/PARTITION has this name";
  throw new TrilogError("invalid_argument", `Cannot explain ${subject}: ${reason}`);
}

function explainOneServer(
  name: string,
  manager: ManagerStatus | undefined,
  broker: BrokerStatus | undefined,
  evidence: Evidence,
): Finding[] {
  const { status } = evidence;
  const findings = explainServerMetrics(evidence, name);
  // A `trilog server` is both a manager and a broker.
  if (manager !== undefined && broker !== undefined) {
    const brokers = status.brokers.filter((candidate) => serverOf(candidate, status) === name);
    findings.unshift(...explainServers({ managers: [manager], brokers }, evidence));
  } else {
    findings.unshift(
      ...manager === undefined
        ? explainBroker(broker!, evidence)
        : explainManager(manager, evidence),
    );
  }
  return orHealthy(findings, () => [
    ...manager === undefined ? [] : [describeHealthyManager(manager, evidence)],
    ...broker === undefined ? [] : [describeHealthyBroker(broker, evidence)],
  ]);
}

function explainWholeStore(evidence: Evidence): Finding[] {
  const partition = evidence.status.partitions.find(isStorePartition);
  if (partition === undefined) {
    const text = `${STORE_NAME} has not been used yet. The cluster creates it on first use`;
    const fact = `${leaderName(evidence.status)}'s metadata shows this`;
    return [healthyFinding(evidence, STORE_SUBJECT, text, fact)];
  }
  const findings = [...explainStore(evidence), ...explainPartition(partition, evidence)];
  const problems = findings.filter(({ level }) => level !== "fine");
  if (problems.length > 0) return problems;
  const usage = storeUsageOf(evidence);
  const [{ text, fact }] = findings;
  const usagePart = usage === null ? "" : `. It has ${usageText(usage)}`;
  return [healthyFinding(evidence, STORE_SUBJECT, text + usagePart, fact)];
}

function describeHealthyManager(manager: ManagerStatus, evidence: Evidence): Finding {
  const { id, role, lastHeardMs: lastContactMs, behind } = manager;
  const lag = (behind ?? 0) === 0 ? "" : `, ${counted(behind!, "log record")} behind`;
  const fact = role === "leader" ? "it is the leader" : lastContactText(lastContactMs);
  return healthyFinding(evidence, id, `Manager ${id} is healthy${lag}`, fact);
}

function describeHealthyBroker(broker: BrokerStatus, evidence: Evidence): Finding {
  const { id, led, hosted, lastHeartbeatMs } = broker;
  const text = `Broker ${id} is healthy: it leads ${counted(led, "partition")} and holds ` +
    counted(hosted, "replica");
  return healthyFinding(evidence, id, text, lastContactText(lastHeartbeatMs));
}

function explainTopic(
  topic: string,
  partitions: readonly PartitionStatus[],
  evidence: Evidence,
): Finding[] {
  const { status } = evidence;
  const voters = new Set(partitions.flatMap(({ voters }) => voters));
  const findings = [
    ...status.brokers.filter(({ replicaId }) => voters.has(replicaId))
      .flatMap((broker) => explainBroker(broker, evidence)),
    ...explainPartitions(evidence, partitions),
    ...explainTopicMetrics(evidence, topic),
  ];
  const replicasText = lowReplicationOf(partitions)?.text;
  const text = partitions.length === 1
    ? `${topic} is healthy: its partition has a leader and ${replicasText ?? "all its replicas"}`
    : `${topic} is healthy: all ${partitions.length} partitions have leaders and ` +
      (replicasText ?? "all their replicas");
  const fact = `${leaderName(status)} receives heartbeats from all brokers that hold them`;
  return orHealthy(findings, () => [healthyFinding(evidence, topic, text, fact)]);
}

function explainPartition(partition: PartitionStatus, evidence: Evidence): Finding[] {
  const { status } = evidence;
  const subject = partitionLabel(partition);
  const broker = (id: string) => status.brokers.find(({ replicaId }) => replicaId === id);
  const trouble = partitionFinding(partition, evidence);
  const leader = partition.leader === null ? undefined : broker(partition.leader);
  const findings = [...(trouble === null ? [] : [trouble]), ...explainGroups(evidence, subject)];
  for (const id of partition.voters) {
    const voter = broker(id);
    if (voter !== undefined) findings.push(...explainBroker(voter, evidence));
  }
  const progress = evidence.progress.get(subject) ?? [];
  for (const { replicaId, behind, unresponsiveMs: sinceContactMs } of progress) {
    if (behind <= FINDINGS.replica_behind.threshold) continue;
    const name = broker(replicaId)?.id ?? replicaId;
    const bound = sinceContactMs === null ? "at least " : "";
    findings.push({
      ...codeAndLevel("replica_behind"),
      subject: name,
      text: `The replica on ${name} is ${bound}${counted(behind, "log record")} behind`,
      fact: `the leader, ${leader?.id}, ` +
        `${
          sinceContactMs === null
            ? "has never received a response from it"
            : `last received a response from it ${roundedDuration(sinceContactMs)} ago`
        }`,
      ageMs: evidence.ageMs,
      advice: `It catches up automatically while ${name} is running`,
      command: null,
    });
  }
  if (findings.length > 0) return bySeverity(findings);
  const others = partition.replicas.flatMap((id) =>
    id === partition.leader ? [] : [broker(id)!.id]
  );
  const replicasText = others.length > 1
    ? `${listed(others.sort())} follow`
    : others.length === 1
    ? `${others[0]} has a non-voting replica`
    : "and has the only replica";
  const label = isStorePartition(partition) ? STORE_NAME : subject;
  const text = `${label} is healthy: ${leader?.id} leads it in term ${partition.leaderTerm}, ` +
    replicasText;
  const maxLag = Math.max(0, ...progress.map(({ behind }) => behind));
  const fact = progress.length === 0
    ? `${leaderName(status)} receives heartbeats from all brokers that hold it`
    : progress.some(({ unresponsiveMs }) => unresponsiveMs === null)
    ? `${leader?.id} has not received a response from every replica yet`
    : maxLag === 0
    ? `${leader?.id} reports that no replica is behind`
    : `${leader?.id} reports that no replica is more than ${counted(maxLag, "log record")} ` +
      "behind";
  return [healthyFinding(evidence, subject, text, fact)];
}

function lastContactText(sinceContactMs: number | null): string {
  return sinceContactMs === null
    ? "the leading manager has had no contact with it yet"
    : `the leading manager was last in contact with it ${roundedDuration(sinceContactMs)} ago`;
}

function healthyFinding({ ageMs }: Evidence, subject: string, text: string, fact: string): Finding {
  return { ...codeAndLevel("healthy"), subject, text, fact, ageMs, advice: null, command: null };
}
