/**
 * Each exception of the mix weakens a check, so it must name a directed test or a stored plan that
 * shows its case. A seed is no evidence, because it gives another run after any change of the code.
 *
 * A directed test is the better evidence, because it asserts the behaviour itself. A plan shows only
 * that a run reaches the situation in which the judge relaxes its check.
 */

import type { ExceptionName } from "../../../../lib/verify/sim/mix/excuses.ts";

/** `file` is a path from the folder tests, and `test` is a part of the name of one of its tests. */
type Evidence = { readonly file: string; readonly test: string } | { readonly plan: string };

const DIRECTED = "verify/sim/mix/known_limits_test.ts";

export const EVIDENCE: Readonly<Record<ExceptionName, Evidence>> = {
  repeated_job: {
    file: "coordinator/jobs/coordinator_test.ts",
    test: "a job goes to another worker if its worker dies after a long wait for it",
  },
  unreported_attempt: {
    file: "coordinator/jobs/unreported_test.ts",
    test: "an unclaimed job loses an attempt only if it was a suspect",
  },
  unfair_turns: { plan: "new-leader-forgets-slots-of-keys" },
  cancelled_slot: { plan: "cancellation-frees-slot-of-key-at-once" },
  running_in_order: {
    file: "coordinator/jobs/jobs_by_key_test.ts",
    test: "a key combines with a state, an error and the freeing of ids",
  },
  blocked_jobs: {
    file: DIRECTED,
    test: "too many blocked jobs stop the other keys of their partition",
  },
  split_burst: {
    file: "coordinator/jobs/debounce_test.ts",
    test: "a failover costs one extra run, and keeps the order",
  },
  former_quiet_time: { plan: "shorter-quiet-time-reorders-key" },
  ended_delay: {
    file: DIRECTED,
    test: "a delayed job that is retried overtakes a job in its quiet time",
  },
  partial_filter: { plan: "known-limit-partial-filter" },
  missed_ticks: {
    file: "coordinator/schedules/scheduler_test.ts",
    test: "scheduler: after a long outage, the missed tick is sent at once",
  },

  added_partition: { file: DIRECTED, test: "an added partition admits one duplicate of an id" },
  moved_key: { file: DIRECTED, test: "an added partition takes over some keys" },
  late_retry: {
    file: "partition/producers_test.ts",
    test: "a request expires after the expiry time even if the table has capacity",
  },
  late_letter: {
    file: DIRECTED,
    test: "a dead letter is repeated if its copying is interrupted for long",
  },
  late_row: {
    file: "client/relay/relay_test.ts",
    test: "a row that outlasts all traces of its job gives the next one the same idempotency key",
  },

  evicted_result: {
    file: "broker/memory_slow_test.ts",
    test: "all replicas evict the oldest results to fit the smallest budget",
  },
  dropped_log_lines: {
    file: "coordinator/jobs/history/logs_test.ts",
    test: "during an outage, a client keeps a bounded number of lines",
  },
  history_gap: {
    file: "coordinator/jobs/history/copying_test.ts",
    test: "results that are evicted, or refused by a full disk, lie in a gap",
  },
  dropped_details: { plan: "known-limit-dropped-details" },

  room_for_steps: { plan: "other-queue-takes-room-for-steps" },
  crowded_keys: { plan: "idle-key-loses-live-rate-counter" },
  remembered_requests: {
    file: "broker/job_ids/merged_entries_test.ts",
    test: "a full table of requests names its limit, and a longer timeout outlasts it",
  },
  remembered_producers: {
    file: "partition/producers_test.ts",
    test: "if all producers are recent, a new one is refused and none is evicted",
  },
  load_recovery: { plan: "resent-requests-block-each-server" },

  slow_disk_detection: { plan: "stalling-disk-regains-leaderships" },
  stalled_server: { plan: "idle-disk-is-not-named" },
  stale_retention: {
    file: DIRECTED,
    test: "a broker that has just lost the managers applies the old retention time",
  },
  write_after_deletion: {
    file: DIRECTED,
    test: "a broker acknowledges a message for a topic that was just deleted",
  },

  wrong_clocks: { plan: "due-date-is-not-converted" },
  delays_after_sleep: {
    file: "server/clock_jumps_test.ts",
    test: "clock jumps: a sleep ends like a delay",
  },
  postponed_expiry: {
    file: "consensus/multiraft/cluster_time_test.ts",
    test: "cluster time: every jump suspends expiry, also across a restart, until it is undone",
  },

  lock_clocks: {
    file: DIRECTED,
    test: "a step of the clock lets a lock pass on before its signal aborts",
  },
  lost_lock: {
    file: DIRECTED,
    test: "a lock that a recovery has lost has two holders for a while",
  },

  omitted_ids: {
    file: "cli/backup/identities_test.ts",
    test: "a restore omits the ids for which there is no room only with --accept-loss",
  },
  same_range: {
    file: "cli/backup/identities_test.ts",
    test: "a restore draws among 100 ranges above all known ones",
  },
  partial_transaction: { plan: "lost-outcome-blocks-readers" },

  stale_users: {
    file: "protocol/access/changed_accounts_test.ts",
    test: "the managers refuse an old password that a gateway still accepts",
  },
  login_attempts: { plan: "former-password-uses-up-login-attempts" },

  killed_member: {
    file: "coordinator/consumer_groups/consumer_test.ts",
    test: "a killed member's partitions move within its session timeout",
  },
  new_share_group: {
    file: "gateways/kafka/share_locks_test.ts",
    test: "a new share group begins at the end of its topic",
  },
  forgotten_producer: { plan: "known-limit-forgotten-producer" },
  forgotten_transactional_id: {
    file: DIRECTED,
    test: "a full table forgets an idle transactional id",
  },
  fenced_producer: { file: DIRECTED, test: "a delayed InitProducerId fences the running producer" },
  rejected_batch: {
    file: "coordinator/transactions/tickets_test.ts",
    test: "the next leader of a partition rejects a batch from before the abort",
  },
  fatal_abort: {
    file: "coordinator/transactions/aborts_test.ts",
    test: "an abort fails after a commit, even if a delayed request tried to open a transaction",
  },

  sqs_repeated_send: { plan: "known-limit-sqs-repeated-send" },
  sqs_deduplication_ids: { plan: "sqs-partly-stored-batch-refused" },
  revocation_delay: { plan: "known-limit-revocation-delay" },
  sqs_returned_letter: {
    file: "gateways/sqs/dead_letters_test.ts",
    test: "a message returns to its queue if its dead-letter queue is gone",
  },
};

/** Returns the exceptions for which a stored plan is the evidence. */
export function exceptionsShownBy(plan: string): string[] {
  return Object.entries(EVIDENCE)
    .filter(([, evidence]) => "plan" in evidence && evidence.plan === plan).map(([name]) => name);
}
