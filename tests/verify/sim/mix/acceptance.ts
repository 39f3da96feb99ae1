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
  /** The broken promises that the fault explains. A failure counts if it contains one of them. */
  readonly promises: readonly string[];
  /** What a seed must draw for the fault to appear, as `trilog sim --with` takes it. */
  readonly features: readonly string[];
  /** The reason why no seed can find it. */
  readonly outside?: string;
}

const PROGRESS = ["New work progresses", "All work ends"];
const WITHHELD_JOBS = "withholds jobs only while a job with a record can run";
const SIGNAL_HAS_ROOM = "A signal that ends a wait is never refused for lack of room";
const NO_EFFECT = "A refused call has no effect";
const STORED_ONCE = "A message is stored once";
const ONLY_COMMITTED = "Readers receive only committed messages";
const COUNTS = "No count exceeds the number of jobs that were sent";
const KEEPS_ATTEMPTS = "A job loses no attempt unless its handler was called";
const ENDS_WITH_CAUSE = "A job ends only through its worker, a cancellation or its expiry";
const STAYS_HIDDEN = "A received message stays hidden for its visibility timeout";
/** The reason that "All work ends" gives if SQS has discarded a message. */
const SQS_MESSAGE_LOST = "is not delivered";

export const KNOWN_FAULTS: readonly KnownFault[] = [
  {
    commit: "4f66f064",
    mutant: "awaited-signal-refused-at-limit",
    class: "limit",
    promises: [SIGNAL_HAS_ROOM],
    features: ["steps.tiny_records", "signal"],
  },
  {
    commit: "c51a7a6c",
    mutant: "early-signals-withhold-their-jobs",
    class: "limit",
    promises: [...PROGRESS, WITHHELD_JOBS],
    features: ["steps.tiny_records", "signal", "one_server"],
  },
  {
    commit: "20f7e245",
    mutant: "wake-signal-exceeds-step-limit",
    class: "limit",
    promises: ["A job dies only if its handler fails or exceeds a limit"],
    features: ["steps.tiny_steps", "wake"],
  },
  {
    commit: "df15f707",
    mutant: "signals-of-finished-jobs-forgotten",
    class: "limit",
    promises: [NO_EFFECT],
    features: [
      "steps.signal",
      "many.signal",
      "many.start_workflow",
      "many.lose_answer",
      "many_calls",
      "few_faults",
      "steady",
      "one_server",
      "one_workload",
    ],
  },
  {
    commit: "ca0a4f7f",
    mutant: "delayed-save-overwrites-cursor",
    class: "limit",
    promises: ["A cursor never goes back", "A stored step never changes"],
    features: ["steps.cursor", "late_request", "one_server", "one_workload"],
  },
  {
    commit: "6514b3e5",
    mutant: "revived-jobs-wait-for-withheld-ones",
    class: "limit",
    promises: [...PROGRESS, WITHHELD_JOBS],
    features: ["steps.tiny_records", "steps.ordered", "steps.dead", "one_server"],
  },
  {
    commit: "45c51f3e",
    mutant: "wake-signal-refused-at-limit",
    class: "limit",
    promises: [SIGNAL_HAS_ROOM],
    features: ["steps.tiny_records", "wake"],
  },
  {
    commit: "1f75e812",
    mutant: "steps-use-up-the-spare-file",
    class: "limit",
    promises: ["Workers finish their jobs on full disks"],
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
    promises: ["A group never joins the topics of users"],
    features: ["tenants"],
  },
  {
    commit: "d4fa2fe6",
    mutant: "worker-adopts-job-of-other-topic",
    class: "permission",
    promises: ["Only a user that may consume a job can end its attempt"],
    features: [
      "tenants.raw_clients",
      "many.tenant_job",
      "many.tenant_report",
      "crash|power|restart",
      "one_server",
    ],
  },
  {
    commit: "a12f478c",
    mutant: "revoked-poll-keeps-waiting",
    class: "permission",
    promises: [
      "A revocation ends the requests that wait for messages",
      "Only a receive that may have succeeded is counted",
    ],
    features: [
      "sqs.long_polls",
      "sqs.consumers",
      "revoke",
      "one_server",
      "only_commands",
      "one_workload",
    ],
  },
  {
    commit: "3cc1f633",
    mutant: "manager-trusts-ended-login",
    class: "permission",
    promises: ["No call succeeds with a former password"],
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
    promises: ["no operation of a user follows the loss of its permission"],
    features: ["tenants", "revoke"],
  },
  {
    commit: "7404a05d",
    mutant: "joined-import-skips-name-check",
    class: "permission",
    promises: ["Only a user that may consume a topic can use its committed offsets"],
    features: ["tenants.raw_clients", "many.tenant_offsets", "one_server", "one_workload"],
  },
  {
    commit: "80f881b9",
    mutant: "sqs-outdated-settings-return",
    class: "stale",
    promises: [
      "A replaced redrive policy never returns",
      "Only the current redrive policy makes a message a dead letter",
      "A message is received at most as often as its redrive policy allows",
    ],
    // Coordinators ignore the retention period in a request, so the mutant restores only the policy.
    features: [
      "sqs.consumers",
      "many.sqs_attributes",
      "managers_unreachable",
      "separate_managers",
      "many_calls",
      "one_workload",
      "steady",
    ],
  },
  {
    commit: "23e02515",
    mutant: "sqs-unconfirmed-retention-applies",
    class: "stale",
    promises: [SQS_MESSAGE_LOST],
    features: [
      "sqs.tiny_retention",
      "sqs.no_consumers",
      "many.sqs_send",
      "sqs_attributes",
      "few_commands",
      "managers_unreachable",
      "separate_managers",
      "long_run",
      "steady",
      "one_workload",
    ],
  },
  {
    commit: "8b1a795e",
    mutant: "sqs-retried-receive-revealed",
    class: "stale",
    promises: [STAYS_HIDDEN],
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
    promises: ["A job cannot send a message without a key to a compacted topic"],
    features: [
      "steps.values",
      "steps.compacted",
      "steps.keyless",
      "many.start_workflow",
      "separate_managers",
      "managers_down",
      "one_workload",
    ],
  },
  {
    commit: "8da8d321",
    mutant: "deleted-child-queue-not-created",
    class: "stale",
    promises: ["A correct handler does not fail"],
    features: [
      "steps.child_queue",
      "delete_workflows",
      "many.start_workflow",
      "many_calls",
      "few_faults",
      "steady",
      "one_server",
      "one_workload",
    ],
  },
  {
    commit: "71a5f47a",
    mutant: "python-deleted-child-queue-not-created",
    class: "stale",
    promises: [],
    features: [],
    outside: "Python is outside the simulation",
  },
  {
    commit: "2172dce9",
    mutant: "wait-follows-recreated-address",
    class: "stale",
    promises: ["A wait returns the result of its own job"],
    features: [
      "steps.long_waits",
      "many.await_workflow",
      "waiter_offline",
      "delete_workflows|recreate",
      "one_server",
      "one_workload",
      "steady",
    ],
  },
  {
    commit: "fc7d6e3b",
    mutant: "refusal-hides-a-lost-response",
    class: "retry",
    promises: [NO_EFFECT],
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
    promises: [NO_EFFECT],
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
    promises: [],
    features: [],
    outside: "Python is outside the simulation",
  },
  {
    commit: "9267cd2d",
    mutant: "sqs-failover-forgets-a-retried-receive",
    class: "retry",
    promises: [STAYS_HIDDEN],
    features: [
      "sqs.fifo",
      "sqs.impatient",
      "sqs.long_visibility",
      "many.hold_delivery",
      "many.transfer",
      "many.sqs_send",
      "many_calls",
      "few_faults",
      "one_workload",
      "three_servers",
    ],
  },
  {
    commit: "3c107f74",
    mutant: "sqs-move-count-used-up-by-arrivals",
    class: "retry",
    promises: ["A completed move task has moved every message"],
    features: [
      "sqs.long_visibility",
      "sqs_move",
      "many_calls",
      "few_commands",
      "one_server",
      "one_workload",
    ],
  },
  {
    commit: "dd3db916",
    mutant: "cancellation-outlasts-its-request",
    class: "retry",
    promises: [
      ENDS_WITH_CAUSE,
      "A job stays until it is done, dead, cancelled or expired",
      "A job is a duplicate only of a job that has its id",
    ],
    features: [
      "jobs.early",
      "jobs.delays",
      "via.library",
      "many.cancel_job",
      "crash|power",
      "slow_syncs",
      "one_workload",
    ],
  },
  {
    commit: "a8016458",
    mutant: "relay-sends-an-old-read",
    class: "retry",
    // The audit checks the order first, and a row's second job follows the jobs of later rows.
    promises: [STORED_ONCE, "A producer's messages stay in order"],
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
    promises: ["A reader continues behind the gap of an unclean recovery", COUNTS],
    features: ["messages", "salvage", "one_server"],
  },
  {
    commit: "787167ea",
    mutant: "recovery-gap-counted-as-unscanned",
    class: "gap",
    promises: [COUNTS],
    features: ["jobs", "count_jobs", "salvage", "one_server", "one_workload"],
  },
  {
    commit: "5d04ff34",
    mutant: "open-transaction-read-behind-gap",
    class: "gap",
    promises: [ONLY_COMMITTED],
    features: ["transactions.kafka_writer", "transactions.reads", "recover", "one_workload"],
  },
  {
    commit: "e245d45b",
    mutant: "salvage-leaves-transactions-open",
    class: "gap",
    promises: [ONLY_COMMITTED, "A transaction that a salvage has cut blocks no reader"],
    features: ["transactions.kafka_writer", "salvage", "one_server", "one_workload", "steady"],
  },
  {
    commit: "a93ca562",
    mutant: "open-batch-compacted-after-deletion",
    class: "gap",
    promises: [ONLY_COMMITTED, NO_EFFECT],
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
    promises: [KEEPS_ATTEMPTS],
    features: ["jobs", "lost_delivery", "one_server", "one_workload"],
  },
  {
    commit: "18814847",
    mutant: "lost-take-keeps-its-jobs",
    class: "single",
    // Each request renews all leases of its worker, so "All work ends" reports jobs that stay leased.
    promises: [KEEPS_ATTEMPTS, "leased jobs"],
    features: ["jobs.http", "lost_delivery", "one_server", "one_workload"],
  },
  {
    commit: "be2ec5c5",
    mutant: "prefetched-jobs-time-out",
    class: "single",
    promises: [KEEPS_ATTEMPTS],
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
    promises: [STORED_ONCE],
    features: ["producers.librdkafka", "refuse"],
  },
  {
    commit: "996be52c",
    mutant: "retention-ignores-time-steps",
    class: "single",
    promises: ["An acknowledged message is durable"],
    features: ["messages.time_limit", "clock_jump", "sleep", "one_workload"],
  },
  {
    commit: "bdc1f5b3",
    mutant: "broken-link-keeps-leaderships",
    class: "single",
    promises: [
      "New work progresses under one lasting fault",
      "All work ends under one lasting fault",
    ],
    features: ["jobs.partitions", "lasting_link", "one_workload"],
  },
  {
    commit: "bdc1f5b3",
    mutant: "full-disk-keeps-leaderships",
    class: "single",
    promises: ["A server that cannot do a leader's work gives up its leaderships"],
    features: ["jobs", "lasting_full_disk", "one_workload"],
  },
  {
    commit: "bdc1f5b3",
    mutant: "full-coordinator-ignores-other-disks",
    class: "single",
    promises: ["A result lasts as long as its group keeps results", ENDS_WITH_CAUSE],
    // A result must be the first write of the coordinator's partition after its disk has filled.
    features: [
      "jobs.results",
      "jobs.busy",
      "jobs.library|jobs.http",
      "many.add_jobs",
      "lasting_full_disk",
      "few_faults",
      "steady",
      "one_workload",
    ],
  },
];
