/** PURE. This module diagnoses a cluster in which some managers respond, but none reaches a majority. */

import { listed } from "../../../base/text/listed.ts";
import { groupedNumber } from "../../../base/text/units.ts";
import type { BrokerStatus, ManagerStatus } from "../../../protocol/mod.ts";
import { codeAndLevel } from "../catalog/mod.ts";
import { isUserPartition } from "../cluster_state.ts";
import { reviveManagerCommand } from "../remedies/commands.ts";
import { hasFullDisk } from "./disk_findings.ts";
import type { Evidence, Finding } from "../evidence.ts";
import { currentVoters, isPartOfServer, votingManagers } from "../reports/growth.ts";
import { hasLostData } from "./identities.ts";
import { hasEnded } from "./outage.ts";
import { certificateAdvice } from "./tls_findings.ts";

const RECOVERY_PAGE = "docs/operations/recovery.md#recover-a-lost-majority";

/** Why the managers have no majority, and what to do about it. */
interface Cause extends Pick<Finding, "advice" | "command"> {
  /** What is known beyond the list of the missing managers. */
  readonly fact?: string;
}

export function noMajorityFinding(evidence: Evidence): Finding {
  const { status, contacts, ageMs } = evidence;
  const voters = votingManagers(status);
  const needed = Math.floor(voters.length / 2) + 1;
  const absences = status.managers.flatMap((manager) => {
    const { id, address } = manager;
    if (hasLostData("manager", manager, evidence)) {
      return [`${id} (${address}) has lost its data, and runs under a new identity`];
    }
    const failure = contacts.get(id)?.failure ?? null;
    return failure === null ? [] : [`${id} (${address}) is unreachable: ${failure}`];
  });
  const { fact, ...remedy } = causeOf(needed, absences.length > 0, evidence);
  const certificate = voters.map(({ id }) => certificateAdvice(id, evidence))
    .find((advice) => advice !== null);
  return {
    ...codeAndLevel("no_majority"),
    subject: "cluster",
    text: `The managers have no majority: ${needed} of ${voters.length} ` +
      `${needed === 1 ? "is" : "are"} needed. Topics, replica placement and group membership ` +
      `cannot change. ${trafficEffect(evidence)}`,
    fact: [...absences, ...fact === undefined ? [] : [fact]].join("; "),
    ageMs,
    ...certificate === undefined ? remedy : { advice: certificate, command: null },
  };
}

/**
 * An unclean recovery is advised only if too few managers are left to elect a leader. Otherwise it
 * would needlessly discard entries that the other managers have.
 */
function causeOf(needed: number, areSomeAbsent: boolean, evidence: Evidence): Cause {
  const { status, contacts } = evidence;
  const intact = votingManagers(status).filter((one) => !hasLostData("manager", one, evidence));
  const unreachable = intact.filter(({ id }) => contacts.get(id)?.failure != null);
  const responding = intact.filter((manager) => !unreachable.includes(manager));
  if (intact.length < needed) {
    const advice = "If a lost disk still works, start its server on that data. Otherwise recover " +
      `from a survivor, which may lose acknowledged writes (see ${RECOVERY_PAGE})`;
    return { advice, command: null };
  }
  if (responding.length < needed) return revival(unreachable, needed - responding.length, evidence);
  const full = namesOf(responding.filter(({ id }) => hasFullDisk(contacts.get(id))));
  if (responding.length - full.length < needed) {
    const fact = `${listed(full)} cannot store entries for lack of disk space`;
    return { fact, advice: `Free some disk space on ${listed(full)}`, command: null };
  }
  const fact = `the${areSomeAbsent ? " other" : ""} managers respond but have not elected a leader`;
  // An empty server knows no user, so it tells only a client with a token who it is.
  const unidentified = namesOf(responding.filter(({ id }) => contacts.get(id)?.lacksMetrics));
  const shortfall = needed - (responding.length - unidentified.length);
  if (shortfall > 0 && shortfall <= unreachable.length) {
    return revival(unreachable, shortfall, evidence);
  }
  const advice = shortfall > 0
    ? `Check whether ${listed(unidentified)} started on an empty disk, which \`trilog explain\` ` +
      `shows with --token-file. If so, see ${RECOVERY_PAGE}. Otherwise check the network`
    : "Check the network between the managers";
  return { fact, advice, command: null };
}

function revival(down: readonly ManagerStatus[], shortfall: number, evidence: Evidence): Cause {
  const names = namesOf(down);
  const choice = shortfall === 1 || shortfall === names.length
    ? names.join(shortfall === 1 ? " or " : " and ")
    : `${shortfall} of ${listed(names)}`;
  return {
    advice: `Bring back ${choice}. Only if a majority is permanently lost, ` +
      `\`trilog recover DIR\` continues from one surviving manager. To bring back ${names[0]}`,
    command: reviveManagerCommand(down[0], evidence),
  };
}

function trafficEffect(evidence: Evidence): string {
  const { status, contacts } = evidence;
  const isLost = (broker: BrokerStatus) => hasLostData("broker", broker, evidence);
  const isGone = (broker: BrokerStatus) =>
    isLost(broker) || hasEnded(contacts.get(broker.id)?.failure ?? "");
  if (status.brokers.some(isLost)) {
    const remaining = new Set(status.brokers.flatMap((one) => isGone(one) ? [] : [one.replicaId]));
    const partitions = status.partitions.filter(isUserPartition);
    const { length } = partitions.map(currentVoters).filter((voters) =>
      2 * voters.filter((id) => remaining.has(id)).length <= voters.length
    );
    const share = `${groupedNumber(length)} of ${groupedNumber(partitions.length)}`;
    if (length > 0) return `Writes have stopped for ${share} partitions`;
  }
  const servers = status.managers.filter((manager) => isPartOfServer(manager, status));
  if (status.brokers.some(isGone) || servers.some(({ id }) => contacts.get(id)?.failure != null)) {
    return "Partitions that need the missing servers for a majority have also stopped";
  }
  // Whatever keeps the managers of these servers apart affects their brokers too.
  return servers.length > 0
    ? "Partitions may have stopped for the same reason"
    : "Producing and consuming continue";
}

function namesOf(managers: readonly ManagerStatus[]): string[] {
  return managers.map(({ id }) => id);
}
