/**
 * PURE. This module turns the findings about the parts of one `trilog server` into one finding. A
 * server runs a manager and one or more brokers, which fail together, and restarting the server
 * brings all of them back.
 */

import { argumentWord } from "../../../base/text/shell_words.ts";
import type { BrokerStatus, ManagerStatus } from "../../../protocol/mod.ts";
import { codeAndLevel } from "../catalog/mod.ts";
import { brokerState, isOutOfContact } from "../cluster_state.ts";
import { clientCommand, startManagerCommand } from "../remedies/commands.ts";
import type { Evidence, Finding } from "../evidence.ts";
import { isPartOfServer, serverOf, votingManagers } from "../reports/growth.ts";
import { hasLostData, occupantOf } from "./identities.ts";
import { hasEnded } from "./outage.ts";
import { bySeverity } from "../../../consensus/diagnosis/finding.ts";

export const SEE_REPLACEMENT = "(see docs/operations/recovery.md#replace-a-server)";
const SEE_NEW_DISK = "(see docs/operations/recovery.md#replace-a-disk)";

/** The findings about managers and brokers. Each has the name of its manager or broker as subject. */
export interface PartFindings {
  readonly managers: readonly Finding[];
  readonly brokers: readonly Finding[];
}

/** Describes what the absence of some brokers means for the partitions. */
export type DescribeImpact = (brokers: readonly BrokerStatus[]) => string;

/** Returns the findings, with one finding for each server whose manager and broker are both absent. */
export function mergeServerFindings(
  parts: PartFindings,
  evidence: Evidence,
  describeImpact: DescribeImpact,
): Finding[] {
  const { status, contacts } = evidence;
  const merged = new Set<Finding>();
  const isAbsent = (broker: BrokerStatus) =>
    (contacts.get(broker.id)?.failure ?? null) !== null ||
    hasLostData("broker", broker, evidence) ||
    ["dead", "late"].includes(brokerState(broker, status, false));
  const findings = parts.managers.map((managerFinding) => {
    const manager = status.managers.find(({ id }) => id === managerFinding.subject)!;
    if (!isPartOfServer(manager, status)) return managerFinding;
    const brokers = status.brokers.filter((broker) =>
      serverOf(broker, status) === manager.id && isAbsent(broker)
    );
    const brokerFindings = parts.brokers.filter(({ subject }) =>
      brokers.some(({ id }) => id === subject)
    );
    const brokerFinding = brokerFindings.find(({ subject }) => subject === manager.id);
    if (brokerFinding === undefined) return managerFinding;
    for (const finding of brokerFindings) merged.add(finding);
    return {
      ...managerFinding,
      ...codeAndLevel(bySeverity([managerFinding, ...brokerFindings])[0].code),
      text: `Server ${manager.id} ${symptomOf(manager, evidence)}; ${describeImpact(brokers)}. ` +
        `Among the managers, ${remainingManagers(manager.id, evidence).text}`,
      ...remedyOf(manager, [managerFinding, brokerFinding], evidence),
    };
  });
  return [...findings, ...parts.brokers.filter((finding) => !merged.has(finding))];
}

/**
 * Counts the voting managers other than `absentId` that respond. Returns whether they are a
 * majority, and a text that states how many are left and how many are needed.
 */
export function remainingManagers(
  absentId: string,
  { status, contacts }: Evidence,
): { isMajority: boolean; text: string } {
  const voters = votingManagers(status);
  const remaining = voters.filter((other) =>
    other.id !== absentId && !isOutOfContact(other) &&
    (contacts.get(other.id)?.failure ?? null) === null &&
    !hasLostData("manager", other, { status, contacts })
  ).length;
  const needed = Math.floor(voters.length / 2) + 1;
  const text = `${remaining} ${remaining === 1 ? "other is" : "others are"} left and ` +
    `${needed} ${needed === 1 ? "is" : "are"} needed`;
  return { isMajority: remaining >= needed, text };
}

function symptomOf(manager: ManagerStatus, { status, contacts }: Evidence): string {
  const { id } = manager;
  if (hasLostData("manager", manager, { status, contacts })) return "has lost its data";
  const occupant = occupantOf(manager, { status, contacts });
  if (occupant !== undefined) return `is gone, and ${occupant.id} runs at its address`;
  if (contacts.get(id)?.failure === null) {
    return "is running, but the other servers cannot reach it";
  }
  const broker = status.brokers.find((candidate) => candidate.id === id)!;
  return brokerState(broker, status, false) === "dead" ? "is dead" : "does not answer";
}

/**
 * Returns the remedy for a server. If its process has ended, the command restarts it, and the
 * advice quotes the commands that replace or remove its manager and its broker, in case the server
 * is permanently lost.
 */
function remedyOf(
  manager: ManagerStatus,
  findings: readonly Finding[],
  evidence: Evidence,
): Pick<Finding, "advice" | "command"> {
  const occupant = occupantOf(manager, evidence);
  if (occupant !== undefined) return succession(manager, occupant, evidence);
  const failure = evidence.contacts.get(manager.id)?.failure;
  if (failure === null || (failure !== undefined && !hasEnded(failure))) {
    return { advice: findings[0].advice, command: findings[0].command };
  }
  const restart = startManagerCommand(manager, evidence);
  const alternatives = findings.filter(({ command }) => command !== null && command !== restart)
    .map(({ command }) => `\`${command}\``);
  const action = manager.role === "learner" ? "remove" : "replace";
  return {
    advice: `Restart ${manager.id} with its data directory. If only its disk is lost, run the ` +
      `same command on an empty directory ${SEE_NEW_DISK}. If it is permanently lost, ${action} ` +
      `it with ${alternatives.join(" and ")} ${SEE_REPLACEMENT}. To restart it`,
    command: restart,
  };
}

/** The occupant may already hold replicas, so the remedy keeps it and retires the old name. */
function succession(
  { id }: ManagerStatus,
  occupant: ManagerStatus,
  { status }: Evidence,
): Pick<Finding, "advice" | "command"> {
  const successor = `${occupant.id}=${occupant.address}`;
  const replace = `cluster replace-manager ${argumentWord(id)} ${argumentWord(successor)}`;
  const drain = `trilog cluster drain ${argumentWord(id)}`;
  const remove = `trilog cluster remove ${argumentWord(id)}`;
  return {
    advice: "A server that starts on an empty directory without its old --id joins under a new " +
      `name. Let ${occupant.id} replace ${id}, and then run \`${drain}\` and \`${remove}\` ` +
      `${SEE_REPLACEMENT}. To replace it`,
    command: clientCommand(status, replace),
  };
}
