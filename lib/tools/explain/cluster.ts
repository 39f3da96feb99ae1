/** PURE. Why a queue cluster is not well: each statement with its fact and with what helps. */

import { listed } from "../../base/listed.ts";
import type {
  BrokerStatus,
  ClusterStatus,
  ManagerStatus,
  PartitionStatus,
} from "../../queue/protocol/mod.ts";
import { counted, roundedDuration, roundedSize } from "../cli/units.ts";
import {
  type BrokerState,
  brokerState,
  closedTopicsText,
  fewCopies,
  isOfUsers,
  isSilent,
  neededBrokers,
  partitionState,
} from "./cluster_state.ts";
import { clientCommand, joinServer, resumeProcess, startBroker, startManager } from "./commands.ts";
import { byLevel, type Evidence, type Finding } from "./evidence.ts";
import { growthOf, isOfServer } from "./growth.ts";
import { explainLags } from "./lagging.ts";
import { absenceOf, hasEnded, type Outage, outageOf, weakenedBy } from "./outage.ts";
import { explainGroups } from "./positions.ts";

/** A disk with less space is about to be full, or is full to a log. */
const LEAST_FREE_BYTES = 2 ** 30;
const FULL_BYTES = 16 * 2 ** 20;

/** For a server that answers and is not heard by the managers: it must not be started twice. */
const CHECK_NETWORK = "Check the network between it and the managers, and its log";

/** What so many copies are worth, by their number. */
const MORE_COPIES: Readonly<Record<number, string>> = {
  1: "A kill loses nothing, a lost disk all. Another server keeps another copy",
  2: "If the first server fails, the cluster stops. With a third server any one may fail",
};

const HANGS = "Its process is stopped or hangs, or its machine is cut off. One that hangs has to " +
  "be ended first, and then started on its data. On its machine, this lets a stopped one go on";

/** Names that are written out; the rest is a number. */
const MOST_NAMES = 4;

/** All that is to be said of a cluster, the worst first; never empty. */
export function explainCluster(evidence: Evidence): Finding[] {
  if (evidence.stale) return [withoutMajority(evidence)];
  const { status } = evidence;
  const outage = outageOf(evidence);
  const weakened = weakenedBy(evidence);
  const told = [...outage?.stopped ?? [], ...[...weakened.values()].flatMap((names) => [...names])];
  const findings = [
    ...status.managers.flatMap((manager) => explainManager(manager, evidence)),
    ...status.brokers.flatMap((broker) => explainBroker(broker, evidence, { outage, weakened })),
    ...fullDisks(evidence),
    ...tooFewBrokers(evidence),
    ...explainGrowth(evidence),
    ...explainRestore(evidence),
    ...explainPartitions(evidence, evidence.status.partitions, new Set(told)),
    ...explainGroups(evidence),
    ...explainLags(evidence),
  ];
  if (outage === null) return findings.length > 0 ? byLevel(findings) : [allIsWell(evidence)];
  const isCause = ({ subject }: Finding) => outage.causes.has(subject);
  return [
    effectOf(outage, evidence),
    ...findings.filter(isCause),
    ...damagedLogs(outage, evidence),
    ...byLevel(findings.filter((finding) => !isCause(finding))),
  ];
}

/** Says which servers may not fail yet, while the cluster grows to three servers. */
export function explainGrowth({ status, ageMs }: Evidence): Finding[] {
  const growth = growthOf(status);
  if (growth === null) return [];
  const [advice, command] = growth.needsServer ? [MORE_COPIES[2], joinServer(status)] : [
    "The other servers get their votes when they have caught up. To wait for that",
    clientCommand(status, "cluster status --wait"),
  ];
  return [{
    level: "busy",
    subject: "cluster",
    text: growth.text.replace(/^the /, "The "),
    fact: `${leaderName(status)}'s metadata and the brokers' heartbeats show this`,
    ageMs,
    advice,
    command,
  }];
}

/** The cluster cannot tell a restore that is running from one that was interrupted. */
function explainRestore({ status, ageMs }: Evidence): Finding[] {
  const text = closedTopicsText(status);
  if (text === null) return [];
  return [{
    level: "busy",
    subject: "cluster",
    text,
    fact: `${leaderName(status)}'s metadata show this`,
    ageMs,
    advice: "If the restore was interrupted, resume it with the same file, or add --abandon",
    command: clientCommand(status, "cluster restore FILE"),
  }];
}

/** What people notice; its causes follow. */
function effectOf({ text, causes }: Outage, { status, contacts, ageMs }: Evidence): Finding {
  const asked = [...causes.keys()].filter((id) => (contacts.get(id)?.failure ?? null) !== null);
  const failures = asked.map((id) => `${id}: ${contacts.get(id)!.failure}`).sort();
  return {
    level: "trouble",
    subject: "cluster",
    text,
    fact: failures.length > 0
      ? `they were asked directly (${failures.join("; ")})`
      : `${leaderName(status)}'s metadata and the brokers' heartbeats show this`,
    ageMs: Math.max(ageMs, ...asked.map((id) => contacts.get(id)!.ageMs)),
    advice: null,
    command: null,
  };
}

/** Where something else is to be done first; what is lost for good has findings of its own. */
function damagedLogs({ causes }: Outage, { status, ageMs }: Evidence): Finding[] {
  const damaged = [...causes].filter(([, why]) => why === "damaged").map(([id]) => id).sort();
  if (damaged.length === causes.size) return [];
  return damaged.map((id) => ({
    level: "trouble",
    subject: id,
    text: `The log on ${id} is damaged`,
    fact: `${id} has said so to ${leaderName(status)}`,
    ageMs,
    advice: "It is copied again by itself once the others take writes",
    command: null,
  }));
}

export function leaderName({ managers }: ClusterStatus): string {
  return managers.find(({ role }) => role === "leader")?.id ?? "a manager";
}

function allIsWell({ status, ageMs }: Evidence): Finding {
  const { managers, brokers } = status;
  const partitions = status.partitions.filter(isOfUsers);
  const few = fewCopies(partitions);
  const count = few?.count ?? partitions.length;
  const topics = count === 0
    ? "there is no topic yet"
    : `${counted(count, "partition")} ${count === 1 ? "has" : "have"} ` +
      (few?.text ?? `${count === 1 ? "its" : "their"} replicas`);
  const areServers = [...managers, ...brokers].every((one) => isOfServer(one, status));
  const answer = areServers
    ? `${counted(managers.length, "server")} ${managers.length === 1 ? "answers" : "answer"}`
    : `${counted(managers.length, "manager")} and ${counted(brokers.length, "broker")} answer`;
  const [advice, command] = count === 0
    ? ["Create the first topic", clientCommand(status, "topic create NAME")]
    : few !== null && isOfServer(managers[0], status)
    ? [MORE_COPIES[few.copies], joinServer(status)]
    : [null, null];
  return {
    level: "fine",
    subject: "cluster",
    text: `${answer}, and ${topics}`,
    fact: `${leaderName(status)} leads the managers and hears all of them`,
    ageMs,
    advice,
    command,
  };
}

/** Managers answer, but none of them reaches a majority. */
function withoutMajority(evidence: Evidence): Finding {
  const { status, contacts, ageMs } = evidence;
  const isRefusing = ({ id }: ManagerStatus) => contacts.get(id)?.failure != null;
  const voters = status.managers.filter(({ role }) => role !== "learner");
  const needed = Math.floor(voters.length / 2) + 1;
  const answering = voters.filter((manager) => !isRefusing(manager)).length;
  const silent = status.managers.filter(isRefusing);
  const reasons = silent.map(({ id, address }) =>
    `${id} (${address}) cannot be asked: ${contacts.get(id)!.failure}`
  );
  // Those that answer can elect a leader: to recover one of them would lose what the others have.
  const isLost = answering < needed;
  if (!isLost) {
    reasons.push(
      `${silent.length === 0 ? "the" : "the other"} managers answer, and elect no leader`,
    );
  }
  const messages = status.brokers.some(({ id }) => hasEnded(contacts.get(id)?.failure ?? "")) ||
      silent.some((one) => isOfServer(one, status))
    ? "Partitions that need the missing servers for a majority have stopped, too"
    : "Producing and consuming go on";
  return {
    level: "trouble",
    subject: "cluster",
    text:
      `The managers have no majority: ${needed} of ${voters.length} ${isOrAre(needed)} needed. ` +
      `Topics, placements and the members of groups cannot change. ${messages}`,
    fact: reasons.join("; "),
    ageMs,
    advice: isLost
      ? "If most of them are lost for good, `trilog recover DIR` goes on with one. Else bring back " +
        silent.map(({ id }) => id).join(needed - answering === 1 ? " or " : " and ")
      : "Check the network between the managers",
    command: isLost ? bringBack(silent[0], evidence) : null,
  };
}

export function explainManager(manager: ManagerStatus, evidence: Evidence): Finding[] {
  const { status, contacts, ageMs } = evidence;
  const { id, lastHeardMs } = manager;
  const contact = contacts.get(id);
  const refused = contact?.failure ?? null;
  if (!isSilent(manager) && refused === null) return [];
  const seen = refused !== null
    ? `${id} was asked directly: ${refused}`
    : `${leaderName(status)} has not heard it for ${
      lastHeardMs === null ? "as long as it leads" : roundedDuration(lastHeardMs)
    }`;
  const voters = status.managers.filter(({ role }) => role !== "learner");
  const others =
    voters.filter((other) =>
      other.id !== id && !isSilent(other) && (contacts.get(other.id)?.failure ?? null) === null
    ).length;
  const needed = Math.floor(voters.length / 2) + 1;
  const runs = contact?.failure === null;
  const [advice, command] = runs ? [CHECK_NETWORK, null] : returnOf(manager, evidence);
  const what = runs ? `runs, and ${leaderName(status)} does not hear it` : "does not answer";
  return [{
    level: isSilent(manager) || others < needed ? "trouble" : "suspect",
    subject: id,
    text: `Manager ${id} ${what}; ${others} ${others === 1 ? "other is" : "others are"} left and ` +
      `${needed} ${isOrAre(needed)} needed`,
    fact: seen,
    ageMs: contact?.ageMs ?? ageMs,
    advice,
    command,
  }];
}

/** What brings a manager back or takes its place, and the command for it. */
function returnOf(
  manager: ManagerStatus,
  evidence: Evidence,
): [advice: string, command: string] {
  const { status } = evidence;
  const { id, role } = manager;
  if (isStopped(id, evidence)) return [HANGS, bringBack(manager, evidence)];
  const start = `Start ${id} again on its data`;
  if (role === "learner") {
    const remove = clientCommand(status, `cluster remove-manager ${id}`);
    return [`${start}. It has no vote; if it is gone for good`, remove];
  }
  return isOfServer(manager, status)
    ? [`${start}. If it is gone for good, another server takes its place`, joinServer(status, id)]
    : [
      `If its disk is lost, \`trilog cluster replace-manager ${id} NEW=HOST:PORT\` puts another one ` +
      `in its place. Else start ${id} again on its data`,
      bringBack(manager, evidence),
    ];
}

/** It takes connections, and does not answer. */
function isStopped(id: string, { contacts }: Evidence): boolean {
  const failure = contacts.get(id)?.failure ?? null;
  return failure !== null && !hasEnded(failure);
}

function bringBack(manager: ManagerStatus, evidence: Evidence): string {
  if (!isStopped(manager.id, evidence)) return startManager(manager, evidence);
  const role = isOfServer(manager, evidence.status) ? "server" : "manager";
  return resumeProcess(role, manager.id, evidence.directories);
}

function isOrAre(count: number): string {
  return count === 1 ? "is" : "are";
}

export function explainBroker(
  broker: BrokerStatus,
  evidence: Evidence,
  { outage, weakened }: Consequences = NO_CONSEQUENCES,
): Finding[] {
  const { status, contacts, ageMs } = evidence;
  const { id, led, hosted, lastHeartbeatMs, commitMs } = broker;
  const contact = contacts.get(id);
  const state = brokerState(broker, status, false);
  const refused = contact?.failure ?? null;
  const heartbeat = lastHeartbeatMs === null
    ? `${leaderName(status)} has had no heartbeat of it since it leads`
    : `${leaderName(status)} had its last heartbeat ${roundedDuration(lastHeartbeatMs)} ago`;
  const has = (!outage?.causes.has(id) && nextFailure(weakened.get(id), status)) ||
    `it leads ${counted(led, "partition")} and holds ${counted(hosted, "replica")}`;
  const runs = contact?.failure === null;
  const [restart, command] = restartOf(broker, evidence);
  const others = status.brokers.filter((other) =>
    other.alive && !other.draining && other !== broker
  );
  // Its replicas need other brokers to go to.
  const drain = others.length < neededBrokers(status) || outage?.causes.has(id)
    ? null
    : clientCommand(status, `cluster drain ${id}`);
  const [instead, other] = broker.held === 0
    ? ["If it is gone for good", clientCommand(status, `cluster remove ${id}`)]
    : ["To rebuild its replicas on other brokers", drain];
  const said: Partial<Record<BrokerState, Finding>> = {
    dead: {
      level: "trouble",
      subject: id,
      text: `Broker ${id} is dead; ${has}`,
      fact: heartbeat,
      ageMs,
      advice: drain === null ? restart : `${restart}. ${instead}`,
      command: drain === null ? command : other,
    },
    slow: {
      level: "suspect",
      subject: id,
      text: `Broker ${id} is slow: a commit takes ${roundedDuration(commitMs ?? 0)} there`,
      fact: `the last heartbeat of ${id} says so`,
      ageMs: ageMs + (lastHeartbeatMs ?? 0),
      advice: `Check its disk and processor${
        drain === null ? "" : ". To move its partitions elsewhere"
      }`,
      command: drain,
    },
  };
  const finding = said[state];
  if (finding !== undefined) return [finding];
  if (state === "alive" && refused === null) return [];
  const isCause = outage?.causes.has(id) ?? false;
  const isCertain = runs || isCause || (refused !== null && !hasEnded(refused));
  return [{
    level: isCause ? "trouble" : "suspect",
    subject: id,
    text: `Broker ${id} ${isCause ? "does not answer" : "may be down"}; ${has}`,
    fact: refused === null ? heartbeat : `${id} was asked directly: ${refused}`,
    ageMs: refused === null ? ageMs : contact!.ageMs,
    advice: isCertain ? restart : `${restart} if its process has ended`,
    command,
  }];
}

/** What has become of partitions without some brokers. */
interface Consequences {
  readonly outage: Outage | null;
  /** See `weakenedBy`. */
  readonly weakened: ReadonlyMap<string, ReadonlySet<string>>;
}
const NO_CONSEQUENCES: Consequences = { outage: null, weakened: new Map() };

/** What the next failure would do; null: nothing to partitions of users. */
function nextFailure(
  weakened: ReadonlySet<string> = new Set(),
  { partitions }: ClusterStatus,
): string | null {
  const own = partitions.filter(isOfUsers);
  const weak = own.filter(({ topic, partition }) => weakened.has(`${topic}/${partition}`)).length;
  return weak === 0
    ? null
    : `writes go on, and another failure would stop them for ${weak} of ${own.length} partitions`;
}

/** What brings a broker back, and the command for it. */
function restartOf(
  broker: BrokerStatus,
  { status, contacts, directories }: Evidence,
): [advice: string, command: string | null] {
  const failure = contacts.get(broker.id)?.failure;
  if (failure === null) return [CHECK_NETWORK, null];
  if (failure === undefined || hasEnded(failure)) {
    return [
      `Start ${broker.id} again on its data`,
      startBroker(status, broker, directories?.get(broker.id)),
    ];
  }
  const role = isOfServer(broker, status) ? "server" : "broker";
  return [HANGS, resumeProcess(role, broker.id, directories)];
}

/** Servers whose disks are about to be full. */
function fullDisks({ status, contacts }: Evidence): Finding[] {
  return [...contacts].flatMap(([id, { freeBytes, ageMs }]): Finding[] => {
    if (freeBytes === null || freeBytes >= LEAST_FREE_BYTES) return [];
    // A manager has no messages: to delete some would not help it.
    const broker = status.brokers.find((one) => one.id === id);
    const largest = status.partitions.filter(({ voters }) =>
      voters.includes(broker?.replicaId ?? "")
    )
      .reduce<PartitionStatus | null>(
        (most, one) => one.sizeBytes > (most?.sizeBytes ?? 0) ? one : most,
        null,
      );
    return [{
      level: freeBytes < FULL_BYTES ? "trouble" : "suspect",
      subject: id,
      text: `The disk of ${id} has ${roundedSize(freeBytes)} left: without room it takes no writes`,
      fact: `${id} was asked directly`,
      ageMs,
      advice: largest === null
        ? "Make room on it"
        : `Make room on it, or keep less of a topic: ${largest.topic} takes most there`,
      command: largest === null
        ? null
        : clientCommand(status, `topic alter ${largest.topic} --retention-bytes SIZE`),
    }];
  });
}

function tooFewBrokers({ status, ageMs }: Evidence): Finding[] {
  const { length } = status.brokers;
  const needed = neededBrokers(status);
  if (length >= needed) return [];
  return [{
    level: "trouble",
    subject: "cluster",
    text: `Topics need ${counted(needed, "broker")}, and ${length} ` +
      `${isOrAre(length)} registered`,
    fact: `${leaderName(status)} has the list of brokers`,
    ageMs,
    advice: "Start another one",
    command: "trilog broker --id NAME --listen HOST:PORT --managers " +
      `${status.managers.map(({ address }) => address).join()} --data DIR`,
  }];
}

/** Those of the partitions that are not well; those with the same reason together. */
export function explainPartitions(
  evidence: Evidence,
  partitions: readonly PartitionStatus[],
  told: ReadonlySet<string> = new Set(),
): Finding[] {
  const groups = new Map<string, { first: PartitionStatus; names: string[] }>();
  const internal = partitions.filter((partition) => !isOfUsers(partition));
  for (const partition of [...partitions.filter(isOfUsers), ...internal]) {
    const reason = partitionReason(partition, evidence);
    if (reason === null) continue;
    const name = `${partition.topic}/${partition.partition}`;
    // A broker's finding says it, or the managers do not know yet that what it waits for is gone.
    if (told.has(name) && !reason.startsWith("no majority")) continue;
    const group = groups.get(reason) ?? { first: partition, names: [] };
    groups.set(reason, group);
    // What keeps users' partitions from their work needs no second finding.
    if (isOfUsers(partition) === isOfUsers(group.first)) group.names.push(name);
  }
  return [...groups].map(([reason, { first, names }]) => {
    const left = names.length - MOST_NAMES;
    const shown = !isOfUsers(first)
      ? "What consumer groups need"
      : left > 0
      ? `${names.slice(0, MOST_NAMES).join(", ")} and ${left} more`
      : listed(names);
    const finding = partitionFinding(first, evidence)!;
    const isOne = names.length === 1 || !isOfUsers(first);
    const text = `${shown} ${isOne ? "has" : "have"} ${reason}`;
    if (names.length === 1) return { ...finding, text };
    const command = finding.command &&
      clientCommand(evidence.status, "cluster recover --dry-run");
    return { ...finding, subject: "cluster", text, command };
  });
}

/** What a partition has that it should not have, after "has"; null where it is well. */
function partitionReason(
  partition: PartitionStatus,
  { status: { brokers }, stuck }: Evidence,
): string | null {
  const nameOf = (id: string) => brokers.find(({ replicaId }) => replicaId === id)?.id ?? `(${id})`;
  const { voters, replicas, quarantined, leader } = partition;
  const isMissing = (id: string) =>
    quarantined.includes(id) || brokers.find(({ replicaId }) => replicaId === id)?.alive !== true;
  // Not asked for where all is well, as with most of thousands of partitions.
  const missing = () => voters.filter(isMissing).map(nameOf).sort();
  const needed = Math.floor(voters.length / 2) + 1;
  const state = partitionState(partition, brokers);
  const lost = stuck.get(`${partition.topic}/${partition.partition}`);
  if (lost !== undefined) {
    const gone = lost.members.filter((name) => !lost.living.includes(name)).sort();
    return withoutQuorum(lost.members.length, gone, state === "moving");
  }
  switch (state) {
    case "ok":
    case "unknown":
      return null;
    case "starting":
      return "no leader yet: its replicas are being made";
    case "moving":
      return `replicas on the way from ${listed(voters.map(nameOf).sort())} to ` +
        listed(replicas.map(nameOf).sort());
    case "degraded":
      return `a majority, but not ${listed(missing())}: one more failure may stop writes`;
    case "stalled":
      return voters.length - missing().length >= needed
        ? leader === null
          ? "no leader: the replicas elect one"
          : `no leader yet after ${nameOf(leader)} died: the others elect one`
        : withoutQuorum(voters.length, missing(), false);
  }
}

/** A name in parentheses is the identity of a data directory that no broker has any more. */
function withoutQuorum(voters: number, names: readonly string[], isMoving: boolean): string {
  const present = names.filter((name) => !name.startsWith("("));
  const lost = names.length - present.length;
  const missing = lost === 0
    ? present
    : [...present, `${counted(lost, "replica")} whose data is gone`];
  return `no majority${isMoving ? " in the middle of a move" : ""}: ` +
    `${Math.floor(voters / 2) + 1} of ${voters} replicas are needed, and ` +
    `${listed(missing)} ${isOrAre(names.length)} missing`;
}

/** The finding about one partition; null where it is well. */
export function partitionFinding(partition: PartitionStatus, evidence: Evidence): Finding | null {
  const { status, ageMs } = evidence;
  const reason = partitionReason(partition, evidence);
  if (reason === null) return null;
  const state = partitionState(partition, status.brokers);
  const subject = `${partition.topic}/${partition.partition}`;
  const isLost = reason.startsWith("no majority");
  const log = evidence.stuck.get(subject)?.log;
  return {
    level: !isLost && (state === "starting" || state === "moving") ? "busy" : "trouble",
    subject,
    text: `${subject} has ${reason}`,
    fact: log === undefined
      ? `${leaderName(status)}'s metadata and the brokers' heartbeats show this`
      : `the log of ${log} names these replicas, and ${leaderName(status)} misses them`,
    ageMs,
    advice: isLost || state === "degraded" ? adviceFor(partition, evidence, isLost) : null,
    command: isLost ? clientCommand(status, `cluster recover ${subject} --dry-run`) : null,
  };
}

/** A replica whose log has rotted is missing although its broker runs: a restart does not help. */
function adviceFor(partition: PartitionStatus, evidence: Evidence, isLost: boolean): string {
  const { status: { brokers }, stuck } = evidence;
  const { topic, partition: number, voters, quarantined } = partition;
  const lost = stuck.get(`${topic}/${number}`);
  // In the middle of a move others than these voters may be missing.
  const missing = lost?.members.filter((name) => !lost.living.includes(name)) ??
    voters.map((id) => brokers.find(({ replicaId }) => replicaId === id)?.id ?? `(${id})`);
  if (!missing.every((name) => brokers.some(({ id, alive }) => alive && id === name))) {
    return isLost
      ? "Start the missing brokers again on their data. If that is lost for good"
      : "Start the missing broker again";
  }
  if (isLost) {
    return "The brokers run, and the logs of the missing replicas are damaged. To see what is left";
  }
  const full = brokers.find(({ id, replicaId }) =>
    quarantined.includes(replicaId) && absenceOf(id, evidence) === "full"
  );
  return full === undefined
    ? "The broker runs, and copies its damaged replica again by itself"
    : `The log on ${full.id} is damaged, and its disk is full: with room it is copied again`;
}
