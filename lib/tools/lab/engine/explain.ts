/** Why a node, its timer or an entry is as it is: sentences for what is clicked. */

import { type CellView, EMPTY_DISK, type NodeView } from "./view.ts";
import { type Why, why } from "./why.ts";

/** A node's role and what its timer is for. */
export function explainNode(node: NodeView): Why[] {
  if (node.troubles.includes(EMPTY_DISK)) {
    const text =
      `${node.name} has an empty disk: its vote and its log are gone. So it comes back ` +
      `as a new member, and the leader sends it the log.`;
    return [why("members", text)];
  }
  if (node.state === "down") {
    const text = `${node.name} does not run. Its disk keeps term, vote and log for the next start.`;
    return [why("recovery", text)];
  }
  if (node.state === "paused") {
    const text = `${node.name} is stopped, as by a debugger. It will go on without noticing, so ` +
      `it must read its clock before it uses any state from before the pause.`;
    return [why("checkQuorum", text)];
  }
  return [explainRole(node), explainTimer(node), ...explainLease(node)];
}

function explainRole({ name, role, term, leader, vote, isMember }: NodeView): Why {
  if (role === "leader") {
    const text = `${name} leads term ${term}. All commands go through it: it appends them to its ` +
      `log, copies them to the others and commits what a majority holds.`;
    return why("replication", text);
  }
  if (!isMember) {
    const text =
      `${name} is no voting member: it may receive the log, and its answers do not count.`;
    return why("members", text);
  }
  if (role === "candidate") {
    return why("election", `${name} asks for votes in term ${term}. It voted for itself.`);
  }
  if (role === "pre_candidate") {
    const text = `${name} hears no leader and asks whether it would win an election. Its term ` +
      `stays ${term} until a majority says yes.`;
    return why("preVote", text);
  }
  const voted = vote === null ? "" : ` It voted for ${vote} in this term.`;
  const text = leader === null
    ? `${name} has no leader in term ${term} and waits.`
    : `${name} follows ${leader}, the leader of term ${term}.`;
  return why("terms", text + voted);
}

function explainTimer({ name, role, timer }: NodeView): Why {
  const left = Math.round(timer?.leftMs ?? 0);
  if (role === "leader") {
    const text =
      `${name} sends its next heartbeat in ${left} ms, so that no other node's timer runs out.`;
    return why("replication", text);
  }
  const text = `The election timer of ${name} runs out in ${left} ms. Each wait is drawn again ` +
    `between one and two timeouts, so that two nodes seldom campaign at once. A heartbeat restarts it.`;
  return why("timer", text);
}

function explainLease({ name, leaseMs }: NodeView): Why[] {
  if (leaseMs === null) return [];
  const text = leaseMs > 0
    ? `${name} may answer reads alone for ${Math.round(leaseMs)} ms: until then no other leader ` +
      `can commit anything.`
    : `The lease of ${name} is over: it has to ask a majority before it answers a read.`;
  return [why("lease", text)];
}

/** Why an entry is where it is, and why it counts or does not. */
export function explainCell(cell: CellView, node: NodeView, nodes: readonly NodeView[]): Why[] {
  return [origin(cell), fate(cell, node, nodes)];
}

function origin({ kind, index, term }: CellView): Why {
  if (kind === "noop") {
    const text = `The leader of term ${term} began with this empty entry. Once it is committed, ` +
      `everything before it is too, and the leader may answer reads.`;
    return why("commit", text);
  }
  if (kind === "membership") {
    const text =
      `Entry ${index} holds the list of members. It counts from the moment it is in a log.`;
    return why("members", text);
  }
  const text = `The leader of term ${term} gave this command position ${index}. Where two logs ` +
    `hold the same term at the same position, everything before is the same, too.`;
  return why("consistency", text);
}

function fate(cell: CellView, { name }: NodeView, nodes: readonly NodeView[]): Why {
  const { index, term, state } = cell;
  if (state === "written") {
    const text = `${name} has written entry ${index}, but its disk has not confirmed it. Until ` +
      `then it does not count and is not acknowledged.`;
    return why("durable", text);
  }
  const same = nodes.filter(({ cells }) =>
    cells.some((other) => other.index === index && other.term === term)
  );
  const holders = same.filter(({ synced }) => index <= synced).map(({ name }) => name);
  const held = holders.length === 0
    ? "No disk has it yet."
    : `It is on the disks of ${holders.join(", ")}.`;
  const say = (text: string) => why("commit", `${held} ${text}`);
  if (state === "applied") {
    return say(`It is committed, and ${name} has carried it out. It can never change.`);
  }
  if (state === "committed") return say(`It is committed; ${name} is about to carry it out.`);
  const learned = same.find(({ commit }) => commit >= index);
  if (learned !== undefined) {
    const later = `${name} will from the leader's next message`;
    return say(`${learned.name} has learned that it is committed, and ${later}.`);
  }
  const members = nodes.filter(({ isMember }) => isMember);
  const isMajority =
    2 * members.filter(({ name }) => holders.includes(name)).length > members.length;
  const leader = nodes.find((one) => isLeading(one) && one.term === term);
  if (leader === undefined || !isMajority) {
    return say("No node has learned that it is committed: a later leader may still replace it.");
  }
  const when = `as soon as ${leader.name} has their answers`;
  return say(`That is a majority, in the term of its leader: it is committed ${when}.`);
}

export function isLeading({ role, state }: NodeView): boolean {
  return role === "leader" && state === "running";
}
