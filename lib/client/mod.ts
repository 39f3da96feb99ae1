/**
 * This is the client library of trilog's queue. It sends messages to topics and consumes them,
 * alone or in groups. The examples need a cluster and a topic, which these commands create locally:
 *
 * ```sh
 * trilog up
 * trilog topic create orders --partitions 3
 * ```
 *
 * The producer is idempotent. It stores each message exactly once, even if it has to retry.
 *
 * ```ts
 * import { Client } from "trilog/client";
 *
 * const bootstrap = Deno.env.get("TRILOG_BOOTSTRAP") ?? "127.0.0.1:9001";
 * const client = await Client.connect({ bootstrap: bootstrap.split(",") });
 * const producer = client.producer({ compression: "gzip" });
 *
 * // Send one message and get its position. Keys and values are bytes, or text sent as UTF-8.
 * const { partition, offset } = await producer.send("orders", { value: "one apple" });
 * console.log(`it is message ${offset} of partition ${partition}`);
 *
 * // Many messages are sent in batches. Messages with the same key stay in order.
 * for (let count = 1; count <= 1_000; count += 1) {
 *   await producer.ready(); // waits while the buffer is full
 *   producer.send("orders", { key: "alice", value: `${count} pears` }).catch(console.error);
 * }
 * await producer.stop(); // waits until all messages are delivered
 * client.close();
 * ```
 *
 * The members of a consumer group share a topic's partitions. Each message goes to one member, at
 * least once. If a member dies, another one receives the messages that it had not committed.
 *
 * ```ts
 * import { Client } from "trilog/client";
 *
 * const bootstrap = Deno.env.get("TRILOG_BOOTSTRAP") ?? "127.0.0.1:9001";
 * const client = await Client.connect({ bootstrap: bootstrap.split(",") });
 * const consumer = client.consumer("billing", ["orders"]);
 * let count = 0;
 * try {
 *   // If the handler throws, the consumer stops, and that message will be delivered again.
 *   await consumer.each(async (message) => {
 *     console.log(message.partition, message.offset, new TextDecoder().decode(message.value!));
 *     count += 1;
 *     if (count === 10) await consumer.stop();
 *   });
 * } finally {
 *   client.close();
 * }
 * ```
 *
 * By default, processed messages are committed about once per second and when a partition is
 * revoked. To control when that happens, store your results and then commit manually. With an
 * `instanceId`, a member gets its partitions back after a restart. Listeners report changes of the
 * assignment:
 *
 * ```ts
 * import { Client } from "trilog/client";
 *
 * const bootstrap = Deno.env.get("TRILOG_BOOTSTRAP") ?? "127.0.0.1:9001";
 * const client = await Client.connect({ bootstrap: bootstrap.split(",") });
 * const consumer = client.consumer("audit", ["orders"], {
 *   autoCommit: false,
 *   onBehind: "earliest", // skip messages that retention has already deleted
 *   instanceId: "auditor-1",
 *   onAssigned: (partitions) => console.log("reading", partitions.length, "partitions"),
 * });
 * const stored = new Map<string, Uint8Array | null>();
 * for await (const { topic, partition, messages } of consumer.batches()) {
 *   for (const { offset, value } of messages) stored.set(`${topic}/${partition}/${offset}`, value);
 *   await consumer.commit(); // rejects if the partition has moved to another member
 *   if (stored.size >= 10) break;
 * }
 * await consumer.stop({ leave: true }); // otherwise its partitions stay reserved for auditor-1
 * client.close();
 * ```
 *
 * To consume, transform and produce without duplicates, use a transaction. It commits the output
 * messages and the consumer's offsets atomically:
 *
 * ```ts
 * import { Client } from "trilog/client";
 *
 * const bootstrap = Deno.env.get("TRILOG_BOOTSTRAP") ?? "127.0.0.1:9001";
 * const client = await Client.connect({ bootstrap: bootstrap.split(",") });
 * const consumer = client.consumer("pricing", ["orders"], { autoCommit: false });
 * let changed = 0;
 * for await (const { messages } of consumer.batches()) {
 *   // If the transaction fails, the consumer redelivers these messages.
 *   await client.transaction(async (transaction) => {
 *     for (const { key, value } of messages) {
 *       await transaction.produce("orders", { key, value, headers: [{ key: "priced", value: "1" }] });
 *     }
 *   }, { consumer });
 *   changed += messages.length;
 *   if (changed >= 10) break;
 * }
 * await consumer.stop();
 * client.close();
 * ```
 *
 * Without a group, you can read a partition from any offset, any number of times:
 *
 * ```ts
 * import { Client } from "trilog/client";
 *
 * const bootstrap = Deno.env.get("TRILOG_BOOTSTRAP") ?? "127.0.0.1:9001";
 * const client = await Client.connect({ bootstrap: bootstrap.split(",") });
 * const anHourAgo = Date.now() - 3_600_000;
 * const end = await client.offset("orders", 0, "latest");
 * const reader = client.reader("orders", 0, {
 *   from: await client.offset("orders", 0, "time", anHourAgo),
 * });
 * let read = 0;
 * while (reader.offset < end) read += (await reader.next()).records.length;
 * console.log(`${read} messages of the last hour`);
 * client.close();
 * ```
 *
 * Errors are instances of {@link TrilogError} with a stable `code`. The library retries after
 * transient errors until the timeout in the options has elapsed.
 *
 * @module
 */

export type { ChildCounts } from "../protocol/jobs/job_results.ts";
export type { SettingOverride } from "../protocol/jobs/setting_override.ts";
export type { Clock, Timer } from "../base/time/clock.ts";
export {
  type AnyErrorCode,
  type ErrorCode,
  errorCodes,
  type ErrorDetails,
  TrilogError,
} from "../base/errors.ts";
export type { Random } from "../base/prng.ts";
export type { BatchRecord } from "../protocol/batch/batch_reader.ts";
export type { RecordHeader } from "../protocol/batch/batch_writer.ts";
export { type Compression, compressionCodes } from "../protocol/batch/compression.ts";
export { Client } from "./client.ts";
export type { ClientOptions } from "./client_options.ts";
export { Consumer } from "./consumer/consumer.ts";
export type {
  ConsumerOptions,
  Loss,
  PartitionListener,
  StopOptions,
  TopicPartition,
} from "./consumer/consumer_options.ts";
export type { DeadlineOptions, Enqueued, EnqueueOptions } from "./jobs/enqueue_options.ts";
export {
  formatJobAddress,
  type JobAddress,
  parseJobAddress,
} from "../protocol/jobs/job_address.ts";
export { JobGroup } from "./jobs/job_group.ts";
export type {
  JobAttempt,
  JobCancelOptions,
  JobCounts,
  JobDetails,
  JobFeatureOptions,
  JobFilter,
  JobGroupDescription,
  JobGroupOptions,
  JobGroupSettings,
  JobGroupSummary,
  JobListOptions,
  JobPage,
  JobRate,
  JobReference,
  JobRetryFilter,
  JobRetryOptions,
  JobState,
  JobWorker,
} from "./jobs/job_types.ts";
export type { JobKeyCounts, JobKeyList, JobKeyListOptions } from "./jobs/job_keys.ts";
export type {
  DebounceOptions,
  DebounceSettings,
  HistoryOptions,
  HistorySettings,
  KeyRate,
  PerKeyOptions,
  PerKeySettings,
} from "./jobs/feature_types.ts";
export type {
  KeyValueStore,
  KvChange,
  KvChanges,
  KvChangesOptions,
  KvEntry,
  KvFence,
  KvListOptions,
  KvPage,
  KvRenewOptions,
  KvRequestOptions,
  KvSetOptions,
  KvWatchOptions,
  KvWriteOptions,
} from "./store/kv_types.ts";
export type {
  Lock,
  LockHolder,
  LockOptions,
  LockReleaseOptions,
  WatchLockOptions,
} from "./store/lock_types.ts";
export { StoreClient, type StoreClientOptions } from "./store/store_client.ts";
export type { Message, MessageBatch } from "./consumer/message.ts";
export type { BytesOrText, OutgoingHeader, OutgoingMessage } from "./producer/outgoing.ts";
export { type Fetched, PartitionReader, type ReaderOptions } from "./consumer/partition_reader.ts";
export { Producer } from "./producer/producer.ts";
export type { Delivered, DeliveryCallback, ProducerOptions } from "./producer/producer_options.ts";
export type {
  IntervalOptions,
  Schedule,
  ScheduleOptions,
  ScheduleRun,
  Schedules,
} from "./jobs/schedule_options.ts";
export type { SharedSlots } from "./workers/slot_pool.ts";
export { type AddedJob, JobFailedError, type JobHandle } from "./jobs/job_handle.ts";
export type {
  JobOutcome,
  JobPercentiles,
  JobResult,
  JobResultListOptions,
  JobResultPage,
  JobStatistics,
  JobStatus,
  JobStatusState,
  JobWaitOptions,
} from "./jobs/job_status_types.ts";
export type { JobHistory } from "./search/history_types.ts";
export type {
  FoundInput,
  FoundJob,
  FoundJobState,
  JobSearchFilter,
  JobSearchOmission,
  JobSearchOmissionKind,
  JobSearchOptions,
  JobSearchPage,
} from "./search/search_types.ts";
export { ChildError } from "./workflows/child_error.ts";
export { StepError, type StepFailure } from "./workflows/step_error.ts";
export type { ChildJob, ChildOutcomes } from "./workflows/child_job.ts";
export type {
  ChildOutcome,
  ChildrenOptions,
  Destination,
  JobLifetime,
  JobTimeline,
  JsonValue,
  MessageToSend,
  ParentJob,
  PendingSignal,
  ReceivedSignal,
  RunningStep,
  SaveOptions,
  SendAtEndOptions,
  SendOptions,
  SignalOptions,
  StepArgument,
  StepContext,
  StepOptions,
  Stored,
  TimelineChild,
  TimelineStep,
  WaitForOptions,
  WorkflowStep,
} from "./workflows/step_types.ts";
export type { ValueOptions } from "./values/value_options.ts";
export type { EventTopic } from "./events/event.ts";
export type { EventOptions, SubscriptionOptions } from "./events/event_types.ts";
export type { Subscription } from "./events/subscription.ts";
export type { BaseQueue } from "./queues/base_queue.ts";
export type { Queue } from "./queues/queue.ts";
export { AddManyError } from "./queues/queue_batches.ts";
export type { QueueJob, Requeued } from "./queues/queue_job.ts";
export type {
  AddOptions,
  JobToAdd,
  QueueHandler,
  QueueIntervalOptions,
  QueueJobDetails,
  QueueJobPage,
  QueueOptions,
  QueueProcessOptions,
  QueueSchedule,
  QueueScheduleOptions,
  QueueSchedules,
  QueueSettings,
} from "./queues/queue_types.ts";
export type {
  StandardSchema,
  StandardSchemaIssue,
  StandardSchemaResult,
} from "./queues/standard_schema.ts";
export type { DoneOptions, FailureOptions, Job, PauseOptions } from "./workers/job.ts";
export type { JobLogLine } from "./logs/log_types.ts";
export { PermanentError } from "./workers/job_errors.ts";
export type {
  JobHandler,
  JobProcessor,
  ProcessOptions,
  StopProcessingOptions,
} from "./workers/job_processor.ts";
export type {
  AlterTopicOptions,
  CreateTopicOptions,
  DeleteTopicOptions,
  TopicDetails,
} from "./topic_admin.ts";
export type {
  LeftOutJobs,
  LeftOutReason,
  RerunOptions,
  RerunReport,
  StillDeadJobs,
  StillDeadReason,
} from "./rerun/rerun_types.ts";
export { outboxSchema } from "./relay/outbox_schema.ts";
export type { Relay } from "./relay/relay.ts";
export type {
  InvalidOutboxRow,
  OutboxDialect,
  OutboxQuery,
  RelayOptions,
} from "./relay/relay_types.ts";
export type { OpenTelemetryApi } from "./tracing/open_telemetry.ts";
export type { Transaction } from "./transactions/transaction.ts";
export type { TransactionOptions } from "./transactions/transactions.ts";
export { Worker } from "./workers/worker.ts";
export type { WorkOptions } from "./workers/work_options.ts";
export type { Acks, AssignmentStrategy } from "../protocol/mod.ts";
