/**
 * This module produces the explanations that the page shows when the user clicks a node or a log
 * entry.
 */

import { type CellView, EMPTY_DISK, type NodeView } from "./view.ts";
import { type Explanation, why } from "./why.ts";

/** Explains the role of a node and the purpose of its timer. */
export function explainNode(node: NodeView): Explanation[] {
  if (node.faults.includes(EMPTY_DISK)) {
    const text =
      `${node.name} has an empty disk, so its vote and its log are gone. It rejoins as a ` +
      "new member, and the leader sends it the log.";
    return [why("members", text)];
  }
  if (node.state === "down") {
    const text =
      `${node.name} is down. Its disk keeps the term, the vote and the log for the next ` +
      "start.";
    return [why("recovery", text)];
  }
  if (node.state === "paused") {
    const text =
      `${node.name} is suspended, as if by a debugger. It will resume without noticing the ` +
      "pause, so it must check its clock before it relies on any earlier state.";
    return [why("checkQuorum", text)];
  }
  return [explainRole(node), explainTimer(node), ...explainLease(node)];
}

function explainRole({ name, role, term, leader, vote, isMember }: NodeView): Explanation {
  if (role === "leader") {
    const text =
      `${name} leads term ${term}. All commands go through the leader. It appends them to ` +
      "its log, replicates them to the other nodes, and commits them once a majority has " +
      "them.";
    return why("replication", text);
  }
  if (!isMember) {
    const text =
      `${name} is not a voting member. It may receive the log, but its responses do not ` +
      "count towards a majority.";
    return why("members", text);
  }
  if (role === "candidate") {
    return why("election", `${name} asks for votes in term ${term}. It voted for itself.`);
  }
  if (role === "pre_candidate") {
    const text =
      `${name} has no contact with a leader and asks whether it would win an election. Its ` +
      `term stays at ${term} until a majority agrees.`;
    return why("preVote", text);
  }
  const voteText = vote === null ? "" : ` It voted for ${vote} in this term.`;
  const text = leader === null
    ? `${name} has no leader in term ${term} and waits.`
    : `${name} follows ${leader}, the leader of term ${term}.`;
  return why("terms", text + voteText);
}

function explainTimer({ name, role, timer }: NodeView): Explanation {
  const remainingMs = Math.round(timer?.leftMs ?? 0);
  if (role === "leader") {
    const text =
      `${name} sends its next heartbeat in ${remainingMs} ms, so that no other node's election ` +
      "timer expires.";
    return why("replication", text);
  }
  const text =
    `The election timer of ${name} expires in ${remainingMs} ms. Each wait is chosen at random ` +
    "between one and two election timeouts, so two nodes rarely campaign at the same time. A " +
    "heartbeat resets the timer.";
  return why("timer", text);
}

function explainLease({ name, leaseMs }: NodeView): Explanation[] {
  if (leaseMs === null) return [];
  const text = leaseMs > 0
    ? `${name} may answer reads locally for another ${Math.round(leaseMs)} ms, because no ` +
      "other leader can commit anything before then."
    : `The lease of ${name} has expired, so it must contact a majority before it answers a ` +
      "read.";
  return [why("lease", text)];
}

/** Explains where a log entry came from, and whether it is committed. */
export function explainCell(
  cell: CellView,
  node: NodeView,
  nodes: readonly NodeView[],
): Explanation[] {
  return [explainOrigin(cell), explainCommitState(cell, node, nodes)];
}

function explainOrigin({ kind, index, term }: CellView): Explanation {
  if (kind === "noop") {
    const text = `The leader of term ${term} began its term with this empty entry. Once it is ` +
      "committed, all earlier entries are committed too, and the leader may answer reads.";
    return why("commit", text);
  }
  if (kind === "membership") {
    const text =
      `Entry ${index} contains the list of members. It takes effect as soon as it is in a ` +
      "log.";
    return why("members", text);
  }
  const text =
    `The leader of term ${term} appended this command at index ${index}. If two logs have ` +
    "the same term at the same index, all earlier entries are the same too.";
  return why("consistency", text);
}

function explainCommitState(
  cell: CellView,
  { name }: NodeView,
  nodes: readonly NodeView[],
): Explanation {
  const { index, term, state } = cell;
  if (state === "written") {
    const text =
      `${name} has written entry ${index}, but has not synced it to disk yet. Until then, ` +
      "the entry does not count and is not acknowledged.";
    return why("durable", text);
  }
  const nodesWithEntry = nodes.filter(({ cells }) =>
    cells.some((other) => other.index === index && other.term === term)
  );
  const holders = nodesWithEntry.filter(({ synced }) => index <= synced).map(({ name }) => name);
  const holdersText = holders.length === 0
    ? "No disk has it yet."
    : `It is on the disks of ${holders.join(", ")}.`;
  const withHolders = (text: string) => why("commit", `${holdersText} ${text}`);
  if (state === "applied") {
    return withHolders(`It is committed, and ${name} has applied it. It can never change.`);
  }
  if (state === "committed") {
    return withHolders(`It is committed, and ${name} is about to apply it.`);
  }
  const informedNode = nodesWithEntry.find(({ commit }) => commit >= index);
  if (informedNode !== undefined) {
    const laterText = `${name} will find out from the leader's next message`;
    return withHolders(`${informedNode.name} knows that it is committed, and ${laterText}.`);
  }
  const members = nodes.filter(({ isMember }) => isMember);
  const isMajority =
    2 * members.filter(({ name }) => holders.includes(name)).length > members.length;
  const leader = nodes.find((other) => isLeading(other) && other.term === term);
  if (leader === undefined || !isMajority) {
    return withHolders("No node considers it committed, so a later leader may still replace it.");
  }
  const whenText = `as soon as ${leader.name} receives their responses`;
  return withHolders(
    "That is a majority, and the entry is from the leader's own term, so it is committed " +
      `${whenText}.`,
  );
}

export function isLeading({ role, state }: NodeView): boolean {
  return role === "leader" && state === "running";
}
