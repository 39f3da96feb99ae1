/**
 * This module lets servers mark their rare branches, like FoundationDB's `CODE_PROBE`. A simulation
 * passes a {@link Marks} to its servers, and reports the branches that it has never reached. Real
 * servers have none, so code marks a branch with `marks?.reach(name)`.
 */

/** Every mark, with the event that reaches it. */
export const MARKS = {
  outcomes_split: "The outcomes of one request did not fit into one entry.",
  work_request_repeated: "A worker repeated a request and got the cached response.",
  late_success_counted:
    "A job of a group with steps was finished by a report whose delivery had ended.",
  undelivered_job_released: "A job was released because its response never arrived.",
  running_job_reclaimed: "A worker reported a running job to a new coordinator.",
  earmark_used: "Jobs were sent as soon as their messages were committed.",
  earmark_adopted: "A new coordinator leased a job that an earlier one had earmarked.",
  round_failed: "The entry of a dispatch round could not be replicated.",
  deliveries_held_back: "Full records or a full outbox kept a group from delivering.",
  unsent_letters_discarded: "A group was removed with dead jobs that had no dead letter.",
  running_key_unknown: "A new coordinator could not read the key of a running job.",
  blocked_job_had_free_key: "A new coordinator found a blocked job whose key was free.",
  key_yielded: "A job gave up its key to a running or a revived job.",
  blocked_jobs_at_limit: "A share partition reached its limit of blocked jobs.",
  revived_job_queued: "A revived job asked for its key again.",
  round_full_during_key_check: "A full round interrupted the check of keys.",
  order_ended_with_blocked_jobs: "A group ceased to be ordered while jobs were blocked.",
  overdue_burst_kept: "A debounced job kept its place, because its burst had waited long enough.",
  debounced_key_forgotten: "A leader had no room for the key of a debounced job.",
  child_promoted: "A child was moved ahead of the fresh jobs.",
  only_children_listed: "An ordered group at the limit of records listed only its children.",
  job_ended_before_delivery: "A due job had expired or lost its message.",
  scanned_job_lost: "Retention or a recovery removed the message of a job that had been scanned.",
  job_table_full: "A full table stopped a scan.",
  scan_omitted_ids: "A scan had no room for the ids of its jobs.",
  scan_passed_recovery_gap: "A scan passed the gap of a recovery before the first message.",
  step_limit_exceeded: "A job became dead because it exceeded a limit of its steps.",
  values_moved: "The values of a job were moved from its record to the disk.",
  value_uploaded: "A step was stored with a value that had been uploaded in pieces.",
  wake_without_room: "A job had no room for the step that consumes its wake signal.",
  signal_repeated: "The request of a stored signal was repeated.",
  early_signal_refused: "A signal was refused because the records were full.",
  outbox_messages_dropped: "The outbox dropped messages because their topic was deleted.",
  outbox_messages_rerouted: "The outbox routed the messages for a deleted partition again.",
  notices_kept_for_backup: "Delivered notices stayed in the outbox during a backup.",
  history_skipped: "A history gave up the entries of jobs that it could not copy.",
  dead_letter_delayed: "A dead letter could not be copied.",
  sqs_receive_repeated: "A receive was repeated through its attempt id.",
  sqs_lost_receive_resumed: "The messages of a lost receive or move were found again.",
  move_outlasted_its_count: "A move task had used up its count while earlier messages remained.",
  offset_import_joined: "A request joined an import of offsets that was in flight.",
  retention_suspended: "Retention by age was suspended because the clock was far ahead.",
  retention_on_full_disk: "A full disk made a broker delete messages without an entry.",
  checkpoint_awaited_history:
    "An early checkpoint waited for the history of the jobs that it covers.",
  log_salvaged: "A broker salvaged the intact part of a corrupt log.",
  margin_reached: "A broker refused some writers to keep its disk's margin.",
  disk_full: "A broker found its disk full.",
  creation_recorded: "New replicas became durable through one creation record.",
  replica_set_aside: "The files of a replica that was no longer in use were set aside.",
  replica_unopened: "A replica could not be opened on a full disk.",
  replica_rebuilt: "A quarantined replica was replaced by an empty one.",
  assignment_failed: "A broker could not apply an assignment.",
  compaction_abandoned: "A round of compaction ended without a result.",
  manager_denied_request: "A manager denied a request for lack of permission.",
  denials_unrecorded: "Denied requests could not be written to the audit log.",
  broker_declared_dead: "The managers declared a broker dead.",
  replicas_moved: "The managers began to move replicas on their own.",
  move_postponed: "The managers postponed a move because no disk had room for the copy.",
} as const;

export type Mark = keyof typeof MARKS;

export class Marks {
  /** How often each branch has been reached. The others are absent. */
  readonly counts: Map<Mark, number> = new Map();

  reach(mark: Mark): void {
    this.counts.set(mark, (this.counts.get(mark) ?? 0) + 1);
  }

  /** Adds the counts of another run. */
  add(counts: Iterable<readonly [Mark, number]>): void {
    for (const [mark, count] of counts) this.counts.set(mark, (this.counts.get(mark) ?? 0) + count);
  }

  unreached(): Mark[] {
    return (Object.keys(MARKS) as Mark[]).filter((mark) => !this.counts.has(mark));
  }
}
