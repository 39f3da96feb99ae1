/**
 * PURE. This module diagnoses a bank or a key-value store. Each consists of a single Raft group,
 * and the diagnosis uses the status of every node in that group. The result is a list of findings,
 * which are statements about the group with their causes and remedies.
 */

import { counted } from "../../base/text/units.ts";
import { bySeverity } from "./finding.ts";
import { BEHIND_ENTRIES, GROUP_SEVERITIES, type GroupFinding } from "./catalog.ts";

/** The status that one node reported about itself and the other members. */
export interface NodeState {
  readonly name: string;
  readonly role: string;
  readonly term: number;
  /**
   * The members of the Raft group. `lag` is the number of entries that a member lacks; only the
   * leader reports it.
   */
  readonly members: readonly {
    readonly name: string;
    readonly address: string;
    readonly role: string;
    readonly lag: number | null;
  }[];
}

/**
 * The result of contacting a member directly, which is either its status or the reason for the
 * failure.
 */
export interface ContactedNode {
  readonly name: string;
  readonly address: string;
  readonly answer: NodeState | null;
  readonly failure: string | null;
  /** Whether the command `isolate` has caused the failure. */
  readonly isIsolated?: boolean;
}

/**
 * Returns all findings, with the most severe first. The result is never empty. `firstStatus` is the
 * status of the node that supplied the list of members.
 */
export function explainGroup(
  firstStatus: NodeState,
  nodes: readonly ContactedNode[],
): GroupFinding[] {
  if (nodes.length === 0) return [notBootstrappedFinding(firstStatus)];
  const voters = firstStatus.members.filter(({ role }) => role === "voter");
  const needed = Math.floor(voters.length / 2) + 1;
  const absent = nodes.filter((node) => node.answer === null || hasNoData(node));
  const isAbsent = (name: string) => absent.some((node) => node.name === name);
  const availableVoters = voters.filter(({ name }) => !isAbsent(name)).length;
  if (availableVoters < needed) return [noMajorityFinding(absent, needed, voters.length)];
  const leader =
    nodes.flatMap(({ answer: response }) => response?.role === "leader" ? [response] : [])
      .sort((left, right) => right.term - left.term)[0];
  const remainingText =
    `${counted(availableVoters, "node")} of ${voters.length} ${
      availableVoters === 1 ? "is" : "are"
    } left, ` +
    `and ${needed} ${needed === 1 ? "is" : "are"} needed`;
  const findings = absent.map((node) =>
    absentNodeFinding(node, availableVoters === needed, remainingText)
  );
  if (leader === undefined) findings.push(noLeaderFinding(nodes.length - absent.length));
  const behind = (leader?.members ?? []).filter(({ lag }) => (lag ?? 0) > BEHIND_ENTRIES);
  for (const { name, lag } of behind) {
    if (isAbsent(name)) continue;
    const text = `${name} is ${counted(lag!, "log record")} behind`;
    const fact = `the leader, ${leader!.name}, reports this lag`;
    findings.push(
      finding("node_behind", name, text, fact, "It catches up automatically while it is running"),
    );
  }
  if (findings.length > 0) return bySeverity(findings);
  const text = "Every node answers, and none is behind";
  return [finding("healthy", "cluster", text, `${leader.name} leads in term ${leader.term}`, null)];
}

/**
 * Returns whether a member has lost its data, which it reports as the role `blank`. Such a member
 * responds, but does not vote until the other members have added it back.
 */
function hasNoData({ answer: response }: ContactedNode): boolean {
  return response?.role === "blank";
}

/**
 * Returns the advice for members that were cut off with `isolate`, or null if there are none. They
 * may be running and may have a majority, so neither a restart nor an unclean recovery is advised.
 */
function isolationAdvice(absent: readonly ContactedNode[]): string | null {
  const names = absent.filter(({ isIsolated }) => isIsolated).map(({ name }) => name);
  if (names.length === 0) return null;
  return `Type \`heal\` at this prompt to end the isolation from ${names.join(", ")}`;
}

function absentNodeFinding(
  node: ContactedNode,
  isMajorityAtRisk: boolean,
  remainingText: string,
): GroupFinding {
  const { name, address, failure } = node;
  const code = isMajorityAtRisk ? "server_down" : "server_unresponsive";
  if (hasNoData(node)) {
    const fact = `${name} responds at ${address} that it belongs to no cluster`;
    const advice =
      "The other nodes add it back automatically. If its address has changed, this takes a " +
      "minute";
    return finding(code, name, `${name} has no data; ${remainingText}`, fact, advice);
  }
  return finding(
    code,
    name,
    `${name} does not answer; ${remainingText}`,
    `a direct request to ${name} at ${address} failed: ${failure}`,
    isolationAdvice([node]) ??
      `Restart ${name} with its data directory. If its disk is lost, start it with an empty ` +
        "--data directory",
  );
}

function noMajorityFinding(
  absent: readonly ContactedNode[],
  needed: number,
  voters: number,
): GroupFinding {
  const names = absent.map(({ name }) => name);
  const healAdvice = isolationAdvice(absent);
  return {
    ...finding(
      "no_majority",
      "cluster",
      `There is no majority: ${needed} of ${voters} nodes are needed. Writes are ` +
        "impossible, and so are linearizable reads",
      describeAbsences(absent),
      healAdvice ??
        `Restart ${names.join(" or ")} with its data directory. If a majority is permanently lost`,
    ),
    command: healAdvice === null ? "trilog recover DIR" : null,
  };
}

function describeAbsences(absent: readonly ContactedNode[]): string {
  const reasons = absent.map((node) => {
    const { name, address, failure } = node;
    return `${name} (${address}) ${hasNoData(node) ? "has no data" : `is unreachable: ${failure}`}`;
  });
  return reasons.join("; ");
}

function noLeaderFinding(respondingCount: number): GroupFinding {
  return finding(
    "no_leader",
    "cluster",
    "There is no leader now",
    `none of the ${counted(respondingCount, "node")} that respond is the leader`,
    "The nodes normally elect a leader within a second. If they do not, check the network " +
      "between them",
  );
}

function notBootstrappedFinding({ name }: NodeState): GroupFinding {
  return finding(
    "node_not_joined",
    "cluster",
    `${name} does not belong to a cluster yet`,
    `${name} has no data: it is new, or its data is lost`,
    "If the cluster already exists, the other nodes add this one automatically (after a " +
      "minute if its address has changed); ask one of them for the status. A new cluster " +
      "starts when all nodes in --peers are running",
  );
}

/** Returns a finding of age 0, because all nodes are contacted anew for each diagnosis. */
function finding(
  code: GroupFinding["code"],
  subject: string,
  text: string,
  fact: string,
  advice: string | null,
): GroupFinding {
  return {
    code,
    level: GROUP_SEVERITIES[code],
    subject,
    text,
    fact,
    ageMs: 0,
    advice,
    command: null,
  };
}
