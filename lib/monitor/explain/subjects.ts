/**
 * PURE. This module diagnoses a single server, topic or partition, and predicts what would stop if
 * given servers failed. Its input is the evidence (the observations collected from the cluster),
 * and its output is findings (statements with their causes and remedies).
 */

import { TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";
import {
  type BrokerStatus,
  isStorePartition,
  type ManagerStatus,
  type PartitionStatus,
} from "../../queue/protocol/mod.ts";
import { counted, roundedDuration } from "../../base/text/units.ts";
import { codeAndLevel, type FindingCode, FINDINGS } from "./catalog/mod.ts";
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
import { isUserPartition, lowReplicationOf, neededBrokers } from "./cluster_state.ts";
import { explainServerMetrics, explainTopicMetrics } from "./diagnoses.ts";
import { bySeverity, type Evidence, type Finding, orHealthy } from "./evidence.ts";
import { brokenLinksOf, explainLinks, largestReach } from "./fitness_findings.ts";
import { serverOf } from "./growth.ts";
import { describeQueues, explainJobs } from "./job_findings.ts";
import { explainGroups } from "./missed_messages.ts";
import {
  explainStore,
  STORE_NAME,
  STORE_SUBJECT,
  storeUsageOf,
  usageText,
} from "./store_findings.ts";
import { partitionLabel } from "../../queue/protocol/topics/partition_label.ts";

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

/**
 * Predicts what would stop and what would continue if the named servers stopped now, in addition to
 * the servers that are already unavailable. Throws `invalid_argument` for an unknown name.
 */
export function explainLoss(servers: readonly string[], evidence: Evidence): Finding[] {
  const { status } = evidence;
  const serverNames = [...status.managers, ...status.brokers].map(({ id }) => id);
  const unknown = servers.find((name) => !serverNames.includes(name));
  if (unknown !== undefined) {
    throw new TrilogError("invalid_argument", `Cannot explain ${unknown}: no server has this name`);
  }
  // The extra brokers that a server runs with `--cores` stop together with that server.
  const coreBrokers = status.brokers.filter((broker) => servers.includes(serverOf(broker, status)));
  const names = [...servers, ...coreBrokers.map(({ id }) => id)];
  const managers = explainManagerLoss(names, evidence);
  const { withoutMajority, withoutSpace, needingElection } = affectedPartitions(names, evidence);
  const total = status.partitions.filter(isUserPartition).length;
  const fact = `${leaderName(status)}'s metadata of ${counted(total, "partition")} shows this`;
  const brokers = names.filter((name) => status.brokers.some(({ id }) => id === name));
  const findings = [...managers];
  // A broken link may be the reason why the remaining servers are no majority.
  if (withoutMajority.length > 0 || managers.some(({ level }) => level !== "fine")) {
    findings.push(...explainLinks(evidence));
  }
  const addFinding = (code: FindingCode, text: string, advice: string | null = null) =>
    findings.push({
      ...codeAndLevel(code),
      subject: "cluster",
      text,
      fact,
      ageMs: evidence.ageMs,
      advice,
      command: null,
    });
  if (withoutMajority.length > 0) {
    const topics = [...new Set(withoutMajority.map(({ topic }) => topic))];
    const text = `${countedPartitions(withoutMajority, total)} would have no majority and ` +
      `stop: ${withoutMajority.slice(0, 8).map(partitionLabel).join(", ")}${
        withoutMajority.length > 8 ? ", ..." : ""
      }`;
    const remainingBrokers = status.brokers.filter(({ id, alive }) => alive && !names.includes(id));
    const moveAdvice = remainingBrokers.length < neededBrokers(status)
      ? ""
      : `, or move replicas of ${listed(topics)} to other brokers first`;
    addFinding("would_lose_majority", text, `Stop them one at a time${moveAdvice}`);
    if (withoutMajority.some(isStorePartition)) {
      addFinding(
        "would_lose_majority",
        `${STORE_NAME} would stop, and programs would lose their locks`,
      );
    }
  } else if (brokers.length > 0 && withoutSpace.length === 0) {
    addFinding("healthy", "Every partition would keep a majority and stay available");
  }
  if (withoutSpace.length > 0) {
    const text = `${countedPartitions(withoutSpace, total)} would refuse new data, because no ` +
      "majority of the replicas would have disk space";
    addFinding("would_lose_majority", text, "Free some disk space first");
  }
  if (needingElection.length > 0) {
    addFinding(
      "would_change_leader",
      `${countedPartitions(needingElection)} would elect another leader within a second`,
    );
  }
  return bySeverity(findings);
}

/** Sorts the partitions by what the loss of the named brokers would do to them. */
function affectedPartitions(names: readonly string[], evidence: Evidence) {
  const { status, contacts } = evidence;
  const links = brokenLinksOf(evidence);
  const nameOf = new Map(status.brokers.map(({ replicaId, id }) => [replicaId, id]));
  const withoutMajority: PartitionStatus[] = [];
  const withoutSpace: PartitionStatus[] = [];
  const needingElection: PartitionStatus[] = [];
  for (const partition of status.partitions) {
    const { voters, leader } = partition;
    const down = voters.filter((id) => isDown(id, partition, names, evidence));
    const remaining = voters.filter((id) => !down.includes(id)).map((id) => nameOf.get(id)!);
    const withSpace = remaining.filter((name) => !contacts.get(name)?.disk?.isFull);
    const isMajority = (servers: string[]) => 2 * largestReach(servers, links) > voters.length;
    if (!isMajority(remaining)) withoutMajority.push(partition);
    else if (!isMajority(withSpace)) withoutSpace.push(partition);
    else if (leader !== null && down.includes(leader)) needingElection.push(partition);
  }
  return { withoutMajority, withoutSpace, needingElection };
}

/** Counts the users' partitions, out of `total` if it is given, and the internal ones separately. */
function countedPartitions(partitions: readonly PartitionStatus[], total?: number): string {
  const own = partitions.filter(isUserPartition).length;
  const internal = partitions.length - own;
  const ownText = total === undefined
    ? counted(own, "partition")
    : `${own} of ${counted(total, "partition")}`;
  return listed([
    ...own > 0 ? [ownText] : [],
    ...internal > 0 ? [counted(internal, "internal partition")] : [],
  ]);
}

function explainManagerLoss(names: readonly string[], evidence: Evidence): Finding[] {
  const { managers } = evidence.status;
  const stopped = managers.filter(({ id }) => names.includes(id));
  if (stopped.length === 0) return [];
  const voters = managers.filter(({ role }) => role !== "learner");
  const remainingVoters = voters.filter((manager) =>
    !names.includes(manager.id) && explainManager(manager, evidence).length === 0
  );
  const reach = largestReach(remainingVoters.map(({ id }) => id), brokenLinksOf(evidence));
  const hasMajority = 2 * reach > voters.length;
  const lack = 2 * remainingVoters.length > voters.length
    ? "but no majority could reach each other"
    : "which is not a majority";
  const effect = hasMajority
    ? "which is still a majority"
    : `${lack}: topics, groups and replica placement could not change`;
  return [{
    ...codeAndLevel(hasMajority ? "healthy" : "would_lose_majority"),
    subject: "cluster",
    text: `${remainingVoters.length} of ${voters.length} managers would be left, ${effect}`,
    fact: remainingVoters.length === 0
      ? "no other manager answers now"
      : `${listed(remainingVoters.map(({ id }) => id))} ${
        remainingVoters.length === 1 ? "answers" : "answer"
      } now`,
    ageMs: evidence.ageMs,
    advice: null,
    command: null,
  }];
}

function isDown(
  id: string,
  { quarantined }: PartitionStatus,
  names: readonly string[],
  { status, contacts }: Evidence,
): boolean {
  const broker = status.brokers.find(({ replicaId }) => replicaId === id);
  return broker === undefined || !broker.alive || names.includes(broker.id) ||
    (contacts.get(broker.id)?.failure ?? null) !== null || quarantined.includes(id);
}

function lastContactText(sinceContactMs: number | null): string {
  return sinceContactMs === null
    ? "the leading manager has had no contact with it yet"
    : `the leading manager was last in contact with it ${roundedDuration(sinceContactMs)} ago`;
}

function healthyFinding({ ageMs }: Evidence, subject: string, text: string, fact: string): Finding {
  return { ...codeAndLevel("healthy"), subject, text, fact, ageMs, advice: null, command: null };
}
