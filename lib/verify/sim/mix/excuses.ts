/**
 * This module lists every case in which the judges accept behaviour that a strict reading of the
 * guarantees would forbid. Each needs a sentence of the manual that allows it, and a test checks
 * that the page still has that sentence.
 */

interface Excuse {
  /** The path of a page, from the folder docs. */
  readonly page: string;
  readonly sentence: string;
}

export const EXCUSES = {
  retention: {
    page: "guarantees.md",
    sentence: "Retention limits and compaction delete messages on purpose.",
  },
  deleted_topic: {
    page: "streams/topics.md",
    sentence: "A broker may accept further messages until it learns of the deletion, and deletes " +
      "them with the topic.",
  },
  remembered_requests: {
    page: "reference/limits.md",
    sentence:
      "Ids are forgotten after only 1 minute. If the table is still full, new requests get " +
      "status 503",
  },
  remembered_producers: {
    page: "reference/limits.md",
    sentence: "Producers that have been idle for 10 minutes are forgotten early. If there is none",
  },
  stale_users: {
    page: "security.md",
    sentence: "A server that reaches neither keeps serving the users that it last received",
  },
  revocation_delay: { page: "security.md", sentence: "take effect within moments" },
  stale_retention: {
    page: "streams/retention.md",
    sentence: "It still applies the size limit that it last received, and on a full disk also " +
      "the time limit.",
  },
  stalled_server: {
    page: "operations/troubleshooting.md",
    sentence: "If each sync takes seconds, the server itself stops responding while it starts or " +
      "creates and deletes files",
  },
  sqs_repeated_send: {
    page: "sqs.md",
    sentence: "a repeated `SendMessage` can store a message twice unless the queue is a FIFO queue",
  },
  sqs_deduplication_ids: { page: "sqs.md", sentence: "Further messages get `OverLimit`." },
  sqs_lost_receive: {
    page: "sqs.md",
    sentence: "A receive also counts if a fault keeps its response from the client",
  },
  sqs_purge: { page: "sqs.md", sentence: "It takes effect at once, and may be repeated" },
  rerun: {
    page: "jobs/history.md",
    sentence: "adds a new job with the input, key, headers and priority of one that has finished",
  },
  sqs_move: { page: "sqs.md", sentence: "moves dead letters back to their queues" },
  sqs_returned_letter: {
    page: "sqs.md",
    sentence: "the message returns to its own queue with a receive count of zero",
  },
  reset: {
    page: "jobs/managing.md",
    sentence: "`--to latest` discards all its jobs in that topic, and `--to earliest` runs every " +
      "message again that the topic still has.",
  },
  running_in_order: {
    page: "jobs/managing.md",
    sentence: "a filter without `--state` skips it",
  },
  ended_delay: {
    page: "jobs/debounce.md",
    sentence:
      "If you retry a later job of its key to end that job's delay, the later job runs first.",
  },
  blocked_jobs: {
    page: "jobs/order.md",
    sentence: "Other keys continue until a million jobs of one partition are blocked",
  },
  deleted_group: {
    page: "jobs/managing.md",
    sentence: "Deleting a group deletes its settings, its results and the states of its jobs",
  },
  new_share_group: {
    page: "kafka/consumers.md",
    sentence: "A new share group therefore begins at the end of its topics.",
  },
  added_partition: {
    page: "jobs/queue-details.md",
    sentence: "adding partitions can admit one duplicate of each current id",
  },
  new_topic: {
    page: "jobs/queue-details.md",
    sentence: "remembers no ids, so it accepts each of them once more",
  },
  purged_ids: {
    page: "jobs/queue-details.md",
    sentence: "SQS's `PurgeQueue` frees all ids of its topic.",
  },
  late_retry: { page: "http-api.md", sentence: "repeat it unchanged within a minute" },
  late_letter: {
    page: "reference/dead-letters.md",
    sentence: "**A letter can be stored twice**, with the same added headers, if a failure " +
      "interrupts its copying for more than ten minutes, or one minute under load.",
  },
  late_row: {
    page: "jobs/queue-details.md",
    sentence: "A row can therefore arrive too late in only two ways",
  },
  evicted_result: { page: "guarantees.md", sentence: "evict it sooner" },
  wrong_clocks: {
    page: "operations/troubleshooting.md",
    sentence: "A single server, or a majority, decides the time alone",
  },
  suspended_ticks: {
    page: "operations/upgrade.md",
    sentence:
      "**Below level 4**, such a jump or a long outage of a single server delays ticks for an " +
      "hour, and a tick that was sent early silences its schedule until its time.",
  },
  postponed_expiry: {
    page: "operations/troubleshooting.md",
    sentence: "If the difference is more than an hour, it deletes no messages or groups by age " +
      "for an hour, and neither runs nor discards the older jobs that seem to have expired.",
  },
  unreported_attempt: {
    page: "jobs/worker-details.md",
    sentence: "A delivery can end without a report from its worker.",
  },
  delays_after_sleep: {
    page: "operations/troubleshooting.md",
    sentence: "delays, sleeps and ticks follow after a minute",
  },
  slow_disk_detection: {
    page: "operations/troubleshooting.md",
    sentence: "once it has spent a fifth of 30 seconds in syncs",
  },
  load_recovery: {
    page: "operations/overload.md",
    sentence: "It recovers by itself when the load falls.",
  },
  relay_backoff: { page: "jobs/database.md", sentence: "retries at least every 15 seconds" },
  killed_member: {
    page: "streams/consumer-groups.md",
    sentence: "keeps its partitions until its session expires",
  },
  lost_lock: {
    page: "store/locks.md",
    sentence: "a holder whose lock the store has lost may overlap with a new one",
  },
  lock_clocks: {
    page: "store/locks.md",
    sentence: "as long as the servers' clocks differ or step by less than a third of the TTL",
  },
  revision_clocks: {
    page: "store/README.md",
    sentence: "Revisions never repeat, provided that the servers' clocks are correct.",
  },
  deleted_records: {
    page: "streams/retention.md",
    sentence: "Kafka's `DeleteRecords` deletes the messages of a partition before a given offset.",
  },
  forgotten_producer: {
    page: "kafka/producers.md",
    sentence: "as after a restore or a deletion of its topic",
  },
  forgotten_transactional_id: {
    page: "reference/limits.md",
    sentence: "The least recently used idle ids are forgotten early.",
  },
  fenced_producer: {
    page: "kafka/transactions.md",
    sentence: "A delayed InitProducerId _fences_ the running producer",
  },
  partial_transaction: {
    page: "operations/lost-majority.md",
    sentence: "If the survivor has missed an abort, the producer's next commit may also deliver " +
      "the aborted messages. Restart the programs that use transactions.",
  },
  room_for_steps: {
    page: "operations/memory.md",
    sentence: "The largest queues start no new jobs until others have finished.",
  },
  consumer_reset: {
    page: "streams/consumer-groups.md",
    sentence: "stop all its members and reset its offsets",
  },
  unclean_recovery: {
    page: "operations/lost-majority.md",
    sentence: "This can lose acknowledged messages, and it cannot be undone.",
  },
  salvage: {
    page: "operations/salvage.md",
    sentence: "This loses acknowledged messages, and it cannot be undone.",
  },
  same_range: {
    page: "operations/after-a-restore.md",
    sentence: "Two restores of the same file draw the same range once in 100 times",
  },
  omitted_ids: {
    page: "operations/backup-and-restore.md",
    sentence: "The jobs are complete, but those ids no longer prevent duplicates.",
  },
  restore: {
    page: "operations/after-a-restore.md",
    sentence: "Everything that was written after the backup is missing afterwards.",
  },
  reused_id: {
    page: "jobs/queue-details.md",
    sentence: "**The newest job with an id** may be a [child]",
  },
  late_copy: {
    page: "operations/upgrade.md",
    sentence:
      "**Below level 8**, a request that is delayed beyond its retry can still take effect.",
  },
  refused_manager_change: {
    page: "guarantees.md",
    sentence: "If a manager loses its disk during a change of the managers, a retry can be " +
      "refused although the change has happened.",
  },
  late_tick: {
    page: "jobs/schedules.md",
    sentence: "A tick that is being sent during a change or a deletion may still arrive.",
  },
  missed_ticks: {
    page: "jobs/schedules.md",
    sentence: "Ticks are missed only while the cluster is unavailable.",
  },
  dropped_log_lines: {
    page: "jobs/history.md",
    sentence: "Those that cannot be stored are dropped with a warning.",
  },
  history_gap: {
    page: "jobs/history.md",
    sentence: "If it cannot store the entries of some jobs, it records a **gap**",
  },
  dropped_details: {
    page: "reference/limits.md",
    sentence: "The oldest are dropped, and their entries say so.",
  },
  partial_filter: {
    page: "jobs/queue-details.md",
    sentence: "**[A filter](managing.md#select-jobs) is not atomic.**",
  },
  low_count: {
    page: "jobs/queue-details.md",
    sentence: "If a server fails during the command, the reported number can be too low.",
  },
  rate_after_failover: {
    page: "jobs/rate-limits.md",
    sentence: "around a failover can have up to twice the limit",
  },
  repeated_job: {
    page: "guarantees.md",
    sentence: "A job can run twice, for example if its worker dies after the work",
  },
  moved_key: {
    page: "guarantees.md",
    sentence: "Adding partitions can move a key to another one.",
  },
  login_attempts: {
    page: "reference/errors.md",
    sentence: "Too many wrong passwords have come from your IP address.",
  },
  unfair_turns: {
    page: "jobs/fairness.md",
    sentence: "has read the keys of the backlog, however, turns may be unfair",
  },
  crowded_keys: {
    page: "operations/memory.md",
    sentence: "The later jobs of the largest keys wait in the order of their offsets.",
  },
  cancelled_slot: {
    page: "jobs/fairness.md",
    sentence: "Cancelled jobs [count for a while]",
  },
  split_burst: {
    page: "jobs/debounce.md",
    sentence: "Earlier jobs of a burst may run too",
  },
  former_quiet_time: {
    page: "jobs/debounce.md",
    sentence: "**A shorter quiet time applies to new jobs.**",
  },
  rejected_batch: {
    page: "kafka/transactions.md",
    sentence: "After a reconnect or an abort, a broker may reject a transactional request once",
  },
  fatal_abort: {
    page: "kafka/transactions.md",
    sentence: "An abort fails with error 48 if the transaction may have been committed.",
  },
} as const satisfies Readonly<Record<string, Excuse>>;

/**
 * In these cases a judge cannot tell whether a promise was kept. They allow the product nothing, so
 * they have a reason instead of a sentence of the manual. They are counted like excuses.
 */
export const BLIND_SPOTS = {
  clock_tolerance: "A time misses its bound by less than clocks drift or servers round.",
  failed_read: "A read has failed, so there is nothing to check. An audit repeats its reads.",
  moving_state: "The state may have changed while it was read, or only a part of it was read.",
  fault_nearby: "A fault may have delayed what the judge measures, or have made it outdated.",
  changed_key_settings: "The judge cannot tell which starts count towards a rate that has changed.",
  slow_transaction: "A fenced transaction has lasted so long that it may have timed out.",
  traceless_transaction: "The messages that would show an unknown outcome may have been deleted.",
  reordered_offsets: "Retries may reorder a transaction's offsets, so the last is sent again.",
  omitted_final_fault: "A final fault is left out, because the cluster is no longer intact.",
} as const satisfies Readonly<Record<string, string>>;

export type ExcuseName = keyof typeof EXCUSES | keyof typeof BLIND_SPOTS;
