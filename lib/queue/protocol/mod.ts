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

export * from "./backup_routine.ts";
export * from "./backups.ts";
export * from "./closed_cluster.ts";
export * from "./epoch_offsets.ts";
export * from "./groups.ts";
export * from "./history.ts";
export * from "./coordinators.ts";
export * from "./dead_letters.ts";
export * from "./delays.ts";
export * from "./job_history.ts";
export * from "./job_ids.ts";
export * from "./job_keys.ts";
export * from "./job_messages.ts";
export * from "./job_results.ts";
export * from "./job_steps.ts";
export * from "./jobs.ts";
export * from "./jobs_by_key.ts";
export * from "./kafka_groups.ts";
export * from "./membership.ts";
export * from "./metadata.ts";
export * from "./method.ts";
export * from "./metrics.ts";
export * from "./parent_link.ts";
export * from "./partitions.ts";
export * from "./restore_origins.ts";
export * from "./schedules.ts";
export * from "./reruns.ts";
export * from "./search.ts";
export * from "./sqs.ts";
export * from "./status.ts";
export * from "./step_backups.ts";
export * from "./store.ts";
export * from "./compaction.ts";
export * from "./message_limit.ts";
export * from "./replica_assignments.ts";
export * from "./reserved_topics.ts";
export * from "./topic_options.ts";
export * from "./transactional_ids.ts";
export * from "./transactions.ts";
export * from "./maintenance.ts";
export * from "./users.ts";
export * from "./voters.ts";
export * from "./work.ts";
export * from "./work_features.ts";
