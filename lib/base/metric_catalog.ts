/**
 * PURE. This module declares every metric that a server exports, and builds metric families from
 * these declarations. `deno task docs` generates docs/reference/metrics.md from them.
 */

import {
  Histogram,
  histogramSamples,
  type MetricFamily,
  type MetricType,
  type Sample,
} from "./metrics.ts";

export interface MetricDeclaration<
  Type extends MetricType = MetricType,
  Labels extends readonly string[] = readonly string[],
> {
  readonly type: Type;
  /** The description, which is also the HELP line of `/metrics`. */
  readonly help: string;
  /** The names of the labels, without `server` and `role`, which `/metrics` adds to all series. */
  readonly labels: Labels;
}

function declarer<Type extends MetricType>(type: Type) {
  return <Labels extends readonly string[]>(
    help: string,
    ...labels: Labels
  ): MetricDeclaration<Type, Labels> => ({ type, help, labels });
}

const gauge = declarer("gauge");
const counter = declarer("counter");
const histogram = declarer("histogram");

const PARTITION = ["topic", "partition"] as const;
const GROUP_PARTITION = ["group", "topic", "partition"] as const;
const QUEUE = ["group", "topic"] as const;

const SERVER_METRICS = {
  trilog_up: gauge("Whether the server answered in time."),
  trilog_build_info: gauge("Always 1. The label is the version of trilog.", "version"),
  trilog_data_info: gauge("Always 1. The label is the broker's data directory.", "directory"),
  trilog_since_copy_start_seconds: gauge(
    "Time since a lone server last started on a copy of its data. The state is `recovered`, or " +
      "`suspected` if the server has only warned. It is absent if the server never has.",
    "state",
  ),
  trilog_flag_info: gauge(
    "Always 1. The labels are a flag with which the server was started, and its value.",
    "flag",
    "value",
  ),
  trilog_identity_info: gauge(
    "Always 1. The labels are `manager` or `broker`, and the identity that is stored with its data.",
    "kind",
    "replica",
  ),
  trilog_join_info: gauge(
    "Always 1. The label has the addresses of `--join`, or the names of a manager's `--peers`.",
    "peers",
  ),
  trilog_manager_info: gauge(
    "Always 1. The labels are the manager's data directory and HTTP address. Only a separate " +
      "manager reports it.",
    "directory",
    "http",
  ),
  trilog_disk_free_bytes: gauge("Free space on the disk of the data directory."),
  trilog_disk_used_ratio: gauge(
    "Share of the available space that the brokers of a disk use for their logs and spare files. " +
      "Space that other programs use does not count as available.",
  ),
  trilog_disk_shared_info: gauge(
    "Always 1. This broker of `--cores` shares the disk of its server's first broker, and reports " +
      "that broker's margin, forecast and growing topic.",
    "first_broker",
  ),
  trilog_disk_spare_bytes: gauge("Space that a broker has reserved for cleanup on a full disk."),
  trilog_disk_full: gauge(
    "1 while a broker has no space for some or all new messages, otherwise 0.",
  ),
  trilog_disk_refuses: gauge(
    "1 while a broker has no space for this writer, otherwise 0. They stop in the order `streams`, " +
      "`jobs` (with keys), `steps` that send messages, and messages in `transit`.",
    "writer",
  ),
  trilog_disk_margin_bytes: gauge("Free space that streams must leave for jobs and keys."),
  trilog_disk_margin_missing_bytes: gauge(
    "Space that must be freed before a broker begins to keep its margin, or 0.",
  ),
  trilog_disk_full_in_seconds: gauge(
    "Time until a broker refuses messages, if its disk has been filling for 15 minutes. The topic " +
      "is the one that grows most, `trilog.internal.groups` for the internal logs, or empty if " +
      "other files do. Restores and copies of replicas are not growth.",
    "topic",
  ),
  trilog_disk_recent_growth_bytes: gauge(
    "Growth of the topic that has taken most of the last 1 to 2 % of a broker's disk, apart from " +
      "its margin. It is absent if copies of old messages, compaction or other files have taken " +
      "that space, or if no topic has been seen to grow that much.",
    "topic",
  ),
  trilog_disk_growing_topic_info: gauge(
    "Always 1. Producers have caused the recent growth of this topic, so `trilog explain` may offer " +
      "to delete from it, until the disk has gained space.",
    "topic",
  ),
  trilog_memory_budget_bytes: gauge(
    "Memory that a broker's process may use, from --memory, its cgroup or the machine.",
  ),
  trilog_memory_resident_bytes: gauge("Resident memory of a broker's process."),
  trilog_memory_share_bytes: gauge("Part of the memory budget for one kind of table.", "share"),
  trilog_memory_share_used_bytes: gauge("Size of a broker's tables of that kind.", "share"),
  trilog_memory_fill_ratio: gauge(
    "How near a broker is to refusing new work for lack of memory, which it does from 1 on. The " +
      "share is job_ids, store, or process for the whole process.",
    "share",
  ),
  trilog_clock_offset_seconds: gauge(
    "How far the server's clock is ahead of the median of its own and its peers' clocks. It is " +
      "negative if the clock is behind, and 0 within a second.",
  ),
  trilog_disk_sync_seconds: histogram("Duration of one file sync."),
  trilog_disk_slow: gauge(
    "1 while the server's disk spends much of its time in slow syncs, otherwise 0.",
  ),
  trilog_link_broken: gauge(
    "Always 1. The server has no working link to this peer, although the peer is running.",
    "peer",
  ),
  trilog_groups_unprotected: gauge(
    "In a cluster of two servers, the Raft groups whose writes this server acknowledges alone, " +
      "because the second replica is `joining` or `out_of_sync`.",
    "cause",
  ),
  trilog_feature_level: gauge(
    "The feature level that a node of `trilog/raft` has applied, or 0 while it is joining.",
  ),
  trilog_member_reachable: gauge(
    "1 while a node of `trilog/raft` and this member are connected in both directions. Otherwise 0.",
    "member",
  ),
  trilog_cluster_conflict: gauge(
    "1 while another cluster lists this server as its member, or runs at the address of one of " +
      "this cluster's members. Otherwise 0. The server's log names the other side.",
  ),
  trilog_snapshot_failures_total: counter(
    "Snapshots that a member of `trilog/raft` has skipped because its machine or its disk failed. " +
      "Its log grows until one succeeds, and its log lines give the reason.",
  ),
  trilog_avoids_leadership: gauge(
    "1 while the server leaves leaderships to healthier ones, because it has or has just had " +
      "a broken link, a full disk or slow syncs. Otherwise 0.",
  ),
  trilog_connections: gauge("Open connections."),
  trilog_event_loop_delay_seconds: gauge(
    "How long events wait for the server's event loop, as the median of the last 15 seconds.",
  ),
  trilog_peer_event_loop_delay_seconds: gauge(
    "The same delay of an overloaded peer, which may be too slow to return its own metrics.",
    "peer",
  ),
  trilog_late_requests_total: counter(
    "Requests that were dropped after a stall, had expired, or were replayed from a stored outcome, " +
      "and retries whose outcomes stayed unrecorded because their table was full.",
    "outcome",
  ),
  trilog_overload_refusals_total: counter(
    "The requests with new messages that were refused for lack of CPU time.",
  ),
  trilog_running_calls: gauge("Requests of trilog's own protocol that are in progress."),
  trilog_received_bytes_total: counter("Bytes received from the network."),
  trilog_sent_bytes_total: counter("Bytes sent to the network."),
  trilog_dropped_frames_total: counter(
    "Frames dropped because there was no connection or its send queue was full.",
  ),
  trilog_refused_connections_total: counter(
    "Connections that were refused, or closed because of malformed data.",
  ),
  trilog_dropped_log_lines_total: counter(
    "Log lines that stderr did not accept. The kind is `diagnostic`, or `audit` for a record that " +
      "the audit log could not take either.",
    "kind",
  ),
  trilog_log_since_drop_seconds: gauge(
    "Time since the server last dropped a log line. It is absent if the server never has.",
  ),
  trilog_tls_certificate_expires_in_seconds: gauge(
    "Time until the server's certificate expires. It is negative afterwards.",
  ),
  trilog_tls_ca_expires_in_seconds: gauge(
    "Time until the first of the CAs that vouch for the server's certificate expires.",
  ),
  trilog_tls_rejected_certificate: gauge(
    "Always 1. The server has rejected the certificate at this address within the last minute, " +
      "and has not connected to it since.",
    "address",
    "reason",
  ),
  trilog_tls_plaintext_allowed: gauge(
    "Whether a server with a certificate also accepts connections without TLS.",
  ),
  trilog_tls_plaintext_connections: gauge("Open connections that `--allow-plaintext` admitted."),
  trilog_tls_plaintext_accepted_total: counter("Connections that `--allow-plaintext` admitted."),
};

const CLUSTER_METRICS = {
  trilog_manager_has_leader: gauge("1 if this manager knows the leader of the managers, else 0."),
  trilog_brokers: gauge("Registered brokers. The label is true or false.", "alive"),
  trilog_topics: gauge("Topics, excluding the internal topic."),
  trilog_partitions: gauge("Partitions of all topics, excluding the internal topic."),
  trilog_partitions_leaderless: gauge("Partitions without a live leader or without a majority."),
  trilog_partitions_underreplicated: gauge(
    "Partitions with too few replicas, or with one that is quarantined or on a dead broker.",
  ),
  trilog_internal_partitions: gauge(
    "Internal partitions that store the state of groups and transactions, or the large values of steps.",
  ),
  trilog_internal_partitions_leaderless: gauge(
    "Internal partitions without a live leader or without a majority.",
  ),
  trilog_internal_partitions_underreplicated: gauge(
    "Internal partitions with a replica that is quarantined or on a dead broker.",
  ),
  trilog_cluster_replicas: gauge("The number of replicas that `trilog cluster replicas` has set."),
  trilog_tombstones: gauge("Replicas that brokers still have to delete."),
  trilog_cluster_closed: gauge(
    "1 while a new cluster refuses applications, until it is restored or opened.",
  ),
  trilog_backup_interval_seconds: gauge(
    "The interval of `cluster backups --every`. Without one, the metrics of backups are absent.",
  ),
  trilog_backup_age_seconds: gauge(
    "Time since the last stored backup began, or else since backups were set up.",
  ),
  trilog_backup_stored_timestamp_seconds: gauge(
    "Unix time at which the last stored backup began, or 0 if none has been stored.",
  ),
};

const RAFT_METRICS = {
  trilog_groups: gauge("Raft groups with a replica on this server."),
  trilog_groups_led: gauge("Raft groups that this server leads."),
  trilog_leader_changes_total: counter("Elections won by replicas on this server."),
  trilog_commit_seconds: histogram("Time from a write's arrival to its durable commit."),
  trilog_uncommitted_entries: gauge("Log entries that are not committed yet."),
  trilog_unapplied_entries: gauge("Committed log entries that are not applied yet."),
  trilog_replica_corrupt: gauge(
    "1 if the background scan has found corrupt entries that no other replica can repair.",
    "group",
  ),
  trilog_since_mended_damage_seconds: gauge(
    "Time since the only replica of a log last mended a damaged file, from its journal or its memory.",
  ),
  trilog_replica_unconfirmed: gauge(
    "It is 1 for a follower that has not yet responded to its leader, so that its lag is unknown.",
    "group",
    "replica",
  ),
  trilog_replica_behind_entries: gauge(
    "Log entries that a follower is known to lack, as reported by its leader. Small lags are omitted.",
    "group",
    "replica",
  ),
};

const TRAFFIC_METRICS = {
  trilog_produced_messages_total: counter("Messages acknowledged."),
  trilog_produced_batches_total: counter("Batches acknowledged."),
  trilog_produced_bytes_total: counter("Bytes of acknowledged batches, as stored."),
  trilog_duplicate_batches_total: counter("Retried batches, and jobs with a known id."),
  trilog_refused_batches_total: counter("Batches refused or not committed."),
  trilog_fetch_requests_total: counter("Fetch requests answered."),
  trilog_fetched_batches_total: counter("Batches delivered to consumers."),
  trilog_fetched_bytes_total: counter("Bytes of batches delivered to consumers."),
  trilog_waiting_fetches: gauge("Fetch requests that are waiting for messages."),
  trilog_compaction_rounds_total: counter("Completed rounds of log compaction."),
  trilog_compacted_messages_total: counter("Messages removed by log compaction."),
};

const PARTITION_METRICS = {
  trilog_partition_start_offset: gauge("First retained offset.", ...PARTITION),
  trilog_partition_end_offset: gauge("Offset after the last message.", ...PARTITION),
  trilog_partition_bytes: gauge("Size of the partition on the leader's disk.", ...PARTITION),
  trilog_partition_keeps_finished_jobs: gauge(
    "1 if the partition has a work group, but is not --until-done. Otherwise it is absent.",
    ...PARTITION,
  ),
  trilog_partition_term: gauge("Raft term of the leader.", ...PARTITION),
  trilog_partition_freeing_limit_bytes: gauge(
    "A size limit that would delete a segment on every replica now, or 0 if none is sure to. " +
      "Compacted partitions and those below a mebibyte have no value.",
    "topic",
    "partition",
  ),
  trilog_partition_compaction_missing_bytes: gauge(
    "Disk space that compaction lacks for its copies. It is reported only while there is a lack.",
    ...PARTITION,
  ),
  trilog_partition_compacted_offset: gauge(
    "Offset up to which the partition is compacted.",
    ...PARTITION,
  ),
  trilog_partition_compacted_messages: gauge(
    "Messages removed by the last compaction.",
    ...PARTITION,
  ),
  trilog_partition_compacted_seconds: gauge(
    "Time at which the last compaction ended, in seconds since 1970.",
    ...PARTITION,
  ),
};

const CONSUMER_GROUP_METRICS = {
  trilog_group_lag: gauge("Messages after the group's committed offset.", ...GROUP_PARTITION),
  trilog_group_lag_seconds: gauge(
    "Age of the oldest message that the group has not consumed.",
    ...GROUP_PARTITION,
  ),
  trilog_group_retains_messages: gauge(
    "1 if an `--until-done` topic keeps messages that the group has not consumed.",
    ...GROUP_PARTITION,
  ),
  trilog_group_beyond_end: gauge(
    "New messages that the group will skip because its offset is beyond the end of the partition.",
    ...GROUP_PARTITION,
  ),
  trilog_group_losses: gauge(
    "Offset ranges lost in unclean recoveries that the group has not passed yet.",
    ...GROUP_PARTITION,
  ),
};

const JOB_METRICS = {
  trilog_schedules: gauge("Schedules that the broker coordinates."),
  trilog_schedule_overdue_seconds: gauge(
    "Time for which the coordinator has added no job although a tick was due. A broker reports " +
      "only overdue schedules, and at most 100.",
    "topic",
    "schedule",
  ),
  trilog_jobs: gauge("Unfinished jobs, by state.", ...QUEUE, "state"),
  trilog_jobs_oldest_ready_seconds: gauge(
    "Time for which the oldest ready job has been ready, or 0. A delay does not count.",
    ...QUEUE,
  ),
  trilog_jobs_completed_total: counter("Jobs that workers have completed.", ...QUEUE),
  trilog_jobs_failed_attempts_total: counter(
    "Attempts that have failed, timed out or lost their lease.",
    ...QUEUE,
  ),
  trilog_jobs_cancelled_total: counter("Jobs that were cancelled.", ...QUEUE),
  trilog_jobs_superseded_total: counter(
    "Cancelled jobs that newer ones have superseded.",
    ...QUEUE,
  ),
  trilog_jobs_expired_total: counter("Jobs that expired before they ran.", ...QUEUE),
  trilog_jobs_lost_total: counter(
    "Jobs whose messages were deleted before they finished.",
    ...QUEUE,
  ),
  trilog_jobs_since_death_seconds: gauge(
    "Time since the newest dead job died. It is absent if no job is dead.",
    ...QUEUE,
  ),
  trilog_jobs_since_loss_seconds: gauge(
    "Time since a job was last lost. It is absent if none was.",
    ...QUEUE,
  ),
  trilog_jobs_stuck_key_seconds: gauge(
    "Time for which the same job has been the oldest blocked job, or 0. A failover resets it.",
    ...QUEUE,
  ),
  trilog_jobs_full_partitions: gauge(
    "Partitions from which the group starts no new jobs, because its table of jobs is full.",
    ...QUEUE,
  ),
  trilog_jobs_unthrottled_seconds: gauge(
    "Wait of the oldest ready job since only jobs at their keys' limits were left. It needs `perKey`.",
    ...QUEUE,
  ),
  trilog_jobs_key_held_seconds: gauge(
    "Time for which jobs have waited behind the same running jobs of their key. It needs `perKey`, and no timeout.",
    ...QUEUE,
  ),
  trilog_jobs_group_age_seconds: gauge(
    "Time since the group was created, and its totals began.",
    ...QUEUE,
  ),
  trilog_jobs_full_lines: gauge(
    "Partitions with due jobs that found no room in the lines of their keys. It needs `perKey`.",
    ...QUEUE,
  ),
  trilog_jobs_workers: gauge("Workers of the whole group.", ...QUEUE),
  trilog_jobs_since_request_seconds: gauge(
    "Time since a client of any protocol asked the group for jobs. It is absent after five minutes.",
    ...QUEUE,
  ),
  trilog_jobs_recent_completions: gauge(
    "Jobs completed in the last five minutes. A failover resets it.",
    ...QUEUE,
  ),
  trilog_jobs_recent_failures: gauge(
    "Attempts that failed in the last five minutes. A failover resets it.",
    ...QUEUE,
  ),
  trilog_jobs_recent_suspensions: gauge(
    "Attempts that ended in a wait in the last five minutes. A failover resets it.",
    ...QUEUE,
  ),
  trilog_jobs_unsent_dead_letters: gauge(
    "Dead jobs that are not in the dead-letter topic yet. It is absent without such a topic.",
    ...QUEUE,
  ),
  trilog_jobs_refused_dead_letters: gauge(
    "Unsent dead letters that the dead-letter topic has refused.",
    ...QUEUE,
  ),
  trilog_jobs_dead_letter_lag_seconds: gauge(
    "Time since the job of the oldest unsent dead letter died, or 0.",
    ...QUEUE,
  ),
  trilog_jobs_output_info: gauge(
    "1 for each topic to which the group writes. The kind is dead_letters or outcomes.",
    "group",
    "receiver",
    "kind",
  ),
  trilog_jobs_override_info: gauge(
    "1 for each setting that an operator has changed from what the group's code declares.",
    "group",
    "setting",
    "value",
    "declared",
  ),
  trilog_jobs_paused: gauge("1 if the group is paused, else 0.", ...QUEUE),
  trilog_jobs_waiting_seconds: gauge(
    "Percentiles (50, 95, 99) of the time from ready to delivered, over the last 1,000 samples.",
    "group",
    "percentile",
  ),
  trilog_jobs_running_seconds: gauge(
    "Percentiles (50, 95, 99) of the duration of the last 1,000 attempts that completed a job.",
    "group",
    "percentile",
  ),
  trilog_jobs_results: gauge("Finished jobs whose results are stored.", "group"),
  trilog_jobs_results_bytes: gauge(
    "Size that the stored results count towards the limit.",
    "group",
  ),
  trilog_jobs_oldest_result_seconds: gauge("Age of the oldest stored result.", "group"),
  trilog_jobs_evicted_results_total: counter(
    "Results that were deleted early because the table of results or the disk was full.",
    "group",
  ),
  trilog_jobs_since_eviction_seconds: gauge("Time since a result was last deleted early.", "group"),
  trilog_jobs_eviction_cause: gauge(
    "1 for what was full at that time, which is table, memory or disk. A failover forgets it.",
    "group",
    "cause",
  ),
  trilog_jobs_history_lag_seconds: gauge(
    "Time since the oldest job finished that a reader of the group's history would not find yet.",
    "group",
  ),
  trilog_jobs_history_failing_seconds: gauge(
    "Time for which nothing could be copied to the history. A failover resets it.",
    "group",
    "topic",
    "code",
  ),
  trilog_jobs_history_skipped_total: counter(
    "Finished jobs that lie in gaps of the history.",
    "group",
  ),
  trilog_jobs_history_since_gap_seconds: gauge(
    "Time since the last of those jobs finished. The reason is evicted, disk_full, stalled or deleted.",
    "group",
    "reason",
  ),
  trilog_jobs_records_bytes: gauge("Size of the stored steps and signals of jobs.", "group"),
  trilog_jobs_dead_records_bytes: gauge("The part of that size which dead jobs hold.", "group"),
  trilog_jobs_dead_records_ratio: gauge(
    "Share of the room for new jobs' steps that dead jobs hold. Only the groups that hold the most have it.",
    "group",
  ),
  trilog_jobs_large_values_bytes: gauge(
    "Size of the values of steps that the group's unfinished jobs keep on disk. It is absent without any.",
    "group",
  ),
  trilog_jobs_dead_large_values_bytes: gauge(
    "The part of those values which dead jobs keep.",
    "group",
  ),
  trilog_jobs_records_limit_bytes: gauge(
    "Limit of the records of all groups in the group's internal partition.",
    "group",
  ),
  trilog_jobs_records_used_ratio: gauge("Share of that limit which those groups use.", "group"),
  trilog_jobs_held_back: gauge(
    "1 while a limit holds the group back. The reason is records_large, records_full or outbox_full.",
    ...QUEUE,
    "reason",
  ),
  trilog_jobs_need_newer_worker: gauge(
    "Jobs that have begun and were postponed, because no worker that asked for jobs can replay their steps.",
    "group",
  ),
  trilog_jobs_held: gauge(
    "Jobs that are held, because their handler does not match their steps. The reason is that of one. In a cluster with users, HTTP shows a fixed text instead.",
    "group",
    "reason",
  ),
  trilog_jobs_stopped: gauge(
    "Jobs whose last attempt has failed for such a mismatch, and that are not dead yet.",
    "group",
    "reason",
  ),
  trilog_jobs_need_higher_version: gauge(
    "Jobs that were postponed, because only workers with too low a version asked for jobs.",
    "group",
    "needed_version",
  ),
  trilog_jobs_await_cancelled: gauge(
    "Jobs that wait for a cancelled job with their id to end. The address is that of one such cancelled job.",
    "group",
    "address",
  ),
  trilog_jobs_outbox_bytes: gauge(
    "Size of the messages, children and outcomes that are not sent yet.",
    "group",
  ),
  trilog_jobs_outbox_failing_seconds: gauge(
    "Time for which nothing could be sent to a topic or a group. A failover resets it.",
    "group",
    "receiver",
  ),
  trilog_jobs_dropped_messages_total: counter(
    "Messages of jobs that were dropped because their topic was deleted.",
    "group",
  ),
  trilog_jobs_since_dropped_message_seconds: gauge(
    "Time since such a message was last dropped. The receiver is its topic.",
    "group",
    "receiver",
  ),
  trilog_jobs_retention_used_ratio: gauge(
    "Share of a retention limit that the oldest unfinished job has used up. At 1 it is lost.",
    ...GROUP_PARTITION,
    "limit",
  ),
  trilog_jobs_open_transaction_seconds: gauge(
    "Age of the open transaction for which all later jobs wait. It is reported only while there is one.",
    ...GROUP_PARTITION,
  ),
  trilog_jobs_without_group: gauge(
    "Messages of an --until-done topic on which no group has started.",
    ...PARTITION,
  ),
  trilog_jobs_without_group_seconds: gauge(
    "Age of the oldest message on which no group has started.",
    ...PARTITION,
  ),
};

const WORK_GROUP_METRICS = {
  trilog_work_jobs: gauge(
    "Unfinished jobs that have been delivered or delayed, by state.",
    "group",
    "state",
  ),
  trilog_work_finished_jobs_total: counter("Finished jobs.", "group"),
  trilog_work_lost_jobs_total: counter(
    "Unfinished jobs that were deleted by retention or lost in a recovery.",
    "group",
  ),
  trilog_work_workers: gauge("Workers that are in contact with the group's coordinator.", "group"),
  trilog_work_open_jobs: gauge("Jobs that are neither finished nor dead.", ...GROUP_PARTITION),
  trilog_work_oldest_seconds: gauge(
    "Age of the oldest job that is neither finished nor dead, including its delay and its waits.",
    ...GROUP_PARTITION,
  ),
};

const STORE_METRICS = {
  trilog_store_keys: gauge("Keys in the key-value store."),
  trilog_store_bytes: gauge("Size of the store's keys and values, with their overhead."),
  trilog_store_limit_bytes: gauge("Size above which the store refuses writes."),
  trilog_store_revision: gauge("Revision of the store's latest change."),
  trilog_store_requests_total: counter(
    "Write requests that the key-value store has applied or refused.",
  ),
};

const HTTP_METRICS = {
  trilog_http_requests_total: counter("HTTP requests answered.", "route", "status"),
  trilog_http_request_seconds: histogram("Time to answer an HTTP request.", "route"),
  trilog_registered_producers: gauge("Producers that are registered through the HTTP API."),
  trilog_registered_consumers: gauge("Consumers that are registered through the HTTP API."),
  trilog_dequeued_messages_total: counter("Messages delivered to registered consumers."),
  trilog_http_consumers: gauge("Registered consumers that read this partition.", ...PARTITION),
  trilog_http_consumers_lag: gauge(
    "Total lag of the registered consumers, in messages.",
    ...PARTITION,
  ),
};

/** The metrics by subject. Each subject is a section of the reference. */
export const METRIC_SUBJECTS = {
  servers: SERVER_METRICS,
  cluster: CLUSTER_METRICS,
  raft: RAFT_METRICS,
  traffic: TRAFFIC_METRICS,
  partitions: PARTITION_METRICS,
  consumerGroups: CONSUMER_GROUP_METRICS,
  jobs: JOB_METRICS,
  workGroups: WORK_GROUP_METRICS,
  store: STORE_METRICS,
  http: HTTP_METRICS,
};

export const METRICS = {
  ...SERVER_METRICS,
  ...CLUSTER_METRICS,
  ...RAFT_METRICS,
  ...TRAFFIC_METRICS,
  ...PARTITION_METRICS,
  ...CONSUMER_GROUP_METRICS,
  ...JOB_METRICS,
  ...WORK_GROUP_METRICS,
  ...STORE_METRICS,
  ...HTTP_METRICS,
};

export type MetricName = keyof typeof METRICS;

type Texts<Names extends readonly string[]> = { readonly [At in keyof Names]: string };

/** The values of a metric's labels, in the order of its declaration. */
export type LabelValues<Name extends MetricName> = Texts<typeof METRICS[Name]["labels"]>;

/** The names of the metrics whose labels are `Labels`. */
export type MetricWith<Labels extends readonly string[]> = {
  [Name in MetricName]: typeof METRICS[Name]["labels"] extends Labels ? Name : never;
}[MetricName];

/** One time series of a metric. */
export type Series<Values = readonly string[]> = readonly [
  labelValues: Values,
  value: number | Histogram,
];

/** Returns the family of a metric that has no labels. */
export function metric(name: MetricWith<readonly []>, value: number | Histogram): MetricFamily {
  return familyOf(name, [[[], value]]);
}

/** Returns the family of a metric that has labels. */
export function labelledMetric<Name extends MetricName>(
  name: Name,
  series: readonly Series<LabelValues<NoInfer<Name>>>[],
): MetricFamily {
  return familyOf(name, series as readonly Series[]);
}

/** Collects the series of several metrics. A metric without a series is omitted. */
export class MetricCollector {
  private readonly collected = new Map<MetricName, MetricFamily & { samples: Sample[] }>();

  add<Name extends MetricName>(
    name: Name,
    labelValues: LabelValues<NoInfer<Name>>,
    value: number,
  ): void {
    let family = this.collected.get(name);
    if (family === undefined) this.collected.set(name, family = familyOf(name, []));
    const labels = labelsOf(name, labelValues as readonly string[]);
    family.samples.push({ suffix: "", labels, value });
  }

  families(): MetricFamily[] {
    return [...this.collected.values()];
  }
}

function familyOf(
  name: MetricName,
  series: readonly Series[],
): MetricFamily & { samples: Sample[] } {
  const { type, help }: MetricDeclaration = METRICS[name];
  const samples: Sample[] = [];
  for (const [labelValues, value] of series) {
    const labels = labelsOf(name, labelValues);
    if (value instanceof Histogram) samples.push(...histogramSamples(value, labels));
    else samples.push({ suffix: "", labels, value });
  }
  return { name, type, help, samples };
}

function labelsOf(name: MetricName, values: readonly string[]): string[] {
  const { labels: names }: MetricDeclaration = METRICS[name];
  const labels = new Array<string>(2 * names.length);
  for (let at = 0; at < names.length; at += 1) {
    labels[2 * at] = names[at];
    labels[2 * at + 1] = values[at];
  }
  return labels;
}
