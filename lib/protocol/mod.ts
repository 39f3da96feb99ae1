/**
 * This module exports the RPC protocol between clients, managers and brokers. A method consists of
 * a name, the fields of its request and the fields of its response. Both are sent as MessagePack
 * arrays in the declared order. An error is sent as a `TrilogError` of the RPC layer, never as a
 * response.
 *
 * The protocol identifies brokers by replica id, because a broker that has lost its disk returns
 * under the same name with a new replica id. Offsets number the messages of one partition, starting
 * at 0.
 */

export * from "./backups/backup_routine.ts";
export * from "./backups/backups.ts";
export * from "./backups/closed_cluster.ts";
export * from "./topics/epoch_offsets.ts";
export * from "./groups/groups.ts";
export * from "./cluster/history.ts";
export * from "./coordinators.ts";
export * from "./jobs/proximity.ts";
export * from "./jobs/dead_letters.ts";
export * from "./jobs/delays.ts";
export * from "./jobs/job_history.ts";
export * from "./jobs/job_ids.ts";
export { idHolderMethod, succeedJobMethod, takeIdMethod } from "./jobs/singletons.ts";
export * from "./jobs/job_keys.ts";
export * from "./jobs/job_messages.ts";
export * from "./jobs/job_results.ts";
export * from "./jobs/end_messages.ts";
export * from "./jobs/history_appends.ts";
export * from "./jobs/earmarks.ts";
export * from "./jobs/job_steps.ts";
export * from "./jobs/large_values.ts";
export * from "./jobs/value_partitions.ts";
export * from "./jobs/value_pieces.ts";
export * from "./jobs/job_versions.ts";
export * from "./jobs/jobs.ts";
export * from "./jobs/jobs_by_key.ts";
export * from "./groups/kafka_groups.ts";
export * from "./cluster/membership.ts";
export * from "./metadata.ts";
export * from "./method.ts";
export * from "./cluster/metrics.ts";
export * from "./jobs/parent_link.ts";
export * from "./topics/partitions.ts";
export * from "./backups/restore_origins.ts";
export * from "./jobs/schedules.ts";
export * from "./jobs/reruns.ts";
export * from "./topics/search.ts";
export * from "./sqs/sqs.ts";
export * from "./cluster/status.ts";
export * from "./backups/step_backups.ts";
export * from "./backups/value_backups.ts";
export * from "./store.ts";
export * from "./topics/compaction.ts";
export * from "./topics/message_limit.ts";
export * from "./cluster/replica_assignments.ts";
export * from "./topics/reserved_topics.ts";
export * from "./topics/topic_options.ts";
export * from "./transactional_ids.ts";
export * from "./transactions.ts";
export * from "./cluster/maintenance.ts";
export * from "./users.ts";
export * from "./cluster/voters.ts";
export * from "./cluster/disk_room.ts";
export * from "./jobs/work.ts";
export * from "./jobs/work_features.ts";
