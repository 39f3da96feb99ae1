/** PURE. This module reads the state of job records and of the outbox from the metrics of a server. */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { postponementReason } from "../../../protocol/jobs/job_versions.ts";

/** The records and the outbox of a group with steps, as its coordinator reports them. */
export interface StepReport {
  readonly server: string;
  readonly group: string;
  /** The limit that holds the group back, or null. */
  readonly heldBackBy: string | null;
  readonly recordsBytes: number;
  readonly deadRecordsBytes: number;
  /** The part of the room for new jobs that dead jobs hold. */
  readonly deadRatio: number;
  /** The limit for all groups of the coordinator partition, and the share of it that is in use. */
  readonly limitBytes: number;
  readonly usedRatio: number;
  /** The size of the values on the disk, and the part of it that dead jobs keep. */
  readonly largeValueBytes: number;
  readonly deadLargeValueBytes: number;
  /** The jobs with a stored failure or large values that no worker of the group supports. */
  readonly postponedJobs: number;
  /** The jobs that do not match their handler, with the reason of one. Null stands for none. */
  readonly held: ObstructedJobs | null;
  readonly stopped: ObstructedJobs | null;
  /** The jobs for which only workers with too low a version have asked. */
  readonly needHigherVersion: ObstructedJobs | null;
  /** The jobs that wait for cancelled jobs with their ids, with the address of one of the latter. */
  readonly replacements: { readonly count: number; readonly awaited: string } | null;
  readonly outboxBytes: number;
  /** The receiver to which nothing could be sent for the longest time, or null. */
  readonly failing: ReceiverEvent | null;
  readonly droppedMessages: number;
  /** The deleted topic of the last dropped message, or null. */
  readonly lastDrop: ReceiverEvent | null;
}

export interface ObstructedJobs {
  readonly count: number;
  readonly reason: string;
}

interface ReceiverEvent {
  readonly receiver: string;
  readonly ageMs: number;
}

export function stepReportsIn(server: string, families: readonly MetricFamily[]): StepReport[] {
  const byGroup = (name: string) => {
    const samples = families.find((family) => family.name === `trilog_jobs_${name}`)?.samples ?? [];
    return new Map(samples.map((sample) => [labelOf(sample.labels, "group"), sample]));
  };
  const [held, failing, drops, outbox, dropped, records, dead, limit, used] = [
    ...["held_back", "outbox_failing_seconds", "since_dropped_message_seconds", "outbox_bytes"],
    ...["dropped_messages_total", "records_bytes", "dead_records_bytes", "records_limit_bytes"],
    "records_used_ratio",
  ].map(byGroup);
  const deadRatios = byGroup("dead_records_ratio");
  const [values, deadValues] = ["large_values_bytes", "dead_large_values_bytes"].map(byGroup);
  const postponed = byGroup("need_newer_worker");
  const replacements = byGroup("await_cancelled");
  const obstructed = ["held", "stopped", "need_higher_version"].map(byGroup);
  const groups = [held, failing, drops, deadRatios, values, postponed, replacements, ...obstructed]
    .flatMap((samples) => [...samples.keys()]);
  return [...new Set(groups)].map((group) => {
    const valueIn = (samples: typeof held) => samples.get(group)?.value ?? 0;
    const eventIn = (samples: typeof held) => {
      const sample = samples.get(group);
      if (sample === undefined) return null;
      return { receiver: labelOf(sample.labels, "receiver"), ageMs: sample.value * 1_000 };
    };
    const [heldJobs, stopped, needHigherVersion] = obstructed.map((samples) => {
      const { labels = [], value: count = 0 } = samples.get(group) ?? {};
      const version = labelOf(labels, "needed_version");
      const reason = version ? postponementReason(Number(version)) : labelOf(labels, "reason");
      return count > 0 ? { count, reason } : null;
    });
    const waiting = replacements.get(group);
    return {
      server,
      group,
      heldBackBy: valueIn(held) > 0 ? labelOf(held.get(group)!.labels, "reason") : null,
      recordsBytes: valueIn(records),
      deadRecordsBytes: valueIn(dead),
      deadRatio: valueIn(deadRatios),
      limitBytes: valueIn(limit),
      usedRatio: valueIn(used),
      largeValueBytes: valueIn(values),
      deadLargeValueBytes: valueIn(deadValues),
      postponedJobs: valueIn(postponed),
      held: heldJobs,
      stopped,
      needHigherVersion,
      replacements: waiting
        ? { count: waiting.value, awaited: labelOf(waiting.labels, "address") }
        : null,
      outboxBytes: valueIn(outbox),
      failing: eventIn(failing),
      droppedMessages: valueIn(dropped),
      lastDrop: eventIn(drops),
    };
  });
}
