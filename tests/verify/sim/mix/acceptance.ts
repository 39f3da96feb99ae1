/**
 * This module lists the faults by which the simulation `mix` is measured. A review found each of
 * them, and a mutant of `tests/mutants` brings it back.
 */

export const FAULT_CLASSES = {
  limit: "a limit meets a feature",
  permission: "a permission check is overtaken",
  stale: "a stale cache or a reused name",
  retry: "a retry or a partial outcome",
  gap: "a gap in the offsets",
  single: "one failure breaks a guarantee",
} as const;

export interface KnownFault {
  /** The commit that fixed the fault. */
  readonly commit: string;
  readonly mutant: string;
  readonly class: keyof typeof FAULT_CLASSES;
  /** What a seed must draw for the fault to appear, as `trilog sim --with` takes it. */
  readonly features: readonly string[];
  /** The reason why no seed can find it. */
  readonly outside?: string;
}

export const KNOWN_FAULTS: readonly KnownFault[] = [
  {
    commit: "4f66f064",
    mutant: "awaited-signal-refused-at-limit",
    class: "limit",
    features: ["steps.tiny_records", "signal"],
  },
  {
    commit: "c51a7a6c",
    mutant: "early-signals-withhold-their-jobs",
    class: "limit",
    features: ["steps.tiny_records", "signal", "one_server"],
  },
  {
    commit: "20f7e245",
    mutant: "wake-signal-exceeds-step-limit",
    class: "limit",
    features: ["steps.tiny_steps", "wake"],
  },
  {
    commit: "df15f707",
    mutant: "signals-of-finished-jobs-forgotten",
    class: "limit",
    features: ["signal", "lose_answer|crash_on_answer", "one_server"],
  },
  {
    commit: "ca0a4f7f",
    mutant: "delayed-save-overwrites-cursor",
    class: "limit",
    features: ["steps.cursor", "late_request", "one_server", "one_workload"],
  },
  {
    commit: "6514b3e5",
    mutant: "revived-jobs-wait-for-withheld-ones",
    class: "limit",
    features: ["steps.tiny_records", "steps.ordered", "steps.dead", "one_server"],
  },
  {
    commit: "45c51f3e",
    mutant: "wake-signal-refused-at-limit",
    class: "limit",
    features: ["steps.tiny_records", "wake"],
  },
  {
    commit: "1f75e812",
    mutant: "steps-use-up-the-spare-file",
    class: "limit",
    features: [
      "steps.values",
      "steps.large_values",
      "steps.delays",
      "lasting_full_disks",
      "one_server",
      "one_workload",
    ],
  },
  {
    commit: "22eb832a",
    mutant: "group-checked-before-its-creation",
    class: "permission",
    features: ["tenants"],
  },
  {
    commit: "d4fa2fe6",
    mutant: "worker-adopts-job-of-other-topic",
    class: "permission",
    features: [],
    outside:
      "it needs a client that sends false requests, and simulated clients follow the real ones",
  },
  {
    commit: "a12f478c",
    mutant: "revoked-poll-keeps-waiting",
    class: "permission",
    features: ["sqs.long_polls", "sqs.consumers", "revoke", "one_server"],
  },
  {
    commit: "3cc1f633",
    mutant: "manager-trusts-ended-login",
    class: "permission",
    features: [
      "tenants",
      "via.library",
      "new_password",
      "three_servers",
      "partition|pause|clog",
      "one_workload",
    ],
  },
  {
    commit: "0ddf32e0",
    mutant: "command-outlasts-account",
    class: "permission",
    features: ["tenants", "revoke"],
  },
  {
    commit: "7404a05d",
    mutant: "joined-import-skips-name-check",
    class: "permission",
    features: [],
    outside:
      "it needs a client that sends false requests, and simulated clients follow the real ones",
  },
  {
    commit: "80f881b9",
    mutant: "sqs-outdated-settings-return",
    class: "stale",
    // Coordinators ignore the retention period in a request, so the mutant restores only the policy.
    features: ["sqs.redrive", "many.sqs_attributes", "hold_forwarded", "one_workload"],
  },
  {
    commit: "23e02515",
    mutant: "sqs-unconfirmed-retention-applies",
    class: "stale",
    features: [
      "sqs.tiny_retention",
      "many.sqs_attributes",
      "managers_unreachable",
      "one_workload",
      "steady",
    ],
  },
  {
    commit: "8b1a795e",
    mutant: "sqs-retried-receive-revealed",
    class: "stale",
    features: [
      "sqs.fifo",
      "sqs.impatient",
      "sqs.long_visibility",
      "many.hold_delivery",
      "one_workload",
    ],
  },
  {
    commit: "edea3a32",
    mutant: "compaction-unknown-without-quorum",
    class: "stale",
    features: [
      "steps.values",
      "steps.compacted",
      "steps.delays",
      "separate_managers",
      "managers_down",
      "one_workload",
    ],
  },
  {
    commit: "8da8d321",
    mutant: "deleted-child-queue-not-created",
    class: "stale",
    features: ["steps.child_queue", "delete_workflows", "one_server"],
  },
  {
    commit: "71a5f47a",
    mutant: "python-deleted-child-queue-not-created",
    class: "stale",
    features: [],
    outside: "Python is outside the simulation",
  },
  {
    commit: "2172dce9",
    mutant: "wait-follows-recreated-address",
    class: "stale",
    features: [
      "steps.long_waits",
      "await_workflow",
      "waiter_offline",
      "delete_workflows|recreate",
      "many_calls",
      "one_server",
      "one_workload",
    ],
  },
  {
    commit: "fc7d6e3b",
    mutant: "refusal-hides-a-lost-response",
    class: "retry",
    features: [
      "jobs",
      "via.library",
      "revoke",
      "lost_acknowledgements",
      "one_server",
      "one_workload",
    ],
  },
  {
    commit: "6386e32c",
    mutant: "add-many-hides-an-unknown-outcome",
    class: "retry",
    features: [
      "jobs.queue",
      "jobs.few_ids",
      "jobs.partitions",
      "via.library",
      "lost_acknowledgements",
      "one_server",
      "one_workload",
    ],
  },
  {
    commit: "7c5cd8b0",
    mutant: "python-lost-wait-raises-fenced",
    class: "retry",
    features: [],
    outside: "Python is outside the simulation",
  },
  {
    commit: "9267cd2d",
    mutant: "sqs-failover-forgets-a-retried-receive",
    class: "retry",
    features: [
      "sqs.fifo",
      "sqs.impatient",
      "sqs.long_visibility",
      "many.hold_delivery",
      "many.transfer",
      "one_workload",
      "three_servers",
    ],
  },
  {
    commit: "3c107f74",
    mutant: "sqs-move-count-used-up-by-arrivals",
    class: "retry",
    features: ["sqs_move"],
  },
  {
    commit: "dd3db916",
    mutant: "cancellation-outlasts-its-request",
    class: "retry",
    features: [
      "jobs.early",
      "jobs.delays",
      "via.library",
      "many.cancel_job",
      "crash",
      "one_server",
      "one_workload",
    ],
  },
  {
    commit: "a8016458",
    mutant: "relay-sends-an-old-read",
    class: "retry",
    features: [
      "relay.several",
      "relay.slow_database",
      "relay.short_ids",
      "sleep",
      "one_server",
      "one_workload",
    ],
  },
  {
    commit: "fa534972",
    mutant: "reader-fails-before-first-message",
    class: "gap",
    features: ["messages", "salvage", "one_server"],
  },
  {
    commit: "787167ea",
    mutant: "recovery-gap-counted-as-unscanned",
    class: "gap",
    features: ["jobs", "count_jobs", "salvage", "one_server", "one_workload"],
  },
  {
    commit: "5d04ff34",
    mutant: "open-transaction-read-behind-gap",
    class: "gap",
    features: ["transactions.kafka_writer", "transactions.reads", "recover", "one_workload"],
  },
  {
    commit: "e245d45b",
    mutant: "salvage-leaves-transactions-open",
    class: "gap",
    features: ["transactions.kafka_writer", "salvage", "one_server", "one_workload", "steady"],
  },
  {
    commit: "a93ca562",
    mutant: "open-batch-compacted-after-deletion",
    class: "gap",
    features: [
      "transactions.kafka_writer",
      "transactions.compacted",
      "transactions.long",
      "delete_records",
      "one_server",
      "one_workload",
    ],
  },
];

/** The faults of release 0.5.0 that needed only one failure. */
export const RELEASED_FAULTS: readonly KnownFault[] = [
  {
    commit: "be2ec5c5",
    mutant: "orphan-loses-an-attempt",
    class: "single",
    features: ["jobs", "lost_delivery", "one_server", "one_workload"],
  },
  {
    commit: "18814847",
    mutant: "lost-take-keeps-its-jobs",
    class: "single",
    features: ["jobs.http", "lost_delivery", "one_server", "one_workload"],
  },
  {
    commit: "be2ec5c5",
    mutant: "prefetched-jobs-time-out",
    class: "single",
    features: [
      "jobs.library",
      "jobs.timeouts",
      "jobs.long_lease",
      "jobs.block",
      "one_server",
      "one_workload",
    ],
  },
  {
    commit: "cd3f78c7",
    mutant: "gap-is-reported-at-once",
    class: "single",
    features: ["producers.librdkafka", "refuse"],
  },
  {
    commit: "996be52c",
    mutant: "retention-ignores-time-steps",
    class: "single",
    features: ["messages.time_limit", "clock_jump", "sleep", "one_workload"],
  },
  {
    commit: "bdc1f5b3",
    mutant: "broken-link-keeps-leaderships",
    class: "single",
    features: ["jobs.partitions", "lasting_link", "one_workload"],
  },
  {
    commit: "bdc1f5b3",
    mutant: "full-disk-keeps-leaderships",
    class: "single",
    features: ["jobs", "lasting_full_disk", "one_workload"],
  },
  {
    commit: "bdc1f5b3",
    mutant: "full-coordinator-ignores-other-disks",
    class: "single",
    features: ["jobs.results", "lasting_full_disk", "one_workload"],
  },
];
