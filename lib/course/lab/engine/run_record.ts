/**
 * This module records the leaders, terms and votes of a run. The page uses them to explain a
 * failure.
 */

import type { Raft } from "../../../consensus/raft/raft.ts";
import type { RecordedState, RecordedVote, Recording } from "../../../verify/failure/recording.ts";

interface GroupRecord {
  readonly states: RecordedState[];
  readonly votes: RecordedVote[];
}

export class RunRecord {
  private readonly groups = new Map<string, GroupRecord>();
  /** The most recent state of each node, keyed by `group/node`. */
  private readonly last = new Map<string, RecordedState>();

  constructor(private readonly nowMs: () => number) {}

  /** Records the state of a node after a step, if it has changed. */
  recordState(group: string, node: string, { role, term }: Pick<Raft, "role" | "term">): void {
    const key = `${group}/${node}`;
    const last = this.last.get(key);
    const isLeader = role === "leader";
    if (last?.isLeader === isLeader && last.term === term) return;
    const atMs = this.nowMs();
    const state = { atMs, server: numberOf(node), up: true, isLeader, term, reaches: [] };
    this.last.set(key, state);
    this.recordOf(group).states.push(state);
    if (role === "candidate") this.recordVote(group, node, node, term);
  }

  recordVote(group: string, voter: string, candidate: string, term: number): void {
    const vote = { voter: numberOf(voter), candidate: numberOf(candidate), term };
    this.recordOf(group).votes.push({ atMs: this.nowMs(), ...vote });
  }

  /**
   * Returns the recording of a Raft group up to the current time. `down` lists the nodes that are
   * not running.
   */
  recording(group: string, failure: string, servers: number, down: readonly string[]): Recording {
    const { states, votes } = this.recordOf(group);
    const endMs = this.nowMs();
    const ended = down.map((node): RecordedState => {
      const last = { isLeader: false, term: 0, reaches: [] };
      return { atMs: endMs, server: numberOf(node), up: false, ...last };
    });
    const common = { title: group, failure, endMs, servers, applied: [], calls: [] };
    return { ...common, states: [...states, ...ended], votes };
  }

  private recordOf(group: string): GroupRecord {
    const record = this.groups.get(group) ?? { states: [], votes: [] };
    this.groups.set(group, record);
    return record;
  }
}

/** Converts a node name to a server number, so that `n1` is server 0. */
function numberOf(node: string): number {
  return Number(/\d+$/.exec(node)?.[0] ?? 1) - 1;
}
