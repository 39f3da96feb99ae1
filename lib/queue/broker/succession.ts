/**
 * The log of one replica goes on in the next epoch of its group, after the majority was lost for
 * good and an operator accepted the loss. The new epoch is another Raft group with this broker as
 * its only voter; the others join it blank. What the old replicas hold stays, set aside.
 *
 * Crash windows: the copy is made under a temporary name, gets its own when it is whole, and counts
 * from the moment when the identity file names it instead of the old one. Until then the start
 * after a crash finds the old epoch's replica, and it is done again; after it, the old one is set
 * aside.
 */

import { sleep } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import { type AssignedReplica, HOMES_TOPIC, type SurveyAnswer } from "../protocol/mod.ts";
import { AppliedState } from "../../consensus/multiraft/applied_state.ts";
import { copyLog } from "../../consensus/storage/log_copy.ts";
import type { LogStore } from "../../consensus/storage/store.ts";
import { NO_MEMBERS } from "../../consensus/raft/membership.ts";
import { PartitionMachine } from "../partition/machine.ts";
import { encodeCommand, type PartitionCommand } from "../partition/commands.ts";
import { COMPACTED_SINCE } from "./compaction.ts";
import type { BrokerContext } from "./rebuilding.ts";
import type { Hosted, ServedPartition } from "./served_partition.ts";

/**
 * The lost replicas may have held elections of which neither the survivor nor the managers heard. Kafka
 * clients ignore a leader whose epoch is below one that they have seen, so terms skip this many.
 */
const SKIPPED_TERMS = 1_000;

/** Makes the replica of the wanted epoch from an older one. */
export async function succeed(
  { self, hosting, clock, node, assignments }: BrokerContext,
  hosted: Hosted,
  assigned: AssignedReplica,
): Promise<void> {
  const { topic, leaderTerm, recovery } = assigned;
  const membership = { ...NO_MEMBERS, voters: [self], nodes: { [self]: node() } };
  const offset = recovery?.endOffset ?? 0;
  const begun = { assignedVersion: assignments.version, rejoinFence: { index: 0, term: 0 } };
  const beginning = { ...assigned, ...begun, bootstrap: membership };
  await hosting.succeed(hosted, beginning, (from, to) =>
    copyLog(from, to, {
      membership,
      term: Math.max(leaderTerm, from.recovered.hardState.term) + SKIPPED_TERMS,
      commands: topic === HOMES_TOPIC ? [] : beginningOf(from, offset).map(encodeCommand),
      pause: () => sleep(clock, 0),
    }));
}

/** The first commands of the new epoch, before any client can write. */
function beginningOf(from: LogStore, offset: number): PartitionCommand[] {
  const { memberships, baseMembership, snapshot } = from.recovered;
  const { membership } = memberships.at(-1) ?? { membership: baseMembership };
  const index = Math.max(from.firstIndex(), (snapshot?.last.index ?? 0) + 1);
  return [
    // The replica may have caught up with a compacted log when the others were lost.
    ...(levelOf(membership) >= COMPACTED_SINCE ? [{ kind: "lose", index } as const] : []),
    // Offsets of lost messages are never given out again.
    { kind: "advance", offset },
  ];
}

const PART_BYTES = 1024 * 1024;

/** What a replica has, known to be committed or not, whether or not its group has a leader. */
export function survey({ machine, replica, home, compaction }: ServedPartition): SurveyAnswer {
  const { term, last, membership: { voters, outgoing } } = replica.status();
  const everything = new PartitionMachine();
  everything.restore(machine.snapshot());
  const state = new AppliedState(everything, replica.applied.meta);
  for (let next = replica.appliedIndex + 1; next <= replica.store.lastIndex();) {
    const entries = replica.repair.read(next, PART_BYTES);
    if (entries === null) {
      const reason = "entries that have rotted are being repaired from another replica";
      throw new TrilogError("unavailable", `Cannot survey ${replica.group} yet: ${reason}`);
    }
    // Homes of groups have no messages.
    if (home === null) { for (const entry of entries) state.take(entry, term); }
    next += entries.length;
  }
  return {
    lastTerm: last.term,
    lastIndex: last.index,
    committedOffset: machine.endOffset,
    endOffset: everything.endOffset,
    quorums: [voters, outgoing].filter((half) => half.length > 0),
    isPartial: compaction() !== null && everything.lowestIndex < replica.store.firstIndex(),
  };
}
