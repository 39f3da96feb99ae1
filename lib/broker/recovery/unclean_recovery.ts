/**
 * This module implements a broker's part in an unclean recovery. After a partition has permanently
 * lost its majority and an operator has accepted the loss of data, the log of one surviving replica
 * continues in the next epoch. The new epoch is a separate Raft group whose only voter is this
 * broker, and the other replicas join it with empty logs. The files of the old replicas are set
 * aside, except that a completely copied log is removed if space is short (`copy_room.ts`). If the
 * log is corrupt, only its intact part is copied (`salvage.ts`).
 *
 * A crash at any point is safe. The log is copied under a temporary name and renamed when the copy
 * is complete. The copy takes effect when it replaces the old replica in the identity file. After a
 * crash before that point, the next start finds the replica of the old epoch and copies it again.
 * After a crash past that point, it sets the old replica aside, or completes its removal.
 */

import { sleep } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import {
  commandsForDeletedEntries,
  recoveryCommandLevel,
} from "../migrations/recovery_commands.ts";
import { isMessagePartition } from "../replicas/replica_start.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { type AssignedReplica, type SurveyResponse } from "../../protocol/mod.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";
import { AppliedState } from "../../consensus/multiraft/applied_state.ts";
import { restoreState } from "../../consensus/multiraft/snapshots/state_stream.ts";
import { isCorrupt } from "../../consensus/storage/recovery/corrupt_file.ts";
import { copyLog, type LogSource } from "../../consensus/storage/recovery/log_copy.ts";
import type { LogStore } from "../../consensus/storage/store.ts";
import type { Entry } from "../../consensus/raft/types.ts";
import { NO_MEMBERS } from "../../consensus/raft/membership.ts";
import { PartitionMachine } from "../../partition/machine.ts";
import { encodeCommand, type PartitionCommand } from "../../partition/commands.ts";
import { rollAfterMs } from "../../partition/retention_plan.ts";
import type { BrokerContext } from "./rebuilding.ts";
import { planSalvage } from "./salvage.ts";
import { type HostedReplica, ServedPartition } from "../served_partition.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";

/**
 * The number of Raft terms that the new epoch skips. The lost replicas may have held elections that
 * neither the survivor nor the managers know about, and Kafka clients ignore a leader whose epoch
 * is lower than one that they have seen.
 */
export const SKIPPED_TERMS = 1_000;

/**
 * Creates the replica of the assigned epoch from the replica of an older epoch. A corrupt log is
 * salvaged, because a recovery that the managers have recorded cannot be withdrawn. A `disposable`
 * log is removed after a complete copy, even if the disk has room for it.
 */
export async function continueInNewEpoch(
  { self, hosting, clock, node, assignments, logger, marks }: BrokerContext & {
    readonly logger: Logger;
  },
  hosted: HostedReplica,
  assigned: AssignedReplica,
  intactLog: "complete" | "disposable" = "complete",
): Promise<void> {
  const { leaderTerm, recovery, settings } = assigned;
  const membership = { ...NO_MEMBERS, voters: [self], nodes: { [self]: node() } };
  const fields = { assignedVersion: assignments.version, rejoinFence: { index: 0, term: 0 } };
  const initial = { ...assigned, ...fields, bootstrap: membership };
  const holdsMessages = isMessagePartition(assigned);
  const yieldNow = () => sleep(clock, 0);
  // The offsets of lost messages are never reused.
  const advance = { kind: "advance", offset: recovery?.endOffset ?? 0 } as const;
  const copy = (from: LogSource, to: LogStore, commands: readonly PartitionCommand[]) => {
    to.limitSegments({
      rollAfterMs: rollAfterMs(settings),
      retainedBytes: settings.retentionBytes,
    });
    return copyLog(from, to, {
      membership,
      term: Math.max(leaderTerm, from.recovered.hardState.term) + SKIPPED_TERMS,
      commands: holdsMessages
        ? [...commands, advance].map(encodeCommand)
        : hosting.internalRecoveryEntries(assigned),
      commandLevel: recoveryCommandLevel(assigned),
      yieldNow,
    });
  };
  const copyIntact = (from: LogStore, to: LogStore) => {
    if (holdsMessages) requireMessagesOfBase(from);
    return copy(from, to, commandsForDeletedEntries(from));
  };
  const salvage = async () => {
    const { outcome, source } = await planSalvage(
      hosting.logDirectoryOf(hosted),
      holdsMessages,
      yieldNow,
      hosting.limits,
    );
    marks?.reach("log_salvaged");
    logger.warn("salvaging the intact part of a corrupt log", {
      partition: partitionLabel(assigned),
      ...outcome,
      lostOffsets: outcome.lostOffsets.map(({ from, to }) => `${from}-${to - 1}`).join(","),
    });
    return source;
  };
  try {
    if (hosted.manifest.state === "open") {
      const open = () => hosting.openLogOf(hosted);
      return await hosting.continueInNewEpoch(hosted, initial, open, copyIntact, intactLog);
    }
  } catch (thrown) {
    if (!isCorrupt(thrown) || hosting.get(assigned.raftGroupId) !== hosted) throw thrown;
  }
  const copySalvaged = (from: LogSource, to: LogStore) => copy(from, to, []);
  await hosting.continueInNewEpoch(hosted, initial, salvage, copySalvaged, "salvaged");
}

/**
 * Throws `corrupt` if the base names messages beyond the end of the log. That is the case while a
 * replica is catching up with a salvaged log.
 */
function requireMessagesOfBase(from: LogStore): void {
  const { snapshot, last } = from.recovered;
  if (snapshot === null) return;
  const machine = new PartitionMachine();
  machine.history.attach(from.history);
  using reader = from.openSnapshot(snapshot.last.index)!;
  restoreState(machine, reader.parts());
  const lacksCopies = [...machine.compactedBatches].some(({ index }) => index > last.index);
  if (!lacksCopies && machine.offsetFrom(last.index + 1) === machine.endOffset) return;
  const message = `Cannot copy the log of ${from.identity.group}: it lacks some of its messages`;
  throw new TrilogError("corrupt", message);
}

const READ_BYTES = 1024 * 1024;

/**
 * Describes a replica's log, including entries that are not known to be committed. The managers use
 * this "survey" to choose a replica for an unclean recovery, so the function must work without a
 * leader.
 */
export function survey(served: ServedReplica): SurveyResponse {
  if (served instanceof ServedPartition) return surveyPartition(served);
  // The entries hold no messages, but reading them detects corruption.
  forEachUnapplied(served.replica, () => {});
  return { ...surveyLog(served.replica), committedOffset: 0, endOffset: 0, isPartial: false };
}

/** Surveys a message partition by applying the rest of its log to a copy of its state machine. */
export function surveyPartition({ machine, replica, compaction }: ServedPartition): SurveyResponse {
  const { term } = replica.status();
  const copy = machine.copy();
  const state = new AppliedState(copy, replica.applied.meta);
  forEachUnapplied(replica, (entry) => state.apply(entry, term));
  return {
    ...surveyLog(replica),
    committedOffset: machine.endOffset,
    endOffset: copy.endOffset,
    isPartial: compaction() !== null && copy.lowestIndex < replica.store.firstIndex(),
  };
}

function surveyLog(replica: Replica): Pick<SurveyResponse, "lastTerm" | "lastIndex" | "quorums"> {
  const { last, membership: { voters, outgoing } } = replica.status();
  const quorums = [voters, outgoing].filter((voterSet) => voterSet.length > 0);
  return { lastTerm: last.term, lastIndex: last.index, quorums };
}

function forEachUnapplied(replica: Replica, visit: (entry: Entry) => void): void {
  for (let next = replica.appliedIndex + 1; next <= replica.store.lastIndex();) {
    const entries = replica.repair.read(next, READ_BYTES);
    if (entries === null) {
      const reason = "corrupt entries are being repaired from another replica";
      throw new TrilogError(
        "unavailable",
        `Cannot report the end of ${replica.group} for a recovery yet: ${reason}`,
      );
    }
    for (const entry of entries) visit(entry);
    next += entries.length;
  }
}
