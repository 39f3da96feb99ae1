/**
 * This module lists the faults by which the simulation `mix` is measured. A review found each of
 * them, and a mutant of `tests/mutants` brings it back.
 */

export interface KnownFault {
  readonly mutant: string;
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
const CHANGE_STAYS = "The last acknowledged change stays";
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
    mutant: "awaited-signal-refused-at-limit",
    promises: [SIGNAL_HAS_ROOM],
    features: ["steps.tiny_records", "signal"],
  },
  {
    mutant: "early-signals-withhold-their-jobs",
    promises: [...PROGRESS, WITHHELD_JOBS],
    features: ["steps.tiny_records", "signal", "one_server"],
  },
  {
    mutant: "wake-signal-exceeds-step-limit",
    promises: ["A job dies only if its handler fails or exceeds a limit"],
    features: ["steps.tiny_steps", "wake"],
  },
  {
    mutant: "signals-of-finished-jobs-forgotten",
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
    mutant: "delayed-save-overwrites-cursor",
    promises: ["A cursor never goes back", "A stored step never changes"],
    features: ["steps.cursor", "late_request", "one_server", "one_workload"],
  },
  {
    mutant: "revived-jobs-wait-for-withheld-ones",
    promises: [...PROGRESS, WITHHELD_JOBS],
    features: ["steps.tiny_records", "steps.ordered", "steps.dead", "one_server"],
  },
  {
    mutant: "wake-signal-refused-at-limit",
    promises: [SIGNAL_HAS_ROOM],
    features: ["steps.tiny_records", "wake"],
  },
  {
    mutant: "steps-use-up-the-spare-file",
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
    mutant: "group-checked-before-its-creation",
    promises: ["A group never joins the topics of users"],
    features: ["tenants"],
  },
  {
    mutant: "worker-adopts-job-of-other-topic",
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
    mutant: "revoked-poll-keeps-waiting",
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
    mutant: "manager-trusts-ended-login",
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
    mutant: "command-outlasts-account",
    promises: ["no operation of a user follows the loss of its permission"],
    features: ["tenants", "revoke"],
  },
  {
    mutant: "joined-import-skips-name-check",
    promises: ["Only a user that may consume a topic can use its committed offsets"],
    features: ["tenants.raw_clients", "many.tenant_offsets", "one_server", "one_workload"],
  },
  {
    mutant: "sqs-outdated-settings-return",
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
    mutant: "sqs-unconfirmed-retention-applies",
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
    mutant: "sqs-retried-receive-revealed",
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
    mutant: "compaction-unknown-without-quorum",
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
    mutant: "deleted-child-queue-not-created",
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
    mutant: "python-deleted-child-queue-not-created",
    promises: [],
    features: [],
    outside: "Python is outside the simulation",
  },
  {
    mutant: "wait-follows-recreated-address",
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
    mutant: "refusal-hides-a-lost-response",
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
    mutant: "add-many-hides-an-unknown-outcome",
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
    mutant: "python-lost-wait-raises-fenced",
    promises: [],
    features: [],
    outside: "Python is outside the simulation",
  },
  {
    mutant: "sqs-failover-forgets-a-retried-receive",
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
    mutant: "sqs-move-count-used-up-by-arrivals",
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
    mutant: "relay-sends-an-old-read",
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
    mutant: "reader-fails-before-first-message",
    promises: ["A reader continues behind the gap of an unclean recovery", COUNTS],
    features: ["messages", "salvage", "one_server"],
  },
  {
    mutant: "recovery-gap-counted-as-unscanned",
    promises: [COUNTS],
    features: ["jobs", "count_jobs", "salvage", "one_server", "one_workload"],
  },
  {
    mutant: "open-transaction-read-behind-gap",
    promises: [ONLY_COMMITTED],
    features: ["transactions.kafka_writer", "transactions.reads", "recover", "one_workload"],
  },
  {
    mutant: "salvage-leaves-transactions-open",
    promises: [ONLY_COMMITTED, "A transaction that a salvage has cut blocks no reader"],
    features: ["transactions.kafka_writer", "salvage", "one_server", "one_workload", "steady"],
  },
  {
    mutant: "open-batch-compacted-after-deletion",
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
  {
    mutant: "woken-server-undoes-reversal",
    promises: [CHANGE_STAYS],
    features: [
      "reversals.only_curl",
      "pause|pause_receiver",
      "three_servers",
      "few_faults",
      "few_commands",
      "long_run",
      "steady",
      "one_workload",
    ],
  },
  {
    mutant: "delayed-copy-undoes-reversal",
    promises: [CHANGE_STAYS],
    features: ["reversals.pause", "many.late_request", "one_server", "one_workload"],
  },
];

/** The faults of release 0.5.0 that needed only one failure. */
export const RELEASED_FAULTS: readonly KnownFault[] = [
  {
    mutant: "orphan-loses-an-attempt",
    promises: [KEEPS_ATTEMPTS],
    features: ["jobs", "lost_delivery", "one_server", "one_workload"],
  },
  {
    mutant: "lost-take-keeps-its-jobs",
    // Each request renews all leases of its worker, so "All work ends" reports jobs that stay leased.
    promises: [KEEPS_ATTEMPTS, "leased jobs"],
    features: ["jobs.http", "lost_delivery", "one_server", "one_workload"],
  },
  {
    mutant: "prefetched-jobs-time-out",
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
    mutant: "gap-is-reported-at-once",
    promises: [STORED_ONCE],
    features: ["producers.librdkafka", "refuse"],
  },
  {
    mutant: "retention-ignores-time-steps",
    promises: ["An acknowledged message is durable"],
    features: ["messages.time_limit", "clock_jump", "sleep", "one_workload"],
  },
  {
    mutant: "broken-link-keeps-leaderships",
    promises: [
      "New work progresses under one lasting fault",
      "All work ends under one lasting fault",
    ],
    features: ["jobs.partitions", "lasting_link", "one_workload"],
  },
  {
    mutant: "full-disk-keeps-leaderships",
    promises: ["A server that cannot do a leader's work gives up its leaderships"],
    features: ["jobs", "lasting_full_disk", "one_workload"],
  },
  {
    mutant: "full-coordinator-ignores-other-disks",
    promises: ["A result lasts as long as its group keeps results", ENDS_WITH_CAUSE],
    // A result must be the first write of the coordinator's partition after its disk has filled.
    features: [
      "jobs.results",
      "jobs.library|jobs.http",
      "many.add_jobs",
      "lasting_full_disk",
      "few_faults",
      "one_workload",
    ],
  },
];
