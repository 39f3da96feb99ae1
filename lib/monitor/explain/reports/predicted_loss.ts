/** PURE. This module predicts what would stop if given servers failed, for `explain --if-down`. */

import { TrilogError } from "../../../base/errors.ts";
import { listed } from "../../../base/text/listed.ts";
import { counted } from "../../../base/text/units.ts";
import { isStorePartition, type PartitionStatus } from "../../../protocol/mod.ts";
import { partitionLabel } from "../../../protocol/topics/partition_label.ts";
import { codeAndLevel, type FindingCode } from "../catalog/mod.ts";
import { leaderName } from "../cluster.ts";
import { isUserPartition } from "../cluster_state.ts";
import { canTakeReplicas } from "../remedies/drain_obstacles.ts";
import type { Evidence, Finding } from "../evidence.ts";
import { brokenLinksOf, explainLinks, largestReach } from "../findings/fitness_findings.ts";
import { currentVoters, deadServersOf, listNames, serverOf, votingManagers } from "./growth.ts";
import { explainRoomAfterLoss } from "../findings/room_findings.ts";
import { STORE_NAME } from "../findings/store_findings.ts";
import { type Unavailability, VoterAvailability } from "./voter_availability.ts";
import { bySeverity } from "../../../consensus/diagnosis/finding.ts";

const MAX_LISTED_PARTITIONS = 8;

/** The partitions, sorted by what the loss of some brokers would do to them. */
interface Effects {
  readonly withoutMajority: PartitionStatus[];
  readonly withoutSpace: PartitionStatus[];
  /** These keep a majority only with voters that have not caught up, or may not have. */
  readonly awaitingVoters: PartitionStatus[];
  /** Why those voters are not available. */
  readonly reasons: Set<string>;
  readonly needingElection: PartitionStatus[];
}

type Prediction = readonly [code: FindingCode, text: string, advice?: string];

/**
 * Predicts what would stop and what would continue if the named servers stopped now, in addition to
 * the servers that are already unavailable. Throws `invalid_argument` for an unknown name.
 */
export function explainLoss(servers: readonly string[], evidence: Evidence): Finding[] {
  const { status, ageMs } = evidence;
  const serverNames = [...status.managers, ...status.brokers].map(({ id }) => id);
  const unknown = servers.find((name) => !serverNames.includes(name));
  if (unknown !== undefined) {
    throw new TrilogError("invalid_argument", `Cannot explain ${unknown}: no server has this name`);
  }
  // The extra brokers that a server runs with `--cores` stop together with that server.
  const coreBrokers = status.brokers.filter((broker) => servers.includes(serverOf(broker, status)));
  const names = [...servers, ...coreBrokers.map(({ id }) => id)];
  const availability = new VoterAvailability(evidence);
  const managers = explainManagerLoss(names, evidence, availability);
  const effects = effectsOf(names, evidence, availability);
  // A broken link may be the reason why the remaining servers are no majority.
  const stops = effects.withoutMajority.length > 0 ||
    managers.some(({ level }) => level !== "fine");
  const total = status.partitions.filter(isUserPartition).length;
  const fact = `${leaderName(status)}'s metadata of ${counted(total, "partition")} shows this`;
  return bySeverity([
    ...managers,
    ...stops ? explainLinks(evidence) : [],
    ...explainRoomAfterLoss(names, evidence),
    ...predictionsOf(effects, names, evidence).map(([code, text, advice = null]) => (
      { ...codeAndLevel(code), subject: "cluster", text, fact, ageMs, advice, command: null }
    )),
  ]);
}

function predictionsOf(
  { withoutMajority, withoutSpace, awaitingVoters, reasons, needingElection }: Effects,
  names: readonly string[],
  evidence: Evidence,
): Prediction[] {
  const { brokers, partitions } = evidence.status;
  const total = partitions.filter(isUserPartition).length;
  const predictions = predictLostMajorities(withoutMajority, names, evidence);
  if (withoutSpace.length > 0) {
    const text = `${countedPartitions(withoutSpace, total)} would refuse new data, because no ` +
      "majority of the replicas would have disk space";
    predictions.push(["would_lose_majority", text, "Free some disk space first"]);
  }
  if (awaitingVoters.length > 0) {
    const text = `${countedPartitions(awaitingVoters, total)} could stop until a majority has ` +
      `caught up: ${listNames([...reasons])}`;
    predictions.push(["would_lose_majority", text, "Run `trilog cluster status --wait` first"]);
  }
  if (predictions.length === 0 && brokers.some(({ id }) => names.includes(id))) {
    predictions.push(["healthy", "Every partition would keep a majority and stay available"]);
  }
  if (needingElection.length > 0) {
    const text = `${countedPartitions(needingElection)} would elect another leader within a second`;
    predictions.push(["would_change_leader", text]);
  }
  return predictions;
}

function predictLostMajorities(
  stopped: readonly PartitionStatus[],
  names: readonly string[],
  { status }: Evidence,
): Prediction[] {
  if (stopped.length === 0) return [];
  const total = status.partitions.filter(isUserPartition).length;
  const labels = stopped.slice(0, MAX_LISTED_PARTITIONS).map(partitionLabel).join(", ");
  const text = `${countedPartitions(stopped, total)} would have no majority and stop: ${labels}` +
    (stopped.length > MAX_LISTED_PARTITIONS ? " and others" : "");
  const topics = [...new Set(stopped.map(({ topic }) => topic))];
  const others = status.brokers.filter(({ id }) => !names.includes(id));
  const dead = deadServersOf(status).filter((name) => !names.includes(name));
  const first = dead.length > 0
    ? `Bring back ${listNames(dead)} first`
    : names.length === 1
    ? "Stop it only if that outage is acceptable"
    : "Stop them one at a time";
  const alternative = canTakeReplicas(others.filter(({ alive }) => alive), status)
    ? `, or move replicas of ${listed(topics)} to other brokers first`
    : "";
  const storeText = `${STORE_NAME} would stop, and programs would lose their locks`;
  return [
    ["would_lose_majority", text, first + alternative],
    ...stopped.some(isStorePartition) ? [["would_lose_majority", storeText] as const] : [],
  ];
}

function effectsOf(
  names: readonly string[],
  evidence: Evidence,
  availability: VoterAvailability,
): Effects {
  const { status } = evidence;
  const links = brokenLinksOf(evidence);
  const nameOf = new Map(status.brokers.map(({ replicaId, id }) => [replicaId, id]));
  const effects: Effects = {
    withoutMajority: [],
    withoutSpace: [],
    awaitingVoters: [],
    reasons: new Set(),
    needingElection: [],
  };
  for (const partition of status.partitions) {
    const voters = currentVoters(partition)
      .map((id) => ({
        name: nameOf.get(id) ?? "",
        problem: availability.ofReplica(partition, id),
      }));
    const left = voters.filter(({ name, problem }) =>
      !names.includes(name) && problem?.kind !== "down"
    );
    const isMajorityWithout = (...kinds: Unavailability["kind"][]) => {
      const usable = left.filter(({ problem }) =>
        problem === null || !kinds.includes(problem.kind)
      );
      return 2 * largestReach(usable.map(({ name }) => name), links) > voters.length;
    };
    const losesVoter = voters.some(({ name }) => names.includes(name));
    const { leader } = partition;
    if (!isMajorityWithout()) effects.withoutMajority.push(partition);
    else if (!isMajorityWithout("full")) effects.withoutSpace.push(partition);
    else if (losesVoter && !isMajorityWithout("full", "behind", "unconfirmed")) {
      effects.awaitingVoters.push(partition);
      for (const { problem } of left) if (problem !== null) effects.reasons.add(problem.text);
    } else if (leader !== null && !left.some(({ name }) => name === nameOf.get(leader))) {
      effects.needingElection.push(partition);
    }
  }
  return effects;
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

function explainManagerLoss(
  names: readonly string[],
  evidence: Evidence,
  availability: VoterAvailability,
): Finding[] {
  if (!evidence.status.managers.some(({ id }) => names.includes(id))) return [];
  const voters = votingManagers(evidence.status);
  const others = voters.filter(({ id }) => !names.includes(id))
    .map((manager) => ({ id: manager.id, problem: availability.ofManager(manager) }));
  const remaining = others.filter(({ problem }) => problem === null).map(({ id }) => id);
  const lagging = others.flatMap(({ problem }) => problem?.kind === "behind" ? [problem.text] : []);
  const hasMajority = 2 * largestReach(remaining, brokenLinksOf(evidence)) > voters.length;
  const lack = 2 * remaining.length > voters.length
    ? "but no majority could reach each other"
    : "which is not a majority";
  const effect = hasMajority
    ? "which is still a majority"
    : `${lack}: topics, groups and replica placement could not change`;
  const responding = `${listed(remaining)} ${remaining.length === 1 ? "answers" : "answer"} now`;
  const facts = [...remaining.length > 0 ? [responding] : [], ...lagging];
  return [{
    ...codeAndLevel(hasMajority ? "healthy" : "would_lose_majority"),
    subject: "cluster",
    text: `${remaining.length} of ${voters.length} managers would be left, ${effect}`,
    fact: facts.join("; ") || "no other manager answers now",
    ageMs: evidence.ageMs,
    advice: null,
    command: null,
  }];
}
