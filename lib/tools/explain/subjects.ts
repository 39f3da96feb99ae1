/** PURE. Explanations of one server or one partition, and of what would stop without some servers. */

import { TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/listed.ts";
import type { BrokerStatus, ManagerStatus, PartitionStatus } from "../../queue/protocol/mod.ts";
import { counted, roundedDuration } from "../cli/units.ts";
import {
  explainBroker,
  explainCluster,
  explainGrowth,
  explainManager,
  explainPartitions,
  leaderName,
  partitionFinding,
} from "./cluster.ts";
import { fewCopies, neededBrokers } from "./cluster_state.ts";
import { byLevel, type Evidence, type Finding } from "./evidence.ts";
import { serverOf } from "./growth.ts";
import { explainLags } from "./lagging.ts";
import { explainGroups } from "./positions.ts";

/** A replica that lacks more entries than a moment's traffic is behind. */
const BEHIND_ENTRIES = 100;

/**
 * What is to be said of `cluster`, a server's name, a topic or `TOPIC/PARTITION`. Throws
 * `no_such_partition` or `invalid_argument` for a subject that does not exist.
 */
export function explainSubject(subject: string, evidence: Evidence): Finding[] {
  if (subject === "cluster" || evidence.stale) return explainCluster(evidence);
  return byLevel([...explainGrowth(evidence), ...explainPart(subject, evidence)]);
}

function explainPart(subject: string, evidence: Evidence): Finding[] {
  const { status } = evidence;
  if (subject.includes("/")) {
    const partition = status.partitions.find((one) => nameOf(one) === subject);
    if (partition !== undefined) return explainPartition(partition, evidence);
    const state = "there is no such partition";
    throw new TrilogError("no_such_partition", `Cannot explain ${subject}: ${state}`);
  }
  const manager = status.managers.find(({ id }) => id === subject);
  const broker = status.brokers.find(({ id }) => id === subject);
  // A server is both.
  const ofServer = [
    ...(manager === undefined ? [] : explainOneManager(manager, evidence)),
    ...(broker === undefined ? [] : explainOneBroker(broker, evidence)),
  ];
  if (ofServer.length > 0) return byLevel(ofServer);
  const partitions = status.partitions.filter(({ topic }) => topic === subject);
  if (partitions.length > 0) return explainTopic(subject, partitions, evidence);
  const state = "no server, topic or TOPIC/PARTITION has this name";
  throw new TrilogError("invalid_argument", `Cannot explain ${subject}: ${state}`);
}

function explainOneManager(manager: ManagerStatus, evidence: Evidence): Finding[] {
  const found = explainManager(manager, evidence);
  if (found.length > 0) return found;
  const { id, role, lastHeardMs, behind } = manager;
  const lag = (behind ?? 0) === 0 ? "" : `, ${counted(behind!, "log record")} behind`;
  const heard = role === "leader" ? "it leads" : heardText(lastHeardMs);
  return [fine(evidence, id, `Manager ${id} is well${lag}`, heard)];
}

function explainOneBroker(broker: BrokerStatus, evidence: Evidence): Finding[] {
  const found = explainBroker(broker, evidence);
  if (found.length > 0) return found;
  const { id, led, hosted, lastHeartbeatMs } = broker;
  const text = `Broker ${id} is well: it leads ${counted(led, "partition")} and holds ` +
    counted(hosted, "replica");
  return [fine(evidence, id, text, heardText(lastHeartbeatMs))];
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
    ...explainGroups(evidence, topic),
    ...explainLags(evidence, topic),
  ];
  if (findings.length > 0) return byLevel(findings);
  const copies = fewCopies(partitions)?.text;
  const text = partitions.length === 1
    ? `${topic} is well: its partition has a leader and ${copies ?? "its replicas"}`
    : `${topic} is well: all ${partitions.length} partitions have leaders and ` +
      (copies ?? "their replicas");
  return [fine(evidence, topic, text, `${leaderName(status)} hears all brokers that hold them`)];
}

function explainPartition(partition: PartitionStatus, evidence: Evidence): Finding[] {
  const { status } = evidence;
  const subject = nameOf(partition);
  const broker = (id: string) => status.brokers.find(({ replicaId }) => replicaId === id);
  const trouble = partitionFinding(partition, evidence);
  const leader = partition.leader === null ? undefined : broker(partition.leader);
  const findings = [...(trouble === null ? [] : [trouble]), ...explainGroups(evidence, subject)];
  for (const id of partition.voters) {
    const voter = broker(id);
    if (voter !== undefined) findings.push(...explainBroker(voter, evidence));
  }
  const progress = evidence.progress.get(subject) ?? [];
  for (const { replicaId, behind, silentMs } of progress) {
    if (behind <= BEHIND_ENTRIES) continue;
    const name = broker(replicaId)?.id ?? replicaId;
    findings.push({
      level: "suspect",
      subject: name,
      text: `The replica on ${name} is ${counted(behind, "log record")} behind`,
      fact: `${leader?.id} leads and last had an answer of it ${
        silentMs === null ? "never" : `${roundedDuration(silentMs)} ago`
      }`,
      ageMs: evidence.ageMs,
      advice: `It catches up by itself while ${name} runs`,
      command: null,
    });
  }
  if (findings.length > 0) return byLevel(findings);
  const others = partition.replicas.flatMap((id) =>
    id === partition.leader ? [] : [broker(id)!.id]
  );
  const copies = others.length > 1
    ? `${listed(others.sort())} follow`
    : others.length === 1
    ? `${others[0]} has a copy and no vote`
    : "and has the only copy";
  const text = `${subject} is well: ${leader?.id} leads it in term ${partition.leaderTerm}, ` +
    copies;
  const most = Math.max(0, ...progress.map(({ behind }) => behind));
  const fact = progress.length === 0
    ? `${leaderName(status)} hears all brokers that hold it`
    : most === 0
    ? `${leader?.id} says that no replica is behind`
    : `${leader?.id} says that no replica is more than ${counted(most, "log record")} behind`;
  return [fine(evidence, subject, text, fact)];
}

/**
 * What would stop and what would go on if the servers of these names stopped now, beside those that
 * are missing already. Throws `invalid_argument` for an unknown name.
 */
export function explainLoss(servers: readonly string[], evidence: Evidence): Finding[] {
  const { status } = evidence;
  const known = [...status.managers, ...status.brokers].map(({ id }) => id);
  const unknown = servers.find((name) => !known.includes(name));
  if (unknown !== undefined) {
    throw new TrilogError("invalid_argument", `Cannot explain ${unknown}: no server has this name`);
  }
  // The brokers of a server's further cores end with it.
  const cores = status.brokers.filter((broker) => servers.includes(serverOf(broker, status)));
  const names = [...servers, ...cores.map(({ id }) => id)];
  const managers = explainManagerLoss(names, evidence);
  const lost: PartitionStatus[] = [];
  const led: PartitionStatus[] = [];
  for (const partition of status.partitions) {
    const down = partition.voters.filter((id) => isDown(id, partition, names, evidence));
    if (2 * (partition.voters.length - down.length) <= partition.voters.length) {
      lost.push(partition);
    } else if (partition.leader !== null && down.includes(partition.leader)) led.push(partition);
  }
  const total = status.partitions.length;
  const fact = `${leaderName(status)}'s metadata of ${counted(total, "partition")} shows this`;
  const brokers = names.filter((name) => status.brokers.some(({ id }) => id === name));
  const findings = [...managers];
  const say = (level: Finding["level"], text: string, advice: string | null = null) =>
    findings.push({
      level,
      subject: "cluster",
      text,
      fact,
      ageMs: evidence.ageMs,
      advice,
      command: null,
    });
  if (lost.length > 0) {
    const topics = [...new Set(lost.map(({ topic }) => topic))];
    const text = `${lost.length} of ${counted(total, "partition")} would have no majority and ` +
      `stop: ${lost.slice(0, 8).map(nameOf).join(", ")}${lost.length > 8 ? ", ..." : ""}`;
    const staying = status.brokers.filter(({ id, alive }) => alive && !names.includes(id));
    const elsewhere = staying.length < neededBrokers(status)
      ? ""
      : `, or move replicas of ${listed(topics)} to other brokers first`;
    say("trouble", text, `Stop them one at a time${elsewhere}`);
  } else if (brokers.length > 0) {
    say("fine", "Every partition would keep a majority and go on");
  }
  if (led.length > 0) {
    say("busy", `${counted(led.length, "partition")} would elect another leader within a second`);
  }
  return byLevel(findings);
}

function explainManagerLoss(names: readonly string[], evidence: Evidence): Finding[] {
  const { managers } = evidence.status;
  const stopped = managers.filter(({ id }) => names.includes(id));
  if (stopped.length === 0) return [];
  const voters = managers.filter(({ role }) => role !== "learner");
  const left = voters.filter((manager) =>
    !names.includes(manager.id) && explainManager(manager, evidence).length === 0
  );
  const enough = 2 * left.length > voters.length;
  const effect = enough
    ? "and stay a majority"
    : "and that is no majority: topics, groups and placements could not change";
  return [{
    level: enough ? "fine" : "trouble",
    subject: "cluster",
    text: `${left.length} of ${voters.length} managers would be left, ${effect}`,
    fact: left.length === 0
      ? "no other manager answers now"
      : `${listed(left.map(({ id }) => id))} ${left.length === 1 ? "answers" : "answer"} now`,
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

function nameOf({ topic, partition }: PartitionStatus): string {
  return `${topic}/${partition}`;
}

function heardText(silentMs: number | null): string {
  return silentMs === null
    ? "the leading manager has not heard it yet"
    : `the leading manager heard it ${roundedDuration(silentMs)} ago`;
}

function fine({ ageMs }: Evidence, subject: string, text: string, fact: string): Finding {
  return { level: "fine", subject, text, fact, ageMs, advice: null, command: null };
}
