/**
 * These mutants bring back the faults that the simulation `mix` has found. Each is killed by the
 * stored plan of the same name, unless it names a test.
 */

import type { Mutant } from "./mutant.ts";

const PLANS = "tests/verify/sim/mix/plans_slow_test.ts";

const FAULTS: readonly (Omit<Mutant, "killers"> & Partial<Mutant>)[] = [
  {
    name: "child-hides-holders-at-blocked-limit",
    file: "lib/queue/coordinator/work_groups/dispatch/ordered_jobs.ts",
    find: "isFresh && room <= 0",
    put: "room <= 0",
    breaks: "At the limit on blocked jobs, a child keeps an ordered group from running any job.",
  },
  {
    name: "restore-refused-by-restarted-broker",
    file: "lib/queue/broker/recovery/partition_backups.ts",
    find: "!partition.isRestoring() && !partition.isAssigned()",
    put: "false",
    breaks: "A restore fails if a broker restarts while its partition is still empty.",
  },
  {
    name: "sqs-partly-stored-batch-refused",
    file: "lib/queue/sqs/actions/sending.ts",
    find: "if (queue.isFifo && temporary !== undefined) throw temporary;",
    put: "if (queue.isFifo && errors.length > 0) throw errors[0];",
    breaks: "A FIFO batch is refused as a whole, although its first messages were stored.",
  },
  {
    name: "sqs-stored-message-reported-as-missing-queue",
    file: "lib/queue/client/connection/unknown_outcomes.ts",
    find: 'error.code === "wrong_cluster"',
    put: '["wrong_cluster", "no_such_topic"].includes(error.code)',
    breaks: "A send gets QueueDoesNotExist, although its message was stored and received.",
  },
  {
    name: "drift-of-a-pause-outvotes-the-clock",
    file: "lib/consensus/multiraft/disciplined_clock.ts",
    find: "if (isDrift) this.correctionMs += driftMs;",
    put: "",
    breaks: "After a pause of hours, old readings of the peers make a tick seconds early.",
  },
  {
    name: "sqs-repeated-visibility-change-refused",
    file: "lib/queue/client/jobs/sqs_queue.ts",
    find: "() => isRepeated = true",
    put: "() => {}",
    breaks: "ChangeMessageVisibility is refused, although it has made its message visible.",
  },
  {
    name: "delayed-deletion-reported-as-missing-schedule",
    file: "lib/queue/client/jobs/schedules.ts",
    find: "existed || !isLost",
    put: "true",
    breaks:
      "A deletion gets no_such_schedule, although its delayed attempt then deletes a new one.",
    killers: ["tests/queue/schedules/schedules_test.ts"],
    filter: "delayed attempt may still arrive",
  },
  {
    name: "delayed-request-outlives-its-id",
    file: "lib/queue/metadata/requests.ts",
    find: "? limits.keptRequests : 0",
    put: "? 0 : 0",
    breaks: "A copy of a request that a paused manager has held takes effect a second time.",
    killers: ["tests/queue/metadata/machine_test.ts"],
    filter: "arrives a day later",
  },
  {
    name: "full-table-hides-children",
    file: "lib/queue/coordinator/work_groups/dispatch/partition_scan.ts",
    find: "table.excessSpans < RESERVE_SPANS",
    put: "false",
    breaks: "Parents that fill the job table wait forever for children that are never scanned.",
    killers: ["tests/queue/steps/step_limits_test.ts"],
    filter: "fill the job table",
  },
  {
    name: "partly-altered-topic-reported-as-refused",
    file: "lib/queue/client/topic_changes.ts",
    find: 'new TrilogError("outcome_unknown", message, { cause })',
    put: "cause",
    breaks: "alterTopic is refused, although it has added partitions.",
    killers: ["tests/queue/client/topic_admin_test.ts"],
    filter: "no part of it",
  },
  {
    name: "deleted-group-reported-as-missing",
    file: "lib/queue/client/jobs/work_group_deletion.ts",
    find: "if (isLost) throw",
    put: "if (false) throw",
    breaks: "The deletion of a work group returns false, although its lost attempt has deleted it.",
    killers: ["tests/queue/client/topic_admin_test.ts"],
    filter: "deletion of a group",
  },
  {
    name: "altered-topic-reported-as-missing",
    file: "lib/queue/client/topic_admin.ts",
    find: "if (!isChanged) throw cause;",
    put: 'if (!isChanged || cause.code === "no_such_topic") throw cause;',
    breaks: "alterTopic reports no_such_topic, although it changed the topic before its deletion.",
    killers: ["tests/queue/client/topic_admin_test.ts"],
    filter: "deleted before its settings are read",
  },
  {
    name: "altered-topic-reported-as-refused",
    file: "lib/queue/client/topic_admin.ts",
    find: "if (!isChanged) throw cause;",
    put: "throw cause;",
    breaks: "alterTopic reports the refusal of its final read, although the topic was changed.",
  },
  {
    name: "delayed-signal-reported-as-missing-job",
    file: "lib/queue/client/steps/job_signals.ts",
    find: "isLost && address === null ? refusalAfterLostAttempt(refusal) : refusal",
    put: "refusal",
    breaks: "A signal gets no_such_job, although its delayed first attempt then reaches the job.",
    killers: ["tests/queue/steps/changes_test.ts"],
    filter: "delayed attempt may still find its job",
  },
  {
    name: "delayed-signal-reported-as-duplicate",
    file: "lib/queue/client/steps/job_signals.ts",
    find: 'outcome === "duplicate" && !isLost',
    put: 'outcome === "duplicate"',
    breaks: "A signal resolves with false, although its delayed first attempt then ends a wait.",
    killers: ["tests/queue/steps/changes_test.ts"],
    filter: "delayed attempt may still be stored",
  },
  {
    name: "full-managers-hide-their-disks",
    file: "lib/monitor/explain/cluster.ts",
    find: "...bySeverity(explainServerMetrics(evidence))]",
    put: "]",
    breaks: "If full disks stop the managers, `explain` names no disk.",
  },
  {
    name: "compaction-reported-as-new-membership",
    file: "lib/queue/broker/links/leader_view.ts",
    find: "Math.min(firstIndex - 1, membershipSince)",
    put: "firstIndex - 1",
    breaks: "Each truncation of a log causes an urgent heartbeat and a write to the metadata.",
    killers: ["tests/queue/broker/leader_view_test.ts"],
    filter: "compaction does not raise",
  },
  {
    name: "lost-outcome-blocks-readers",
    file: "lib/queue/broker/produce/transaction_participant.ts",
    find: "Math.max(STALE_TRANSACTION_MS,",
    put: "Math.max(MAX_TRANSACTION_MS,",
    breaks: "After an unclean recovery, an ended transaction holds up readers for 15 minutes.",
  },
  {
    name: "lost-outcome-blocks-group",
    file: "lib/queue/coordinator/transactions/coordinator.ts",
    find: "sinceMs > STALE_TRANSACTION_MS",
    put: "sinceMs > 45 * STALE_TRANSACTION_MS",
    breaks: "After a salvage, pending offsets keep a group from consuming for 15 minutes.",
  },
  {
    name: "cancelled-parent-blames-retention",
    file: "lib/queue/coordinator/service/step_service.ts",
    find: "!isUnfinished(owner, offset)",
    put: "false",
    breaks:
      "The children of a cancelled job fail with an error about retention, instead of `fenced`.",
  },
  {
    name: "brief-lag-ages-results",
    file: "lib/consensus/multiraft/time_steps.ts",
    find: "options.isMajority(this.laggingServers)",
    put: "false",
    breaks: "If most servers restart just after a sleep, what was written in between expires.",
  },
  {
    name: "expiry-reaches-backdated-results",
    file: "lib/queue/coordinator/work_groups/results/result_tracker.ts",
    find: "const keepMs = machine.keepResultsMs(name);",
    put: "const keepMs = this.keepMsOf(name);",
    breaks: "After a time step, the results of the first five seconds after the jump are deleted.",
    filter: "brief-lag-ages-results",
  },
  {
    name: "unconfirmed-retention-time-deletes",
    file: "lib/queue/broker/retention/retention.ts",
    find: "isConfirmed || partition.space.isFull()",
    put: "true",
    breaks: "A broker without managers deletes messages by a retention time that was raised.",
    killers: ["tests/queue/broker/unconfirmed_retention_test.ts"],
    filter: "deletes by age only after it has reconnected",
  },
  {
    name: "delayed-change-confirms-directory",
    file: "lib/queue/client/connection/topic_directory.ts",
    find: "update?.topics === null ? maxWaitMs : 0",
    put: "maxWaitMs",
    breaks: "After a delayed response, an old retention period applies for five seconds too long.",
    killers: ["tests/queue/client/topic_directory_test.ts"],
    filter: "a delayed change",
  },
];

export const foundByMixMutants: readonly Mutant[] = FAULTS.map((fault) => (
  { killers: [PLANS], filter: fault.name, ...fault }
));
