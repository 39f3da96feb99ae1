/**
 * A coordinator's snapshot omits two things that a replay rebuilds: the errors and steps of jobs
 * that wait for their history, and the rate counters of the last leader. An early checkpoint is
 * therefore stored only when later entries have made both unnecessary.
 */

import type { Marks } from "../base/marks.ts";
import type { IsComplete } from "../consensus/multiraft/snapshots/checkpoints.ts";
import type { EarlyCheckpointPolicy } from "../consensus/multiraft/snapshots/early_checkpoints.ts";
import { SPAN_BYTES } from "./coordinator_partition.ts";
import type { GroupMachine } from "./machine.ts";

/** `endDeferrals` asks the leader for the entries of a history, which may be another replica. */
export function checkpointPolicyOf(
  machine: GroupMachine,
  endDeferrals: (topic: string) => void,
  marks?: Marks,
): Pick<EarlyCheckpointPolicy, "stateSize" | "onFrozen" | "watchOmitted"> {
  return {
    stateSize() {
      const { results, failures, records, outbox } = machine;
      return results.bytes + results.idBytes + failures.bytes + records.bytes + outbox.bytes +
        machine.allSharePartitions().reduce(
          (sum, { table }) => sum + table.spanCount * SPAN_BYTES,
          0,
        );
    },
    onFrozen() {
      const topics = machine.results.withUnfinishedHistories()
        .flatMap(([name]) => machine.group(name)?.settings.history?.topic ?? []);
      for (const topic of new Set(topics)) endDeferrals(topic);
    },
    watchOmitted() {
      const [areCopied, areOutdated] = [watchHistories(machine), watchPassedRates(machine)];
      if (!areCopied()) marks?.reach("checkpoint_awaited_history");
      return (logTimeMs) => areCopied() && areOutdated(logTimeMs);
    },
  };
}

/** Returns whether each job that has finished by now has its entry or lies in a gap. */
function watchHistories(machine: GroupMachine): () => boolean {
  const awaited = machine.results.withUnfinishedHistories()
    .map(([name, results]) => ({ name, results, end: results.nextSequence }));
  return () =>
    awaited.every(({ name, results, end }) =>
      machine.results.of(name) !== results || (results.oldestUncopied?.sequence ?? end) >= end
    );
}

/** A round outdates the counters, and so does the end of the longest period that they cover. */
function watchPassedRates(machine: GroupMachine): IsComplete {
  const passed = machine.passedRates;
  if (passed === null) return () => true;
  const periodMs = passed.groups.reduce((longestMs, { group }) => {
    const settings = machine.group(group)?.settings;
    return Math.max(longestMs, settings?.ratePeriodMs ?? 0, settings?.perKey?.rate?.periodMs ?? 0);
  }, 0);
  return (logTimeMs) => machine.passedRates !== passed || logTimeMs >= passed.timeMs + periodMs;
}
