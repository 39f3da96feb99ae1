/**
 * PURE. This module diagnoses a queue cluster as a whole. Its input is the evidence, which is the
 * observations collected from the cluster's servers (see `evidence.ts`). It returns findings, each
 * of which states a problem, the observation that supports the statement, and a remedy.
 */

import { listed } from "../../base/text/listed.ts";
import {
  type BrokerStatus,
  type ClusterStatus,
  isStorePartition,
  isValuePartition,
  type ManagerStatus,
  type PartitionStatus,
} from "../../protocol/mod.ts";
import { counted, roundedDuration } from "../../base/text/units.ts";
import { explainBackups } from "./findings/backup_findings.ts";
import { codeAndLevel } from "./catalog/mod.ts";
import {
  type BrokerState,
  brokerState,
  closedTopicsText,
  isOutOfContact,
  isUserPartition,
  lowReplicationOf,
  neededBrokers,
  partitionState,
} from "./cluster_state.ts";
import {
  clientCommand,
  joinServerCommand,
  resumeProcessCommand,
  reviveManagerCommand,
  startBrokerCommand,
} from "./remedies/commands.ts";
import { explainServerMetrics, explainTopicMetrics } from "./findings/diagnoses.ts";
import { type Evidence, type Finding, orHealthy } from "./evidence.ts";
import { brokenLinksOf } from "./findings/fitness_findings.ts";
import {
  formerServerOf,
  OLD_MANAGER_REMEDY,
  oldManagerFinding,
  runsOldManager,
} from "./remedies/former_servers.ts";
import { growthOf, isPartOfServer } from "./reports/growth.ts";
import { hasLostData, occupantOf } from "./findings/identities.ts";
import { explainJoinLists } from "./findings/join_lists.ts";
import { canTakeReplicas } from "./remedies/drain_obstacles.ts";
import { missingRoomOf } from "./remedies/missing_room.ts";
import { copyAdvice, copyingSurvivorOf } from "./remedies/recovery_room.ts";
import { explainRoom } from "./findings/room_findings.ts";
import { noMajorityFinding } from "./findings/no_majority.ts";
import { rackToleranceOf } from "./reports/rack_tolerance.ts";
import {
  absenceOf,
  hasEnded,
  isSuspended,
  type Outage,
  outageOf,
  partitionsAtRisk,
} from "./findings/outage.ts";
import { OVERLOAD_ADVICE, overloadOf } from "./findings/overload_findings.ts";
import {
  mergeServerFindings,
  remainingManagers,
  SEE_REPLACEMENT,
} from "./findings/server_findings.ts";
import { explainStore, STORE_NAME } from "./findings/store_findings.ts";
import { certificateAdvice } from "./findings/tls_findings.ts";
import { argumentWord } from "../../base/text/shell_words.ts";
import { bySeverity } from "../../consensus/diagnosis/finding.ts";

/**
 * The advice for a server that responds to clients but cannot reach the managers. Such a server is
 * running, so it must not be started a second time.
 */
const CHECK_NETWORK_ADVICE =
  "Check the server's log and the network between the server and the managers";

const REJOINING_ADVICE =
  "It runs on an empty data directory, and joins again under a new identity by itself. If that " +
  "takes more than a minute, check its log";

/** The advice for a cluster with fewer than three replicas per partition, by replication factor. */
const REPLICATION_ADVICE: Readonly<Record<number, string>> = {
  1: "A crash loses no data, but a disk failure loses all of it. Add a server to get a second " +
    "replica",
  2: "If the first server fails, the cluster stops. Add a third server so that any one server " +
    "can fail",
};

const UNRESPONSIVE_ADVICE =
  "Its process is suspended or hung, or its machine is unreachable or overloaded. End a hung " +
  "process and restart it with its data directory, but give a busy one more CPU time. If the " +
  `machine is permanently lost, replace it ${SEE_REPLACEMENT}. To resume a suspended process, ` +
  "run this on its machine";

/** The maximum number of partitions that a finding lists by name. The rest are only counted. */
const MAX_LISTED_NAMES = 4;

/** Returns all findings about a cluster, with the most severe first. The result is never empty. */
export function explainCluster(evidence: Evidence): Finding[] {
  if (evidence.stale) {
    // The servers' own metrics need no majority, and may show why there is none.
    return [noMajorityFinding(evidence), ...bySeverity(explainServerMetrics(evidence))];
  }
  const { status } = evidence;
  const outage = outageOf(evidence);
  const atRiskPartitions = partitionsAtRisk(evidence);
  const alreadyReported = [
    ...outage?.stopped ?? [],
    ...[...atRiskPartitions.values()].flatMap((names) => [...names]),
  ];
  const findings = [
    ...explainServers(status, evidence, { outage, atRiskPartitions }),
    ...explainServerMetrics(evidence),
    ...tooFewBrokers(evidence),
    ...explainGrowth(evidence),
    ...explainRacks(evidence),
    ...explainRoom(evidence),
    ...explainJoinLists(evidence),
    ...explainClosedCluster(evidence),
    ...explainRestore(evidence),
    ...explainPartitions(evidence, evidence.status.partitions, new Set(alreadyReported)),
    ...explainTopicMetrics(evidence),
    ...explainStore(evidence),
    ...explainBackups(evidence),
  ];
  if (outage === null) return orHealthy(findings, () => [healthyFinding(evidence)]);
  const isCause = ({ subject }: Finding) => outage.causes.has(subject);
  return [
    outageFinding(outage, evidence),
    ...findings.filter(isCause),
    ...damagedLogs(outage, evidence),
    ...bySeverity(findings.filter((finding) => !isCause(finding))),
  ];
}

/** Reports which servers must not fail yet while the cluster grows to three servers. */
export function explainGrowth(evidence: Evidence): Finding[] {
  const { status, ageMs } = evidence;
  const growth = growthOf(status);
  if (growth === null) return [];
  const [advice, command] = growth.needsServer
    ? [REPLICATION_ADVICE[2], joinServerCommand(evidence)]
    : [
      growth.awaitedDeadBrokers.length === 0
        ? "The other servers become voters when they have caught up. To wait for that"
        : "Some partitions cannot add a voting replica without " +
          `${listed(growth.awaitedDeadBrokers)}. Bring back, replace or drain each dead broker. ` +
          "To wait for the voters after that",
      clientCommand(status, "cluster status --wait"),
    ];
  return [{
    ...codeAndLevel("cluster_growing"),
    subject: "cluster",
    text: growth.text.replace(/^the /, "The "),
    fact: `${leaderName(status)}'s metadata and the brokers' heartbeats show this`,
    ageMs,
    advice,
    command,
  }];
}

function explainRacks({ status, ageMs }: Evidence): Finding[] {
  const tolerance = rackToleranceOf(status);
  if (tolerance === null || tolerance.anyRackMayFail) return [];
  return [{
    ...codeAndLevel("rack_must_not_fail"),
    subject: "cluster",
    text: tolerance.reason.replace(/^the /, "The "),
    fact: `${leaderName(status)}'s metadata shows the voters and the --rack of each server`,
    ageMs,
    advice: `${tolerance.advice}. To see the racks`,
    command: clientCommand(status, "cluster status"),
  }];
}

function explainClosedCluster({ status, ageMs }: Evidence): Finding[] {
  if (!status.isClosed) return [];
  return [{
    ...codeAndLevel("cluster_closed"),
    subject: "cluster",
    text: "The cluster is new, and closed to applications",
    fact: "its servers started on empty directories",
    ageMs,
    advice: closedTopicsText(status) === null
      ? "If this is a first installation, run `trilog cluster open`. If it replaces a lost " +
        "cluster, restore the latest backup (see docs/operations/backup-and-restore.md#restore)"
      : "A restore has begun, and opens the cluster when it ends. If it was interrupted, run the " +
        "same command again",
    command: clientCommand(status, "cluster restore FILE"),
  }];
}

/**
 * Reports an unfinished restore. The cluster cannot distinguish a running restore from an
 * interrupted one.
 */
function explainRestore({ status, ageMs }: Evidence): Finding[] {
  const text = closedTopicsText(status);
  if (text === null) return [];
  return [{
    ...codeAndLevel("restore_unfinished"),
    subject: "cluster",
    text,
    fact: `${leaderName(status)}'s metadata shows this`,
    ageMs,
    advice:
      "If the restore was interrupted, resume it with the same file or stream and the same flags, or add --abandon",
    command: clientCommand(status, "cluster restore FILE"),
  }];
}

/**
 * Returns the finding that states the effect of an outage on users. The findings about its causes
 * follow it.
 */
function outageFinding({ text, causes }: Outage, { status, contacts, ageMs }: Evidence): Finding {
  const unreachable = [...causes.keys()].filter((id) =>
    (contacts.get(id)?.failure ?? null) !== null
  );
  const failures = unreachable.map((id) => `${id}: ${contacts.get(id)!.failure}`).sort();
  return {
    ...codeAndLevel("outage"),
    subject: "cluster",
    text,
    fact: failures.length > 0
      ? `direct requests failed (${failures.join("; ")})`
      : `${leaderName(status)}'s metadata and the brokers' heartbeats show this`,
    ageMs: Math.max(ageMs, ...unreachable.map((id) => contacts.get(id)!.ageMs)),
    advice: null,
    command: null,
  };
}

/**
 * Reports the damaged logs that contribute to an outage. If damaged logs are the outage's only
 * cause, this returns nothing, because the findings about the partitions already name those logs.
 */
function damagedLogs({ causes }: Outage, { status, ageMs }: Evidence): Finding[] {
  const damaged = [...causes].filter(([, absence]) => absence === "damaged").map(([id]) => id)
    .sort();
  if (damaged.length === causes.size) return [];
  return damaged.map((id) => ({
    ...codeAndLevel("log_damaged"),
    subject: id,
    text: `The log on ${id} is damaged`,
    fact: `${id} reported the damage to ${leaderName(status)}`,
    ageMs,
    advice: "The replica is rebuilt automatically once the other replicas accept writes",
    command: null,
  }));
}

export function leaderName({ managers }: ClusterStatus): string {
  return managers.find(({ role }) => role === "leader")?.id ?? "a manager";
}

/** Describes the servers and partitions of a cluster in which they have no problem. */
export function healthyFinding(evidence: Evidence): Finding {
  const { status, contacts, ageMs } = evidence;
  const { managers, brokers } = status;
  const partitions = status.partitions.filter(isUserPartition);
  const lowReplication = lowReplicationOf(partitions);
  const count = lowReplication?.count ?? partitions.length;
  const topics = count === 0
    ? "there is no topic yet"
    : `${counted(count, "partition")} ${count === 1 ? "has" : "have"} ` +
      (lowReplication?.text ?? `all ${count === 1 ? "its" : "their"} replicas`);
  const areServers = [...managers, ...brokers].every((candidate) =>
    isPartOfServer(candidate, status)
  );
  const responding = areServers
    ? `${counted(managers.length, "server")} ${managers.length === 1 ? "answers" : "answer"}`
    : `${counted(managers.length, "manager")} and ${counted(brokers.length, "broker")} answer`;
  const [advice, command] = count === 0
    ? ["Create the first topic", clientCommand(status, "topic create NAME")]
    : lowReplication !== null && isPartOfServer(managers[0], status)
    ? [REPLICATION_ADVICE[lowReplication.copies], joinServerCommand(evidence)]
    : [null, null];
  const unchecked = [...contacts].flatMap(([id, { lacksMetrics }]) => lacksMetrics ? [id] : []);
  const caveat = unchecked.length === 0
    ? ""
    : `, but the queues, disk and memory of ${listed(unchecked)} were not checked, because no ` +
      "metrics arrived in time";
  return {
    ...codeAndLevel("healthy"),
    subject: "cluster",
    text: `${responding}, and ${topics}`,
    fact: `${leaderName(status)} leads the managers and is in contact with every server${caveat}`,
    ageMs,
    advice,
    command,
  };
}

/**
 * Returns the findings about some managers and brokers. If the manager and the broker of one
 * `trilog server` are both unavailable, they share one finding.
 */
export function explainServers(
  { managers, brokers }: Pick<ClusterStatus, "managers" | "brokers">,
  evidence: Evidence,
  consequences: Consequences = NO_CONSEQUENCES,
): Finding[] {
  const parts = {
    managers: managers.flatMap((manager) => explainManager(manager, evidence)),
    brokers: brokers.flatMap((broker) => explainBroker(broker, evidence, consequences)),
  };
  const impactOf = (absent: readonly BrokerStatus[]) =>
    describeImpact(absent, evidence.status, consequences);
  // The dashboard at one end of a broken link gets no answer from the other, which needs no restart.
  const linkEnds = brokenLinksOf(evidence).flatMap(({ ends }) => ends);
  const isExplained = (id: string) => linkEnds.includes(id) || overloadOf(id, evidence) !== null;
  return mergeServerFindings(parts, evidence, impactOf)
    .filter(({ code, subject }) => code !== "server_unresponsive" || !isExplained(subject));
}

export function explainManager(manager: ManagerStatus, evidence: Evidence): Finding[] {
  const { status, contacts, ageMs } = evidence;
  const { id, lastHeardMs: lastContactMs } = manager;
  const contact = contacts.get(id);
  const failure = contact?.failure ?? null;
  const isLost = hasLostData("manager", manager, evidence);
  if (!isOutOfContact(manager) && failure === null && !isLost) return [];
  const observation = isLost
    ? `the process at ${manager.address} has another identity`
    : failure !== null
    ? `a direct request to ${id} failed: ${failure}`
    : `${leaderName(status)} has had no contact with it ` +
      `${
        lastContactMs === null ? "since becoming leader" : `for ${roundedDuration(lastContactMs)}`
      }`;
  const others = remainingManagers(id, evidence);
  const isRunning = contact?.failure === null;
  const [advice, command] = connectionRemedy(id, evidence) ?? managerRemedy(manager, evidence);
  const symptom = isLost
    ? "has lost its data"
    : isRunning
    ? `is running, but ${leaderName(status)} cannot reach it`
    : "does not answer";
  const isDown = isOutOfContact(manager) || !others.isMajority;
  return [{
    ...codeAndLevel(isDown ? "server_down" : "server_unresponsive"),
    subject: id,
    text: `Manager ${id} ${symptom}; ${others.text}`,
    fact: observation,
    ageMs: contact?.ageMs ?? ageMs,
    advice,
    command,
  }];
}

/** Returns the remedy for a server that is known to be running, or null for any other. */
function connectionRemedy(id: string, evidence: Evidence): [advice: string, command: null] | null {
  if (isRejoining(id, evidence)) return [REJOINING_ADVICE, null];
  if (overloadOf(id, evidence) !== null) return [OVERLOAD_ADVICE, null];
  const isRunning = evidence.contacts.get(id)?.failure === null;
  const advice = certificateAdvice(id, evidence) ?? (isRunning ? CHECK_NETWORK_ADVICE : null);
  return advice === null ? null : [advice, null];
}

function isRejoining(id: string, evidence: Evidence): boolean {
  const manager = evidence.status.managers.find((candidate) => candidate.id === id);
  return absenceOf(id, evidence) === "lost" ||
    (manager !== undefined && hasLostData("manager", manager, evidence));
}

/** Returns the advice and the command for restarting or replacing a manager. */
function managerRemedy(
  manager: ManagerStatus,
  evidence: Evidence,
): [advice: string, command: string] {
  const { status } = evidence;
  const { id, role } = manager;
  if (isSuspended(id, evidence)) {
    return [UNRESPONSIVE_ADVICE, reviveManagerCommand(manager, evidence)];
  }
  const restartAdvice = `Restart ${id} with its data directory`;
  if (role === "learner") {
    const remove = clientCommand(status, `cluster remove-manager ${argumentWord(id)}`);
    return [`${restartAdvice}. It is not a voter. To remove it if it is permanently lost`, remove];
  }
  return isPartOfServer(manager, status)
    ? [
      `${restartAdvice}. If it is permanently lost, replace it with a new server`,
      joinServerCommand(evidence, id),
    ]
    : [
      `${restartAdvice}. If its disk is lost, replace it with \`trilog cluster replace-manager ` +
      `${argumentWord(id)} NEW=HOST:PORT\`. To restart it`,
      reviveManagerCommand(manager, evidence),
    ];
}

function isOrAre(count: number): string {
  return count === 1 ? "is" : "are";
}

export function explainBroker(
  broker: BrokerStatus,
  evidence: Evidence,
  { outage, atRiskPartitions }: Consequences = NO_CONSEQUENCES,
): Finding[] {
  const { status, contacts, ageMs } = evidence;
  const { id, lastHeartbeatMs, commitMs } = broker;
  const contact = contacts.get(id);
  const state = brokerState(broker, status, false);
  const failure = contact?.failure ?? null;
  const heartbeat = lastHeartbeatMs === null
    ? `${leaderName(status)} has received no heartbeat from it since becoming leader`
    : `${leaderName(status)} received its last heartbeat ${roundedDuration(lastHeartbeatMs)} ` +
      "ago";
  const impact = describeImpact([broker], status, { outage, atRiskPartitions });
  if (runsOldManager(id, evidence)) return [oldManagerFinding(id, impact, evidence)];
  const isRunning = contact?.failure === null;
  const [restart, command] = connectionRemedy(id, evidence) ?? brokerRemedy(broker, evidence);
  const others = status.brokers.filter((other) =>
    other.alive && !other.draining && other !== broker
  );
  // A broker can be drained only if enough other brokers can take its replicas. A broker that holds
  // no replicas (`held` is 0) can be removed instead.
  const mayDrain = (state === "dead" || state === "slow") && !outage?.causes.has(id) &&
    canTakeReplicas(others, status) && missingRoomOf(status, [id]) === null;
  const drain = mayDrain ? clientCommand(status, `cluster drain ${argumentWord(id)}`) : null;
  const [alternativeAdvice, other] = broker.held === 0
    ? ["If it is permanently lost", clientCommand(status, `cluster remove ${argumentWord(id)}`)]
    : ["To rebuild its replicas on other brokers", drain];
  const findingByState: Partial<Record<BrokerState, Finding>> = {
    dead: {
      ...codeAndLevel("server_down"),
      subject: id,
      text: `Broker ${id} is dead; ${impact}`,
      fact: heartbeat,
      ageMs,
      advice: drain === null ? restart : `${restart}. ${alternativeAdvice}`,
      command: drain === null ? command : other,
    },
    slow: {
      ...codeAndLevel("server_slow"),
      subject: id,
      text: `Broker ${id} is slow: a commit takes ${roundedDuration(commitMs ?? 0)}`,
      fact: `${id} reported this in its last heartbeat`,
      ageMs: ageMs + (lastHeartbeatMs ?? 0),
      advice: "Check its disk and " +
        `CPU${drain === null ? "" : ". To move its partitions elsewhere"}`,
      command: drain,
    },
  };
  const finding = findingByState[state];
  if (finding !== undefined) return [finding];
  const isLost = hasLostData("broker", broker, evidence);
  if (state === "alive" && failure === null && !isLost) return [];
  const isCause = outage?.causes.has(id) ?? false;
  const isCertain = isRunning || isCause || (failure !== null && !hasEnded(failure));
  return [{
    ...codeAndLevel(isCause ? "server_down" : "server_unresponsive"),
    subject: id,
    text: `Broker ${id} ${
      isLost ? "has lost its data" : isCause ? "does not answer" : "may be down"
    }; ${impact}`,
    fact: failure === null ? heartbeat : `a direct request to ${id} failed: ${failure}`,
    ageMs: failure === null ? ageMs : contact!.ageMs,
    advice: isCertain ? restart : `${restart} if its process has ended`,
    command,
  }];
}

/** The effects that the unavailable brokers have on partitions. */
interface Consequences {
  readonly outage: Outage | null;
  /** The partitions that one more failure would stop, by unavailable broker; see `partitionsAtRisk`. */
  readonly atRiskPartitions: ReadonlyMap<string, ReadonlySet<string>>;
}
const NO_CONSEQUENCES: Consequences = { outage: null, atRiskPartitions: new Map() };

/** Describes what the absence of a broker, or of all brokers of one server, means for partitions. */
function describeImpact(
  brokers: readonly BrokerStatus[],
  status: ClusterStatus,
  { outage, atRiskPartitions }: Consequences,
): string {
  const isCause = brokers.some(({ id }) => outage?.causes.has(id));
  const atRisk = new Set(brokers.flatMap(({ id }) => [...atRiskPartitions.get(id) ?? []]));
  const sum = (name: "led" | "hosted") => brokers.reduce((sum, broker) => sum + broker[name], 0);
  return (!isCause && describeNextFailure(atRisk, status)) ||
    `it leads ${counted(sum("led"), "partition")} and holds ${counted(sum("hosted"), "replica")}`;
}

/**
 * Describes the effect of one more failure, or returns null if it would stop neither a user partition
 * nor the key-value store.
 */
function describeNextFailure(
  atRiskPartitions: ReadonlySet<string>,
  { partitions }: ClusterStatus,
): string | null {
  const userPartitions = partitions.filter(isUserPartition);
  const atRisk = partitions.filter(({ topic, partition }) =>
    atRiskPartitions.has(`${topic}/${partition}`)
  );
  const atRiskCount = atRisk.filter(isUserPartition).length;
  const affected = [
    ...atRiskCount > 0 ? [`${atRiskCount} of ${userPartitions.length} partitions`] : [],
    ...atRisk.some(isStorePartition) ? ["the key-value store"] : [],
  ];
  return affected.length === 0
    ? null
    : `writes continue, but another failure would stop them for ${affected.join(" and for ")}`;
}

/** Returns the advice and the command for bringing a broker back. */
function brokerRemedy(
  broker: BrokerStatus,
  evidence: Evidence,
): [advice: string, command: string] {
  const { status, contacts, directories } = evidence;
  const failure = contacts.get(broker.id)?.failure ?? null;
  if (failure === null || hasEnded(failure)) {
    const server = formerServerOf(broker.id, evidence);
    const advice = server === null
      ? `Restart ${broker.id} with its data directory`
      : `After \`trilog recover\`, ${server.id} must not run with its old manager. If its disk ` +
        `has survived, ${OLD_MANAGER_REMEDY}. Otherwise replace it with an empty server`;
    return [advice, startBrokerCommand(broker, evidence)];
  }
  const role = isPartOfServer(broker, status) ? "server" : "broker";
  return [UNRESPONSIVE_ADVICE, resumeProcessCommand(role, broker.id, directories)];
}

function tooFewBrokers({ status, ageMs }: Evidence): Finding[] {
  const { length } = status.brokers;
  const needed = neededBrokers(status);
  if (length >= needed) return [];
  return [{
    ...codeAndLevel("too_few_brokers"),
    subject: "cluster",
    text: `Topics need ${counted(needed, "broker")}, and ${length} ` +
      `${isOrAre(length)} registered`,
    fact: `${leaderName(status)}'s list of brokers shows this`,
    ageMs,
    advice: "Start another broker",
    command: "trilog broker --id NAME --listen HOST:PORT --managers " +
      `${status.managers.map(({ address }) => address).join()} --data DIR`,
  }];
}

/**
 * Returns the findings about unhealthy partitions. Partitions with the same problem share one
 * finding.
 */
export function explainPartitions(
  evidence: Evidence,
  partitions: readonly PartitionStatus[],
  alreadyReported: ReadonlySet<string> = new Set(),
): Finding[] {
  const groups = new Map<string, { first: PartitionStatus; reason: string; names: string[] }>();
  const internal = partitions.filter((partition) => !isUserPartition(partition));
  for (const partition of [...partitions.filter(isUserPartition), ...internal]) {
    const reason = partitionReason(partition, evidence);
    if (reason === null) continue;
    const name = `${partition.topic}/${partition.partition}`;
    // The partition is skipped if another finding already covers it, unless it has lost its
    // majority.
    if (alreadyReported.has(name) && !hasLostMajority(partition, evidence)) continue;
    // The key-value store has a finding of its own, because other programs than consumers use it.
    const key = isStorePartition(partition) ? STORE_NAME : reason;
    const group = groups.get(key) ?? { first: partition, reason, names: [] };
    groups.set(key, group);
    // Coordinator partitions are not listed if user partitions have the same problem.
    if (isUserPartition(partition) === isUserPartition(group.first)) group.names.push(name);
  }
  return [...groups.values()].map(({ first, reason, names }) => {
    const omittedCount = names.length - MAX_LISTED_NAMES;
    const namesText = isStorePartition(first)
      ? STORE_NAME
      : !isUserPartition(first)
      ? `The internal topic that stores ${
        isValuePartition(first) ? "the large values of steps" : "consumer groups"
      }`
      : omittedCount > 0
      ? `${names.slice(0, MAX_LISTED_NAMES).join(", ")} and ${omittedCount} more`
      : listed(names);
    const finding = partitionFinding(first, evidence)!;
    const isSingular = names.length === 1 || !isUserPartition(first);
    const text = `${namesText} ${isSingular ? "has" : "have"} ${reason}`;
    if (names.length === 1) return { ...finding, text };
    const command = finding.command &&
      clientCommand(evidence.status, "cluster recover --dry-run");
    return { ...finding, subject: "cluster", text, command };
  });
}

/**
 * Describes a partition's problem as a phrase that follows "has". Returns null if the partition is
 * healthy.
 */
function partitionReason(
  partition: PartitionStatus,
  evidence: Evidence,
): string | null {
  const { status: { brokers }, stuck } = evidence;
  const nameOf = (id: string) => brokers.find(({ replicaId }) => replicaId === id)?.id ?? `(${id})`;
  const { voters, replicas, leader } = partition;
  // The list is computed lazily, because there may be thousands of partitions and most are healthy.
  const missing = () => missingVoters(partition, evidence).map(nameOf).sort();
  const state = partitionState(partition, brokers);
  const stuckPartition = stuck.get(`${partition.topic}/${partition.partition}`);
  if (stuckPartition !== undefined) {
    const missingMembers = stuckPartition.members.filter((name) =>
      !stuckPartition.liveMembers.includes(name)
    )
      .sort();
    return describeLostMajority(stuckPartition.members.length, missingMembers, state === "moving");
  }
  const survivor = copyingSurvivorOf(partition, evidence.status);
  if (survivor !== null) return `no leader until ${survivor.id} has copied the recovered data`;
  switch (state) {
    case "ok":
    case "unknown":
      return null;
    case "starting":
      return "no leader yet: its replicas are being created";
    case "moving":
      return `replicas moving from ${listed(voters.map(nameOf).sort())} to ` +
        listed(replicas.map(nameOf).sort());
    case "degraded": {
      if (missing().length === 0) return "a missing replica without a vote, so writes continue";
      const hasSpareVoter = 2 * (voters.length - missing().length - 1) > voters.length;
      return `a majority without ${listed(missing())}: ` +
        `${hasSpareVoter ? "two more failures" : "one more failure"} may stop writes`;
    }
    case "stalled":
      return !hasLostMajority(partition, evidence)
        ? leader === null
          ? "no leader: the replicas are electing one"
          : `no leader since ${nameOf(leader)} died: the other replicas are electing one`
        : describeLostMajority(voters.length, missing(), false);
  }
}

function missingVoters({ voters, quarantined }: PartitionStatus, { status }: Evidence): string[] {
  return voters.filter((id) =>
    quarantined.includes(id) ||
    status.brokers.find(({ replicaId }) => replicaId === id)?.alive !== true
  );
}

function hasLostMajority(partition: PartitionStatus, evidence: Evidence): boolean {
  if (evidence.stuck.has(`${partition.topic}/${partition.partition}`)) return true;
  return partitionState(partition, evidence.status.brokers) === "stalled" &&
    2 * missingVoters(partition, evidence).length >= partition.voters.length;
}

/**
 * Describes a lost majority. A name in parentheses is a replica id that no longer belongs to any
 * broker.
 */
function describeLostMajority(voters: number, names: readonly string[], isMoving: boolean): string {
  const brokerNames = names.filter((name) => !name.startsWith("("));
  const lost = names.length - brokerNames.length;
  const missing = lost === 0
    ? brokerNames
    : [...brokerNames, `${counted(lost, "replica")} whose data is gone`];
  return `no majority${isMoving ? " in the middle of a move" : ""}: ` +
    `${Math.floor(voters / 2) + 1} of ${voters} replicas are needed, and ` +
    `${listed(missing)} ${isOrAre(names.length)} missing`;
}

/** Returns the finding about one partition, or null if the partition is healthy. */
export function partitionFinding(partition: PartitionStatus, evidence: Evidence): Finding | null {
  const { status, ageMs } = evidence;
  const reason = partitionReason(partition, evidence);
  if (reason === null) return null;
  const state = partitionState(partition, status.brokers);
  const subject = `${partition.topic}/${partition.partition}`;
  const isMajorityLost = hasLostMajority(partition, evidence);
  const log = evidence.stuck.get(subject)?.log;
  const survivor = copyingSurvivorOf(partition, status);
  const code = isMajorityLost || state === "stalled" || survivor !== null
    ? "partition_unavailable"
    : state === "starting" || state === "moving"
    ? "partition_changing"
    : "partition_under_replicated";
  return {
    ...codeAndLevel(code),
    subject,
    text: `${isStorePartition(partition) ? STORE_NAME : subject} has ${reason}`,
    fact: log === undefined
      ? `${leaderName(status)}'s metadata and the brokers' heartbeats show this`
      : `the log on ${log} lists these replicas as voters, and ${leaderName(status)} reports ` +
        "them as unavailable",
    ageMs,
    advice: isMajorityLost || state === "degraded"
      ? adviceFor(partition, evidence, isMajorityLost)
      : survivor && copyAdvice(survivor),
    command: isMajorityLost
      ? clientCommand(status, `cluster recover ${argumentWord(subject)} --dry-run`)
      : null,
  };
}

function isOnlyReplicaDamaged({ voters, quarantined }: PartitionStatus): boolean {
  return voters.length === 1 && quarantined.includes(voters[0]);
}

/**
 * Returns the advice for a partition with missing replicas. A replica with a corrupt log is missing
 * although its broker is running, so a restart would not help.
 */
function adviceFor(
  partition: PartitionStatus,
  evidence: Evidence,
  isMajorityLost: boolean,
): string {
  const { status: { brokers }, stuck } = evidence;
  const { topic, partition: number, voters, replicas, quarantined } = partition;
  if (isOnlyReplicaDamaged(partition)) {
    return "The only replica is damaged. Restart its broker if the disk error has passed. " +
      "Otherwise see what can be salvaged";
  }
  const stuckPartition = stuck.get(`${topic}/${number}`);
  // During a move, the missing replicas may differ from the voters that the managers have recorded.
  const missing =
    stuckPartition?.members.filter((name) => !stuckPartition.liveMembers.includes(name)) ??
      (isMajorityLost ? voters : replicas).map((id) =>
        brokers.find(({ replicaId }) => replicaId === id)?.id ?? `(${id})`
      );
  if (!missing.every((name) => brokers.some(({ id, alive }) => alive && id === name))) {
    const isGone = evidence.status.managers
      .some((one) => missing.includes(one.id) && occupantOf(one, evidence) !== undefined);
    if (!isMajorityLost) return `${isGone ? "Replace" : "Restart"} the missing broker`;
    const revival = missing.some((name) => formerServerOf(name, evidence) !== null)
      ? "Bring back the missing servers without their old manager/ directories"
      : "Restart the missing brokers with their data directories";
    return `${revival}. If their data is permanently lost`;
  }
  if (isMajorityLost) {
    return "The brokers are running, but the logs of the missing replicas are damaged. To see " +
      "what can be recovered";
  }
  const full = brokers.find(({ id, replicaId }) =>
    quarantined.includes(replicaId) && absenceOf(id, evidence) === "full"
  );
  return full === undefined
    ? "The broker is running and rebuilds its damaged replica automatically"
    : `The log on ${full.id} is damaged, and its disk is full. Free some disk space so that ` +
      "the replica can be rebuilt";
}
