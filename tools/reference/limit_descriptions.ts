/**
 * This module describes the limits that users can reach. Every value is imported from the code that
 * enforces it.
 */

import { ACCOUNT_OVERHEAD_BYTES } from "../../lib/apps/bank/bank.ts";
import { RECORD_BYTES } from "../../lib/apps/bank/history.ts";
import { CLUSTER_STORE_BYTES } from "../../lib/apps/kv/partition_machine.ts";
import { KEY_OVERHEAD_BYTES } from "../../lib/apps/kv/store.ts";
import { REQUEST_WINDOW } from "../../lib/apps/replicated_app/request_memory.ts";
import { limits } from "../../lib/base/limits.ts";
import { groupedNumber as count } from "../../lib/base/text/units.ts";
import { PAGE_BYTES } from "../../lib/consensus/storage/journal/journal_batch.ts";
import * as buffers from "../../lib/consensus/storage/journal/write_buffers.ts";
import { MAX_ID_BYTES } from "../../lib/client/jobs/job_message.ts";
import { MAX_CONCURRENCY } from "../../lib/client/workers/slot_pool.ts";
import { MIN_LOCK_TTL_MS } from "../../lib/client/store/lock_options.ts";
import { MAX_ID_LENGTH } from "../../lib/coordinator/transactions/transaction_service.ts";
import { ID_EXPIRY_MS } from "../../lib/coordinator/transactions/machine.ts";
import { BURST_BYTES, MAX_BURSTS_BYTES } from "../../lib/coordinator/jobs/dispatch/debouncer.ts";
import { MAX_LATE_BYTES, MAX_LATE_JOBS } from "../../lib/coordinator/jobs/dispatch/late_keys.ts";
import { MAX_KEY_COUNTS, WIDE_SLOTS } from "../../lib/coordinator/jobs/limits/key_start_table.ts";
import { MAX_ERROR_BYTES } from "../../lib/coordinator/jobs/failures/failure_batch.ts";
import { MAX_ATTEMPTS_PER_JOB } from "../../lib/coordinator/jobs/failures/failure_log.ts";
import { MIN_LEASE_MS } from "../../lib/coordinator/jobs/limits/group_settings.ts";
import { RECORD_BYTES as RESULT_OVERHEAD_BYTES } from "../../lib/coordinator/jobs/results/group_results.ts";
import { MAX_BATCH } from "../../lib/gateways/http/schema/declaration.ts";
import { MAX_WAIT_SECONDS } from "../../lib/gateways/http/declarations/workers.ts";
import { LONG_BODY_BYTES, MAX_VALUES } from "../../lib/gateways/http/schema/parameters.ts";
import { MAX_BODY_CHUNKS } from "../../lib/gateways/http/server/system_body.ts";
import { MAX_JSON_DEPTH } from "../../lib/gateways/http/schema/schema.ts";
import { LARGE_BYTES } from "../../lib/gateways/http/server/system_server.ts";
import { MAX_POLICY_CHARACTERS } from "../../lib/gateways/sqs/actions/queue_attributes.ts";
import { MAX_PARAMETERS } from "../../lib/gateways/sqs/form.ts";
import {
  MAX_SESSION_TIMEOUT_MS,
  MIN_SESSION_TIMEOUT_MS,
} from "../../lib/gateways/kafka/groups/members.ts";
import { MAX_PRODUCERS } from "../../lib/partition/producers.ts";
import { MAX_REQUESTS } from "../../lib/partition/requests.ts";
import { BACKUP_DELAY_MS, MAX_BACKUP_LEASE_MS } from "../../lib/protocol/backups/backups.ts";
import { MAX_DELAY_MS } from "../../lib/protocol/jobs/delays.ts";
import {
  MAX_PROGRESS_BYTES,
  MAX_RESULT_BYTES,
  MAX_RESULT_DEPTH,
} from "../../lib/protocol/jobs/job_results.ts";
import {
  MAX_JOB_VALUES_BYTES,
  MAX_LARGE_VALUE_BYTES,
} from "../../lib/protocol/jobs/large_values.ts";
import { MAX_DETAILS_BYTES } from "../../lib/coordinator/jobs/history/details_buffer.ts";
import * as history from "../../lib/protocol/jobs/job_history.ts";
import * as logs from "../../lib/protocol/jobs/job_logs.ts";
import { MAX_SENT_BYTES, MAX_SENT_MESSAGES } from "../../lib/protocol/jobs/job_messages.ts";
import * as versions from "../../lib/protocol/jobs/job_versions.ts";
import * as steps from "../../lib/protocol/jobs/job_steps.ts";
import { MAX_LISTED_JOBS } from "../../lib/protocol/jobs/jobs.ts";
import { COORDINATOR_PARTITIONS, MAX_TRANSACTION_MS } from "../../lib/protocol/mod.ts";
import { MAX_SCHEDULE_BYTES, MAX_SCHEDULES } from "../../lib/protocol/jobs/schedules.ts";
import { MAX_BATCH as MAX_SQS_BATCH } from "../../lib/gateways/sqs/actions/batches.ts";
import { MAX_ATTRIBUTES } from "../../lib/gateways/sqs/actions/message_attributes.ts";
import { MAX_NAME_CHARACTERS } from "../../lib/gateways/sqs/actions/queue_names.ts";
import { MAX_TAGS } from "../../lib/gateways/sqs/actions/tags.ts";
import * as sqs from "../../lib/gateways/sqs/actions/queue_attributes.ts";
import { size, time } from "./quantities.ts";
import { DEFAULT_LIMITS, FAIR_SPANS_FACTOR, MAX_LINE_BYTES } from "../../lib/base/server_limits.ts";
import { COORDINATOR_SHARE } from "../../lib/coordinator/consumer_groups/membership_state.ts";

export interface LimitSection {
  readonly title: string;
  readonly introduction?: string;
  readonly rows: readonly (readonly [subject: string, limit: string, beyond: string])[];
}

export const LIMIT_SECTIONS: readonly LimitSection[] = [{
  title: "Messages",
  rows: [
    [
      "Value of a message",
      `${size(limits.messageBytes)}, unless its topic has a higher limit`,
      "The message is refused with `message_too_large`.",
    ],
    [
      "Highest `--max-message-bytes` of a topic",
      `${size(limits.largeMessageBytes)}, which fits a value of 16 MiB in a Kafka client's ` +
      "batch",
      "The setting is refused.",
    ],
    [
      "Key, value and headers together",
      `${size(limits.recordBytes - limits.messageBytes)} more than the limit of the value`,
      "The message is refused with `message_too_large`.",
    ],
    [
      "Batch of messages",
      `${size(limits.batchBytes - limits.messageBytes)} more than the limit of the value`,
      "trilog's producers start another batch. A larger batch of another client is refused.",
    ],
    [
      "Timestamp of a message",
      `The year ${new Date(limits.timestampMs).getUTCFullYear()}`,
      "The message is refused.",
    ],
  ],
}, {
  title: "Topics and partitions",
  rows: [
    [
      "Name of a topic, group or server",
      `${count(limits.nameCharacters)} letters, digits, dots, dashes or underscores`,
      "The name is refused, for a topic with `invalid_topic`.",
    ],
    [
      "Partitions of one topic",
      count(limits.topicPartitions),
      "The request is refused with `invalid_argument`.",
    ],
    [
      "Partitions of a cluster",
      `${count(limits.defaultPartitions)}, or up to ${count(limits.partitions)} with ` +
      "`--max-partitions`",
      "The request is refused with `too_many_partitions`.",
    ],
    [
      "Replicas of a partition",
      `${limits.partitionReplicas}, or ${limits.maxPartitionReplicas} with \`cluster replicas\``,
      "Further brokers hold other partitions. A cluster of one or two servers keeps one " +
      "replica on each.",
    ],
    [
      "Share of a disk that automatic moves may fill",
      `${100 * limits.nearlyFullDiskRatio} %`,
      `The move waits. At ${
        100 * limits.criticalDiskRatio
      } %, any unfinished move to that disk is cancelled.`,
    ],
    [
      "Stored settings of a topic, other than retention",
      `${count(limits.topicOptions)}, of ${count(limits.optionCharacters)} characters each`,
      "The setting is refused.",
    ],
  ],
}, {
  title: "Producers",
  introduction:
    "A partition remembers its recent producers and requests, so that it can recognise a " +
    "retry and store the message only once.",
  rows: [
    [
      "Time for which an idle producer is remembered",
      time(limits.producerMemoryMs),
      "The producer continues under a new id.",
    ],
    [
      "Producers of one partition",
      `${count(MAX_PRODUCERS)} (${size(limits.partitionProducersBytes)})`,
      `Producers that have been idle for ${time(limits.minProducerMemoryMs)} are forgotten ` +
      "early. If there is none, a new producer gets `overloaded` and retries.",
    ],
    [
      "Unacknowledged batches of a producer in one partition",
      count(limits.producerInflight),
      "trilog's producers wait. Do not configure a Kafka producer to send more.",
    ],
    [
      "Time for which the `request_id` of an HTTP message is remembered",
      `at least ${time(limits.minRequestMemoryMs)}, and ${time(limits.requestMemoryMs)} unless ` +
      "the table of ids is full",
      "A later retry is stored as a new message.",
    ],
    [
      "Remembered `request_id`s of one partition",
      `${count(MAX_REQUESTS)} (${size(limits.partitionRequestsBytes)})`,
      `Ids are forgotten after only ${time(limits.minRequestMemoryMs)}. If the table is ` +
      "still full, new requests get status 503 with `Retry-After`. Each " +
      "[job with an id](../jobs/enqueue.md#job-ids-and-deduplication) counts as one request.",
    ],
  ],
}, {
  title: "Consumer groups",
  introduction:
    `The state of groups is spread over ${COORDINATOR_PARTITIONS} internal partitions by ` +
    "the hash of their names. The first two limits apply to each of them, so a cluster holds " +
    `nearly ${COORDINATOR_PARTITIONS} times as much.`,
  rows: [
    [
      "Consumer groups of one internal partition",
      count(limits.groups * COORDINATOR_SHARE),
      "The new group is refused with `too_many_groups`.",
    ],
    [
      "Partitions that those groups consume together",
      count(limits.groupsPartitions * COORDINATOR_SHARE),
      "The member is refused with `too_many_groups`.",
    ],
    [
      "Members of one group",
      count(limits.groupMembers),
      "The member is refused with `invalid_argument`.",
    ],
    [
      "Partitions of one group",
      count(limits.largeGroupPartitions),
      "The member is refused with `invalid_argument`.",
    ],
    [
      "Topics of one member",
      `${count(limits.largeGroupPartitions)}; their names may take ${
        size(limits.subscriptionBytes)
      }`,
      "The member is refused with `invalid_argument`.",
    ],
    [
      "Session timeout",
      `${time(limits.shortestSessionMs)} to ${time(limits.longestSessionMs)}`,
      "The member is refused with `invalid_argument`.",
    ],
    ["Metadata of a committed offset", size(limits.offsetMetadataBytes), "The commit is refused."],
  ],
}, {
  title: "Jobs and schedules",
  rows: [
    ["Id of a job", size(MAX_ID_BYTES), "The job is refused with `invalid_argument`."],
    [
      "Remembered job ids of one partition",
      count(DEFAULT_LIMITS.jobIds),
      "A job with a new id is refused with `storage_full`. No id is forgotten early.",
    ],
    [
      "Delay, backoff, timeout or lifetime of a job",
      time(MAX_DELAY_MS),
      "The value is refused with `invalid_argument`.",
    ],
    ["Shortest lease", time(MIN_LEASE_MS), "The setting is refused with `invalid_argument`."],
    [
      "`concurrency` of one worker",
      count(MAX_CONCURRENCY),
      "The option is refused with `invalid_argument`. Start more workers instead.",
    ],
    [
      "Ranges of jobs that a group tracks in one partition",
      `${count(DEFAULT_LIMITS.tableSpans)}; neighbouring jobs in the same state share a range`,
      "New jobs wait in the topic until older ones finish, and `trilog explain` reports it.",
    ],
    [
      "Ranges of jobs in one partition of a group with `perKey`",
      `${count(FAIR_SPANS_FACTOR * DEFAULT_LIMITS.tableSpans)}; a waiting job takes at most two`,
      "New jobs of all keys wait in the topic until older ones finish.",
    ],
    [
      "Keys and due jobs that a group with `perKey` keeps in lines",
      `${size(MAX_LINE_BYTES)}, which is about 1,500,000 jobs or 100,000 keys`,
      "Later jobs of the longest lines wait in offset order, and `trilog explain` reports it.",
    ],
    [
      "Jobs of one partition that wait for an earlier job with their key",
      count(DEFAULT_LIMITS.blockedJobs),
      "Later jobs wait, even if their keys are free.",
    ],
    [
      "Keys of the waiting jobs of one debounced partition",
      `${size(MAX_BURSTS_BYTES)}, at ${BURST_BYTES} bytes and twice its length for each key`,
      "The jobs that have waited longest are no longer superseded, and run.",
    ],
    [
      "Jobs of one partition that wait for a former, longer quiet time",
      `${count(MAX_LATE_JOBS)} or ${size(MAX_LATE_BYTES)}, and fewer with little memory`,
      "After a restart or a failover, the new jobs of all keys wait until those are due.",
    ],
    [
      "Recent starts of keys that a coordinator leaves to the next one",
      `those of ${count(MAX_KEY_COUNTS / WIDE_SLOTS)} busy keys, or of ${
        count(MAX_KEY_COUNTS)
      } with one start each`,
      "A failover forgets the oldest starts of the queue that has most, so its keys can exceed their rate once.",
    ],
    ["Stored error of an attempt", size(MAX_ERROR_BYTES), "The text is shortened."],
    [
      "Stored errors of one job",
      count(MAX_ATTEMPTS_PER_JOB),
      "The first error and the latest ones are kept.",
    ],
    [
      `Stored errors of all groups in one of the ${COORDINATOR_PARTITIONS} internal ` +
      "partitions",
      size(DEFAULT_LIMITS.failuresBytes),
      "The group with the most errors loses its oldest. Its jobs stay as they are.",
    ],
    [
      "Listed jobs that were copied to a dead-letter topic",
      `${count(DEFAULT_LIMITS.copiedJobs)} per group and partition`,
      "The oldest leave the list. Their copies stay in the dead-letter topic.",
    ],
    [
      "Result of a job",
      `${size(MAX_RESULT_BYTES)} of JSON, nested ${count(MAX_RESULT_DEPTH)} levels deep`,
      "The job becomes dead, with an error that names the limit.",
    ],
    [
      "Progress of a job",
      `${size(MAX_PROGRESS_BYTES)} of JSON`,
      "The value is refused with `value_too_large`.",
    ],
    [
      "Entry of a job in a history",
      `${size(history.MAX_ENTRY_INPUT_BYTES)} of input, ${
        size(history.MAX_ENTRY_LABEL_BYTES)
      } of key and headers, and ${
        size(history.MAX_ENTRY_DETAILS_BYTES)
      } of result, errors and steps`,
      "The part is shortened, and the entry says so.",
    ],
    [
      "Errors and steps that wait for their entries, on one broker",
      size(MAX_DETAILS_BYTES),
      "The oldest are dropped, and their entries say so.",
    ],
    ["Log line of a job", size(logs.MAX_LINE_BYTES), "The line is shortened."],
    [
      "Log of one attempt",
      `the first ${size(logs.LOG_HEAD_BYTES)} and the last ${size(logs.LOG_TAIL_BYTES)}`,
      "A line says how many lines between them are omitted.",
    ],
    [
      "Results of all groups in one internal partition",
      `${size(DEFAULT_LIMITS.resultsBytes)}, counting values, ids, errors and ${
        size(RESULT_OVERHEAD_BYTES)
      } per result`,
      "The largest group loses its oldest results early, and their jobs are `forgotten`.",
    ],
    [
      "Ids of unfinished jobs that the groups with results record in one internal partition",
      size(DEFAULT_LIMITS.openIdsBytes),
      "Further jobs may be found by their ids only until those expire, and their outcomes may " +
      "lack the ids.",
    ],
    ["Jobs in one page of a list", count(MAX_LISTED_JOBS), "Ask for the next page with `after`."],
    [
      "Definition of a schedule",
      size(MAX_SCHEDULE_BYTES),
      "The schedule is refused with `invalid_argument`.",
    ],
    [
      "Schedules",
      `${count(MAX_SCHEDULES)} in each of the ${COORDINATOR_PARTITIONS} internal partitions; ` +
      "the schedules of one topic are all in the same one",
      "The schedule is refused with `storage_full`.",
    ],
    [
      "Missed runs that `--missed all` sends after an outage",
      count(DEFAULT_LIMITS.missedTicks),
      "Older runs are skipped.",
    ],
  ],
}, {
  title: "Jobs with steps",
  introduction: "A job's record holds its steps, waits, signals and the outcomes of its children " +
    "until the job finishes. The coordinator's outbox holds the messages of jobs until they are " +
    "sent. Neither is ever evicted, and `trilog explain` reports a group that is held back.",
  rows: [
    [
      "Name of a step or a signal",
      size(steps.MAX_STEP_NAME_BYTES),
      "The call is refused with `invalid_argument`.",
    ],
    [
      "Value of a step",
      `${size(MAX_LARGE_VALUE_BYTES)} of JSON`,
      "The job becomes dead.",
    ],
    [
      "Values of all steps of one job",
      size(MAX_JOB_VALUES_BYTES),
      "The job becomes dead.",
    ],
    [
      "Value of a cursor, or state of a restart",
      `${size(versions.MAX_STEP_VALUE_BYTES)} of JSON`,
      "The job becomes dead.",
    ],
    [
      "Value of a signal",
      `${size(MAX_RESULT_BYTES)} of JSON`,
      "The signal is refused with `value_too_large`.",
    ],
    [
      "Id of a signal",
      size(versions.MAX_SIGNAL_ID_BYTES),
      "The signal is refused with `invalid_argument`.",
    ],
    [
      "Signal ids that a job remembers",
      count(versions.MAX_SIGNAL_IDS),
      "The oldest id is forgotten, so its repetition is a new signal.",
    ],
    [
      "Messages that one job sends at its end",
      size(versions.MAX_END_MESSAGES_BYTES),
      "The job becomes dead.",
    ],
    [
      "Record of one job",
      `${count(steps.MAX_STEPS)} steps, cursors and waits, and ${
        size(steps.MAX_RECORD_BYTES)
      } without the values of steps`,
      "The job becomes dead, but a child's outcome is stored without its value.",
    ],
    [
      "Signals that a job has not consumed",
      `${count(steps.MAX_SIGNALS)}, and ${size(steps.MAX_SIGNALS_BYTES)}`,
      "The signal is refused with `storage_full`.",
    ],
    [
      "Children in one call, or messages in one attempt",
      `${count(MAX_SENT_MESSAGES)}, and ${size(MAX_SENT_BYTES)}`,
      "The call is refused. Use nested children for a larger batch.",
    ],
    [
      "Records of all groups in one internal partition",
      `${size(limits.jobRecordsBytes)}, or \`--max-job-records\``,
      "From three quarters of it, the largest groups run only children and jobs that have begun. " +
      "At the limit, each group runs one job at a time, and signals that their job does not await " +
      "yet are refused with `storage_full`.",
    ],
    [
      "Outbox of one coordinator",
      size(DEFAULT_LIMITS.outboxBytes),
      "The groups that fill it get no deliveries until their messages are sent. With a topic of outcomes, the cancellation of several jobs waits too.",
    ],
  ],
}, {
  title: "Transactions",
  rows: [
    [
      "Timeout of a transaction",
      time(MAX_TRANSACTION_MS),
      "A longer timeout is refused. A transaction that exceeds its own timeout is aborted.",
    ],
    [
      "Length of a transactional id",
      `${count(MAX_ID_LENGTH)} characters`,
      "The id is refused with `invalid_argument`.",
    ],
    [
      "Time for which an unused transactional id is remembered",
      time(ID_EXPIRY_MS),
      "The id may be forgotten, and its producer must then start again.",
    ],
    [
      "Transactional ids",
      `${count(DEFAULT_LIMITS.transactionalIds * COORDINATOR_PARTITIONS)}, or ` +
      `${count(DEFAULT_LIMITS.transactionalIds)} in each internal partition`,
      "The least recently used idle ids are forgotten early. If all have open transactions, " +
      "a new id gets `overloaded`.",
    ],
  ],
}, {
  title: "The key-value store",
  rows: [
    ["Key", size(limits.keyBytes), "The request is refused with `key_too_large`."],
    [
      "Value; for `cas`, the old and the new value together",
      size(limits.valueBytes),
      "The write is refused with `value_too_large`.",
    ],
    [
      "Size of a cluster's store",
      `${size(CLUSTER_STORE_BYTES)}, counting keys, values and ${size(KEY_OVERHEAD_BYTES)} ` +
      "per key",
      "Writes are refused with `storage_full`, except for deletions and shorter values.",
    ],
    [
      "Size of a store with its own nodes (`trilog kv --id`)",
      `${size(limits.stateBytes)}, counted in the same way`,
      "Writes are refused with `storage_full`, except for deletions and shorter values.",
    ],
    ["Time to live of a key", time(limits.timeToLiveMs), "The write is refused."],
    ["Shortest time to live of a lock", time(MIN_LOCK_TTL_MS), "The option is refused."],
    [
      "Changes from which a watch can resume",
      `The last ${count(limits.watchedChanges)}, up to ${size(limits.watchedBytes)}`,
      "The watch fails with `changes_forgotten`.",
    ],
    [
      "Earlier changes to other keys that a watch can pass over",
      `${count(limits.evictedKeys)}, with up to ${size(limits.evictedKeyBytes)} of keys`,
      "The watch fails with `changes_forgotten`.",
    ],
    [
      "Writes whose request ids are remembered",
      `The last ${count(REQUEST_WINDOW)}`,
      "A later repeat is executed again. If the id came from `newRequestId`, it fails with " +
      "`outcome_unknown` instead.",
    ],
  ],
}, {
  title: "The HTTP API",
  rows: [
    [
      "Body of a request",
      `${size(limits.httpBodyBytes)}, or ${size(limits.httpMessagesBodyBytes)} if it sends ` +
      "messages",
      "The request is refused with `message_too_large` and status 413.",
    ],
    ["Chunks of a body", count(MAX_BODY_CHUNKS), "The request is refused with `malformed`."],
    ["Request line and headers", size(limits.httpHeaderBytes), "The response has status 431."],
    [
      `JSON values in a body of more than ${size(LONG_BODY_BYTES)}`,
      `${count(MAX_VALUES)}, or ${
        count(limits.httpJsonValues)
      } on the routes that take batches or ` +
      "JSON messages",
      "The request is refused with `malformed`. Send a large document as `text`.",
    ],
    [
      "Bodies that one server holds at a time",
      size(limits.httpBodiesBytes),
      "The request is refused with `overloaded` and status 503. Send it again.",
    ],
    [
      `Bodies that take more than ${time(limits.httpArrivalMs)} to arrive, together`,
      size(limits.httpBodiesBytes / 2),
      "The request is refused with `overloaded` and status 503. Send it again.",
    ],
    [
      `Time for which a body of more than ${size(LARGE_BYTES)} waits for other large bodies`,
      time(limits.httpUploadWaitMs),
      "The request is refused with `overloaded` and status 503. Send it again.",
    ],
    [
      "Responses of one server that clients have not read yet",
      size(limits.httpUnreadBytes),
      "The connections with the oldest unread responses are closed.",
    ],
    [
      "Requests of one registered consumer that wait for its running request",
      count(limits.httpConsumerWaiting),
      "The request is refused with `overloaded`.",
    ],
    [
      "Nesting of a JSON message",
      `${count(MAX_JSON_DEPTH)} levels`,
      "The request is refused with `invalid_argument`.",
    ],
    [
      "Messages or job outcomes in one request",
      count(MAX_BATCH),
      "The request is refused with `invalid_argument`.",
    ],
    [
      "Time for which `take` waits for a job",
      time(MAX_WAIT_SECONDS * 1_000),
      "The response has no jobs. Ask again.",
    ],
    [
      "Time for the headers of a request to arrive, and then for each 32 KiB of its body",
      `${time(limits.httpArrivalMs)} each, without the time for which the server makes it wait`,
      "The response has status 408.",
    ],
    [
      "Time for a client to read each 256 KiB of a response",
      time(limits.httpReadMs),
      "The connection is closed.",
    ],
    [
      "Time for which a connection may be idle",
      time(limits.httpIdleMs),
      "The connection is closed.",
    ],
    [
      "Duration of a browser's session",
      time(limits.sessionMs),
      "The dashboard asks for the login again.",
    ],
    [
      "Pipelined requests on one connection",
      count(limits.httpPipelined),
      "The connection is closed.",
    ],
    [
      "Connections to one server",
      `${count(limits.httpConnections)}, of which one IP address must leave ` +
      `${count(limits.httpConnectionsOfOthers)} to others; fewer if \`ulimit -n\` is low`,
      "An idle connection is closed. If none is idle, the new one is closed.",
    ],
    [
      "Registered producers and consumers",
      `${count(limits.registeredProducers)} producers and ` +
      `${count(limits.registeredConsumers)} consumers`,
      `Registrations that have been unused for ${time(limits.registrationMemoryMs)} are ` +
      "deleted. If there is none, the request is refused with `overloaded`.",
    ],
  ],
}, {
  title: "Kafka clients",
  introduction: "The limits of messages, producers, groups and transactions apply to [Kafka " +
    "clients](../kafka.md) too, which get Kafka's error codes.",
  rows: [
    ["Produce request", size(limits.kafkaProduceBytes), "The connection is closed."],
    [
      "Any other request",
      `${size(limits.kafkaRequestBytes)}, or ${size(limits.kafkaLoginBytes)} before the login`,
      "The connection is closed.",
    ],
    [
      "Session timeout in the classic group protocol",
      `${time(MIN_SESSION_TIMEOUT_MS)} to ${time(MAX_SESSION_TIMEOUT_MS)}`,
      "The member gets `INVALID_SESSION_TIMEOUT`.",
    ],
    [
      "Metadata and assignments of the members of one group",
      `${size(limits.kafkaGroupBytes)}, and ${size(limits.groupsBytes)} for all groups`,
      "The member gets `GROUP_MAX_SIZE_REACHED`.",
    ],
  ],
}, {
  title: "SQS clients",
  introduction: "[SQS clients](../sqs.md) get SQS's error codes.",
  rows: [
    ["Body of a request", size(limits.sqsBodyBytes), "The request is refused."],
    [
      "Values in a request",
      `${count(limits.httpJsonValues)} in JSON, or ${count(MAX_PARAMETERS)} parameters in a form`,
      "The request is refused.",
    ],
    [
      "Policy of a queue",
      `${count(MAX_POLICY_CHARACTERS)} characters and ${count(MAX_JSON_DEPTH)} levels of nesting`,
      "The value is refused.",
    ],
    ["Name of a queue", `${count(MAX_NAME_CHARACTERS)} characters`, "The queue is refused."],
    ["Entries of a batch", count(MAX_SQS_BATCH), "The whole batch is refused."],
    ["Attributes of a message", count(MAX_ATTRIBUTES), "The message is refused."],
    [
      "Default delay of a queue",
      time(sqs.MAX_DELAY_SECONDS * 1_000),
      "The value is refused. A single message may have any delay below the retention period.",
    ],
    ["Visibility timeout", time(sqs.MAX_VISIBILITY_SECONDS * 1_000), "The value is refused."],
    ["Wait of a long poll", time(sqs.MAX_WAIT_SECONDS * 1_000), "The value is refused."],
    ["Tags of a queue", count(MAX_TAGS), "The request is refused."],
  ],
}, {
  title: "Users",
  rows: [
    ["Users", count(limits.users), "The user is refused with `invalid_argument`."],
    [
      "Grants of one user",
      count(limits.userGrants),
      "The grant is refused with `invalid_argument`. Use a prefix such as `orders-*` instead.",
    ],
    [
      "Wrong passwords in quick succession for one user from one IP address",
      count(limits.loginAttempts),
      `That address gets one attempt every ${time(limits.loginAttemptMs)} for that user, and ` +
      "`too_many_attempts` otherwise.",
    ],
    [
      "Entries of the audit log",
      `${count(limits.auditEntries)}, of ${count(limits.auditCharacters)} characters each`,
      "Old entries are dropped, and long ones are shortened.",
    ],
  ],
}, {
  title: "Servers and backups",
  rows: [
    [
      "Log lines that wait for the reader of stderr",
      size(limits.logQueueBytes),
      "Further lines are dropped and counted.",
    ],
    [
      "Connections of trilog's and Kafka's protocols to one process",
      `${count(limits.connections)}, of which ${count(limits.reservedConnections)} are ` +
      "reserved for servers; fewer if `ulimit -n` is low",
      "Another client is disconnected to make room, or the new one is refused with " +
      "`overloaded`.",
    ],
    [
      "Concurrent requests on one connection",
      count(limits.connectionCalls),
      "Further requests are refused with `overloaded`.",
    ],
    [
      "Appends that wait in a server that is short of CPU time",
      `${count(limits.waitingAppends)} for ${time(limits.appendWaitMs)}, with ` +
      `${size(limits.waitingAppendBytes)} in trilog's protocol or ` +
      `${size(limits.waitingBodyBytes)} over HTTP`,
      "They are [refused](../operations/troubleshooting.md#overload) with `overloaded`. Kafka's are only delayed.",
    ],
    [
      "Sustained delay of a server's event loop",
      time(limits.overloadedLoopMs),
      "`trilog explain` reports `server_overloaded`.",
    ],
    [
      "Uncommitted writes of one partition",
      size(limits.uncommittedBytes),
      "Further writes get `overloaded`, and producers retry them.",
    ],
    [
      "Log segment (`--segment-bytes`)",
      `${size(limits.minSegmentBytes)} to ${size(limits.segmentBytes)}`,
      "The server refuses the flag.",
    ],
    [
      "Journal of a broker (`--journal-bytes`)",
      `${size(limits.journalBytes)}, and at most an eighth of the free space`,
      "The broker syncs the logs of its partitions and reuses the journal's space.",
    ],
    [
      "Write buffers of a broker",
      `${count(buffers.MAX_BUFFERS)} of ${size(buffers.MAX_BUFFER_BYTES)} each; up to ` +
      `${size(buffers.MAX_BUFFERS * (buffers.MAX_BUFFER_BYTES + PAGE_BYTES))} of disk, and at ` +
      `most 1/${1 / buffers.SHARE_OF_DISK} of the free space, is reserved for them`,
      "Further partitions write each batch to their logs at once.",
    ],
    [
      "History that the dashboard shows",
      `${time(limits.historyMs)}, or ${size(limits.historyCharacters)}`,
      "The oldest entries are dropped.",
    ],
    [
      "Time for which a backup delays a commit or a signal",
      `${time(BACKUP_DELAY_MS)}, or up to ${time(MAX_BACKUP_LEASE_MS)} with \`--max-delay\``,
      "The request continues. The backup reads the committed offsets and end offsets again, and " +
      "fails after four attempts.",
    ],
    [
      "Snapshot of the Raft module (`trilog/raft`)",
      size(limits.wholeSnapshotBytes),
      "`snapshot` throws `storage_full`.",
    ],
  ],
}, {
  title: "The bank",
  rows: [
    [
      "Amount or balance",
      `${count(limits.balanceCents / 100)}.00`,
      "The command is refused with `invalid_amount` or `balance_limit`.",
    ],
    [
      "History of an account",
      `${count(limits.historyEntries)} entries`,
      "The oldest entry is dropped.",
    ],
    [
      "Size of the bank",
      `${size(limits.stateBytes)}, counting ${size(ACCOUNT_OVERHEAD_BYTES)} per account and ` +
      `${size(RECORD_BYTES)} per history entry`,
      "New accounts and longer histories are refused with `storage_full`.",
    ],
  ],
}];

/** The limits of buffers, frames and timers, which the servers and clients handle by themselves. */
export const INTERNAL_LIMITS: readonly (keyof typeof limits)[] = [
  "certificateWarningMs",
  "handshakeFrameBytes",
  "clientFrameBytes",
  "peerFrameBytes",
  "largeFrameBytes",
  "clientFrameValues",
  "nestingDepth",
  "peerFrameValues",
  "clientsBufferBytes",
  "handshakeMs",
  "strangerMs",
  "loginRefusalMs",
  "connectionQueueBytes",
  "largeRecordBytes",
  "largeBatchBytes",
  "entryBytes",
  "appendBytes",
  "inflightBytes",
  "inflightMessages",
  "entryCacheBytes",
  "termsAhead",
  "snapshotChunkBytes",
  "checkpointSliceBytes",
  "sessions",
  "responsesPerSession",
  "responsesOfAllSessions",
  "batchedCommands",
  "batchedCommandsBytes",
  "groupPartitions",
  "topicsPerCoordinator",
  "memberTopics",
  "partitionGroups",
  "partitionConsumers",
  "deletedTopics",
  "rememberedRequests",
  "keptRequests",
  "momentCharacters",
  "responseMs",
  "callMs",
  "takeoverMs",
  "slowSyncMs",
  "levelMs",
];
