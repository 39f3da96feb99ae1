/**
 * A judge may accept a run that seems to break a promise only for one of the reasons in this file,
 * which are called excuses. There are three kinds, and only the exceptions are shortcomings of the
 * product. Tests check that the manual still has each sentence that is quoted here.
 */

interface Quotation {
  /** The path of a page, from the folder docs. */
  readonly page: string;
  readonly sentence: string;
}

/**
 * The operator or the application has asked for these effects, such as the deletion of messages.
 * Each quotes the guide that describes the command or the setting.
 */
export const REQUESTED_EFFECTS = {
  retention: {
    page: "guarantees.md",
    sentence: "Retention limits and compaction delete messages on purpose.",
  },
  deleted_records: {
    page: "streams.md",
    sentence: "Kafka's `DeleteRecords` deletes the messages of a partition before a given offset.",
  },
  deleted_topic: {
    page: "streams.md",
    sentence: "`trilog topic delete orders` deletes all messages",
  },
  new_topic: {
    page: "jobs/managing.md",
    sentence: "remembers no ids, so it accepts each of them once more",
  },
  deleted_group: {
    page: "reference/commands/send-and-read-messages.md",
    sentence: "is created later, it inherits nothing from the deleted group",
  },
  reset: {
    page: "jobs/managing.md",
    sentence: "`--to latest` discards all its jobs in that topic, and `--to earliest` runs every " +
      "message again that the topic still has.",
  },
  consumer_reset: {
    page: "streams.md",
    sentence: "stop all its members and reset its offsets",
  },
  rerun: {
    page: "jobs/managing.md",
    sentence: "adds a new job with the input, key, headers and priority of one that has finished",
  },
  reused_id: {
    page: "jobs/enqueue.md",
    sentence: "If several jobs have had the same id, it refers to the newest one.",
  },
  sqs_purge: { page: "sqs.md", sentence: "It takes effect at once, and may be repeated" },
  purged_ids: { page: "sqs.md", sentence: "It frees the deduplication ids." },
  sqs_move: { page: "sqs.md", sentence: "moves dead letters back to their queues" },
  restore: {
    page: "operations/backup-and-restore.md",
    sentence: "Everything that was written after the backup is missing afterwards.",
  },
  unclean_recovery: {
    page: "operations/recovery.md",
    sentence: "This can lose acknowledged messages, and it cannot be undone.",
  },
  salvage: {
    page: "operations/recovery.md",
    sentence: "This loses acknowledged messages, and it cannot be undone.",
  },
} as const satisfies Readonly<Record<string, Quotation>>;

/**
 * In these cases the product does less than its guarantees suggest, although no user has asked for
 * that. Each quotes docs/reference/known-limits.md, in the order of that page, and has a test or a
 * stored plan that shows its case (tests/verify/sim/mix/evidence.ts).
 */
export const EXCEPTIONS = {
  repeated_job:
    "The server cannot know that the work was done, so it gives the job to another worker.",
  unreported_attempt: "The job can then lose an attempt although its handler was never called.",
  unfair_turns: "Until it has read them, one key can get more turns than the others",
  cancelled_slot:
    "The job counts towards the concurrency limits until then, or until its lease expires.",
  running_in_order: "Cancelling all jobs of a key therefore skips the one that is running",
  blocked_jobs: "the new jobs of all other keys wait too",
  split_burst: "an earlier job of a burst can run as well as the last one",
  former_quiet_time: "A new job waits behind an older job of its key that it can no longer replace",
  ended_delay: "If you retry the later job to end its delay, it runs before the earlier one.",
  partial_filter: "If the command fails, it may already have changed some of the jobs.",
  missed_ticks: "By default it sends only the latest missed tick afterwards, and skips the others.",

  added_partition: "the queue accepts one more job with that id",
  moved_key:
    "a key can move to another partition, where its new messages can overtake the old ones",
  late_retry: "A retry that arrives later is stored as a new message.",
  late_letter: "the topic stores the letter a second time",
  late_row: "If the row is sent again after the queue has forgotten the job's " +
    "id, it becomes a second job.",

  evicted_result: "the oldest results are evicted before `keepResultsMs` has passed",
  dropped_log_lines:
    "Lines that cannot be stored, for example during a long outage, are dropped with a warning.",
  history_gap: "it records a gap instead",
  dropped_details: "the entry is stored without them, and says so",

  room_for_steps: "the queues that use most of it start no new jobs until others have finished",
  crowded_keys: "the later jobs of the largest keys wait in the order in which they were added",
  remembered_requests: "If the table of request ids is full, new requests are refused " +
    "until old ids can be forgotten.",
  remembered_producers: "If the table of producers is full, a new producer is refused",
  load_recovery:
    "After the load has fallen, the server needs some time to work off the waiting requests",

  slow_disk_detection: "until then the writes that it leads can be slow too",
  stalled_server: "If each sync takes seconds, the server stops responding while it starts",
  stale_retention: "For the first few seconds without the managers, the broker still " +
    "deletes messages by the old retention time.",
  write_after_deletion:
    "Until then it acknowledges further messages, and deletes them with the old topic.",

  wrong_clocks: "Delays, schedules and expiry dates then follow the wrong clock",
  delays_after_sleep: "Delays, sleeps and schedules follow the new time only after a minute.",
  postponed_expiry: "trilog therefore deletes nothing by age for an hour",

  lock_clocks: "the next holder can get the lock first",
  lost_lock: "Another program can then take the lock, while the old holder " +
    "learns of the loss only at its next renewal.",

  omitted_ids: "the omitted ids no longer prevent duplicates",
  same_range: "both clusters draw the same range once in 100 times",
  partial_transaction: "Readers can then receive only a part of a transaction, or the " +
    "messages of one that was aborted.",

  stale_users: "keeps serving the users that it last received",
  login_attempts: "although its password is correct",

  killed_member: "go to another member only when its session expires",
  new_share_group: "the group skips the jobs that were already in the topic",
  forgotten_producer: "while it waited for an acknowledgement, its retry is stored a second time",
  forgotten_transactional_id: "it forgets the idle ids that were used least recently",
  fenced_producer: "it fences the producer that is running",
  rejected_batch: "It may then reject a transactional request once, with a retriable error.",
  fatal_abort: "It then refuses the abort with error 48",

  sqs_repeated_send: "A standard queue then stores the message twice.",
  sqs_deduplication_ids: "further messages are refused until old ids expire",
  revocation_delay: "The request is then refused, but the message's receive count has risen.",
  sqs_returned_letter: "The message then returns to its own queue with a receive count of zero",
} as const satisfies Readonly<Record<string, string>>;

/**
 * In these cases a judge cannot tell whether a promise was kept. They are shortcomings of the
 * simulation and allow the product nothing, so each has a reason instead of a quotation.
 */
export const BLIND_SPOTS = {
  clock_tolerance: "A time misses its bound by less than clocks drift or servers round.",
  failed_read: "A read has failed, so there is nothing to check. An audit repeats its reads.",
  moving_state: "The state may have changed while it was read, or only a part of it was read.",
  fault_nearby: "A fault may have delayed what the judge measures, or have made it outdated.",
  unstored_starts: "The cluster may have been below level 10, where a failover resets a rate.",
  changed_key_settings: "The judge cannot tell which starts count towards a rate that has changed.",
  slow_transaction: "A fenced transaction has lasted so long that it may have timed out.",
  traceless_transaction: "The messages that would show an unknown outcome may have been deleted.",
  reordered_offsets: "Retries may reorder a transaction's offsets, so the last is sent again.",
  omitted_final_fault: "A final fault is left out, because the cluster is no longer intact.",
} as const satisfies Readonly<Record<string, string>>;

export type ExceptionName = keyof typeof EXCEPTIONS;

export type ExcuseName = keyof typeof REQUESTED_EFFECTS | ExceptionName | keyof typeof BLIND_SPOTS;
