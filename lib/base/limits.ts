/**
 * This module defines all limits in one place and asserts the relations between them. Sizes are in
 * bytes and durations are in milliseconds. Each value is a maximum unless its comment states
 * otherwise. A new limit must be listed in tools/reference/limit_descriptions.ts.
 */

import { assert } from "./assert.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

export const limits = {
  /** The size of a frame before the connection's handshake is complete. */
  handshakeFrameBytes: 4 * KIB,
  /** The size of a frame from a client. */
  clientFrameBytes: 2 * MIB,
  /** The size of a Kafka request that is held in memory as a whole. */
  kafkaRequestBytes: 3 * MIB + 64 * KIB,
  /**
   * The size of a Kafka Produce request, whose batches are read one at a time. Kafka has the same
   * limit.
   */
  kafkaProduceBytes: 100 * MIB,
  /** The size of a Kafka request before the client has logged in. */
  kafkaLoginBytes: 60 * KIB,
  /** The size of a frame between peers. */
  peerFrameBytes: 8 * MIB,
  /** The size of a request or response that carries a large batch. */
  largeFrameBytes: 17 * MIB,
  /** The number of values in one client frame. Each value takes up to about 50 bytes of memory. */
  clientFrameValues: 64 * KIB,
  /** The nesting depth of arrays and maps in any frame. */
  nestingDepth: 16,
  /**
   * The number of values in one peer frame. A full AppendEntries message whose entries all have
   * the minimum size contains 200,000 values.
   */
  peerFrameValues: 512 * KIB,
  /** The total size of incomplete frames and unread responses of all clients of a process. */
  clientsBufferBytes: 128 * MIB,
  /** A connection that has not finished its handshake after this long is closed. */
  handshakeMs: 5_000,
  /**
   * The handshake timeout for a connection whose protocol is not yet known, or that logs in through
   * another protocol. It is longer than `handshakeMs` because clients on a busy machine are slow to
   * start.
   */
  strangerMs: 60_000,
  /** The number of wrong passwords that an address may send for a user in quick succession. */
  loginAttempts: 20,
  /** The time after which the address is granted one more attempt. */
  loginAttemptMs: 10_000,
  /** The minimum delay before a wrong password is answered. */
  loginRefusalMs: 100,
  /** The number of open connections of one process. */
  connections: 4_096,
  /**
   * The number of connections that are reserved for peers, so that clients cannot lock them out.
   */
  reservedConnections: 64,
  /** The number of concurrent calls on one connection. Further calls are refused. */
  connectionCalls: 16_384,
  /** A server counts as overloaded while the sustained delay of its event loop is longer. */
  overloadedLoopMs: 100,
  /** The time for which an append waits to start in a server that is short of processor time. */
  appendWaitMs: 4_000,
  /** The number of appends that wait in such a server. Further ones are refused. */
  waitingAppends: 4_096,
  /** The size of the waiting appends of trilog's own protocol. */
  waitingAppendBytes: 8 * MIB,
  /** The same for HTTP, which leaves half of `httpBodiesBytes` to the requests of workers. */
  waitingBodyBytes: 32 * MIB,
  /** Bytes queued for one connection before its newest messages are dropped (peers) or refused. */
  connectionQueueBytes: 32 * MIB,

  /** The size of the value of one queue message, unless its topic has a higher limit. */
  messageBytes: 1 * MIB,
  /** The total size of a message's key, value and encoded headers. */
  recordBytes: 1 * MIB + 32 * KIB,
  /**
   * The latest timestamp of a message, in milliseconds since 1970. It is the largest valid `Date`.
   */
  timestampMs: 8_640_000_000_000_000,
  /** The size of a record batch that is stored in one log entry, whether compressed or not. */
  batchBytes: 1 * MIB + 64 * KIB,
  /**
   * The highest limit that a topic can have. Kafka's clients count a whole batch against it, so it
   * leaves room for the key, headers and framing of a value of 16 MiB.
   */
  largeMessageBytes: 16 * MIB + 64 * KIB,
  /** The counterparts of `recordBytes` and `batchBytes` for a batch that is stored in pieces. */
  largeRecordBytes: 16 * MIB + 96 * KIB,
  largeBatchBytes: 16 * MIB + 128 * KIB,
  /** The size of one entry's data in any Raft log. */
  entryBytes: 1 * MIB + 128 * KIB,
  /** The total size of the entries in one AppendEntries message. A single entry may exceed it. */
  appendBytes: 1 * MIB,
  /** The size of the entries that were sent to one follower and are not yet acknowledged. */
  inflightBytes: 8 * MIB,
  inflightMessages: 64,
  /** The size of the entries that a leader keeps in memory for a lagging follower. */
  entryCacheBytes: 8 * MIB,
  /** The size of the uncommitted proposals of one Raft group. */
  uncommittedBytes: 32 * MIB,
  /** The size at which a log segment is closed. File positions are stored in 32 bits. */
  segmentBytes: 1024 * MIB,
  minSegmentBytes: 4 * KIB,
  /**
   * The number of terms by which a message may be ahead of its receiver. This allows one election
   * per second for half a year.
   */
  termsAhead: 2 ** 24,
  /** The total size of the journal, which makes writes to many logs durable with one sync. */
  journalBytes: 128 * MIB,
  /** The default size of the records of jobs with steps in one coordinator partition. */
  jobRecordsBytes: 256 * MIB,
  snapshotChunkBytes: 256 * KIB,
  /** The size of a snapshot that is sent as one message, as the embedded Raft module does. */
  wholeSnapshotBytes: 256 * MIB,
  /** The number of checkpoint bytes that are written before yielding to other work. */
  checkpointSliceBytes: 256 * KIB,

  /** The length of the name of a topic, group or node. */
  nameCharacters: 249,
  /**
   * The number of client sessions in a Raft group. The least recently used session is evicted
   * first.
   */
  sessions: 4_096,
  /**
   * The number of responses that a session keeps for unacknowledged requests. One response can
   * cover many commands.
   */
  responsesPerSession: 256,
  /**
   * The number of responses in all sessions. Beyond it, the least recently used session is evicted.
   */
  responsesOfAllSessions: 1024 * KIB,
  /**
   * The number and total size of the commands from one event-loop turn that are batched into one
   * entry.
   */
  batchedCommands: 1_024,
  batchedCommandsBytes: 256 * KIB,
  /** Batches in flight per producer and partition. */
  producerInflight: 5,
  /**
   * A partition remembers a producer's sequence numbers for `producerMemoryMs` after the producer's
   * last batch. If this state exceeds `partitionProducersBytes`, the producers that have been idle
   * longest are evicted, but never before `minProducerMemoryMs`. A producer must not retry its
   * first batch after that minimum time, because the partition could no longer detect the
   * duplicate.
   */
  producerMemoryMs: 24 * 3_600_000,
  minProducerMemoryMs: 10 * 60_000,
  partitionProducersBytes: 16 * MIB,
  /**
   * The corresponding limits for the ids of single-message requests, such as those of the HTTP API.
   */
  requestMemoryMs: 10 * 60_000,
  minRequestMemoryMs: 60_000,
  partitionRequestsBytes: 8 * MIB,
  /**
   * The number of consumer groups with an offset in one partition, including deleted groups that
   * still have one.
   */
  partitionGroups: 8_192,
  /** The size of the metadata that a Kafka client attaches to a committed offset. */
  offsetMetadataBytes: 4 * KIB,
  /** The number of consumer groups, of which each coordinator has a share. */
  groups: 4_096,
  /** The number of members of one consumer group. */
  groupMembers: 512,
  /** The total size of the metadata and assignments of all members of one Kafka group. */
  kafkaGroupBytes: 896 * KIB,
  /**
   * The total size of the member data of all groups that use the same protocol. Beyond it, each
   * group is limited to its fair share.
   */
  groupsBytes: 64 * MIB,
  /** The number of topics that one member subscribes to. */
  memberTopics: 64,
  /**
   * The number of topics per member if a coordinator partition manages the group. It is higher than
   * `memberTopics` because Kafka clients subscribe by pattern.
   */
  topicsPerCoordinator: 1_024,
  /** The number of partitions that one group assigns to its members. */
  groupPartitions: 4_096,
  /** From feature level 3 on, this replaces the two limits above. */
  largeGroupPartitions: 10_000,
  /** The total length of the names of one member's topics, which are stored in one log entry. */
  subscriptionBytes: 512 * KIB,
  /**
   * The number of assigned partitions in all groups. Every manager holds them in memory and in its
   * snapshots.
   */
  groupsPartitions: 524_288,
  /**
   * The range of session timeouts. A member that sends no heartbeat within its timeout is removed.
   */
  shortestSessionMs: 1_000,
  longestSessionMs: 300_000,
  /** The number of HTTP API consumers with a committed offset in one partition. */
  partitionConsumers: 16_384,
  /**
   * The number of producers and of consumers that are registered through the HTTP API, across all
   * topics.
   */
  registeredProducers: 16_384,
  registeredConsumers: 16_384,
  /**
   * When the registration limit is reached, registrations that have been unused for this long are
   * evicted.
   */
  registrationMemoryMs: 24 * 3_600_000,
  /** The number of settings of one topic other than retention, and the length of each. */
  topicOptions: 64,
  optionCharacters: 1_000,
  /** The number of recently deleted topics that a manager remembers. */
  deletedTopics: 1_024,
  /** The number of partitions of one topic. */
  topicPartitions: 1_024,
  /** The number of partitions of all topics. Their metadata must fit into one client frame. */
  partitions: 20_000,
  /**
   * The managers' default partition limit. A cluster of three two-core brokers opens this many
   * partitions in a minute.
   */
  defaultPartitions: 10_000,
  /** The default number of replicas of each partition, each on a different server. */
  partitionReplicas: 3,
  /** The only other number of replicas that `trilog cluster replicas` accepts. */
  maxPartitionReplicas: 5,
  /** A disk is nearly full from this share on. The managers plan no copy that would reach it. */
  nearlyFullDiskRatio: 0.85,
  /** The share of a disk at which the managers cancel the unfinished copies to it. */
  criticalDiskRatio: 0.95,
  /**
   * The number of responses that the managers keep to deduplicate retries. A response is kept for
   * `requestMemoryMs`, or only for `minRequestMemoryMs` if this limit is exceeded.
   */
  rememberedRequests: 32_768,
  /** The number of the newest of those responses that the managers keep regardless of their age. */
  keptRequests: 1_024,

  /** The number of users in a cluster, of permissions per user, and of entries in the audit log. */
  users: 4_096,
  userGrants: 256,
  auditEntries: 1_000,
  /** The length of one audit entry, which contains names exactly as clients sent them. */
  auditCharacters: 1_000,

  /**
   * The cluster history that operators see covers one day, or less if it exceeds
   * `historyCharacters`. `momentCharacters` limits the size of one entry of that history.
   */
  historyMs: 24 * 3_600_000,
  historyCharacters: MIB,
  momentCharacters: 16 * KIB,

  /** The size of one HTTP request body. It fits the largest message plus JSON escapes. */
  httpBodyBytes: 2 * MIB,
  /** The size of the body of an HTTP request that sends messages. It fits 16 MiB in base64. */
  httpMessagesBodyBytes: 24 * MIB,
  /** The size of an SQS request body. Some SDKs escape a character such as `<` as six bytes. */
  sqsBodyBytes: 6 * MIB + 256 * KIB,
  /** The number of JSON values in a request that takes batches or JSON messages, or is for SQS. */
  httpJsonValues: 50_000,
  /** The total size of the bodies of all HTTP requests that are being received or handled. */
  httpBodiesBytes: 64 * MIB,
  /** The size of the request line and headers of an HTTP request. */
  httpHeaderBytes: 16 * KIB,
  /** The number of open HTTP connections. Each long poll occupies one. */
  httpConnections: 3_072,
  /**
   * The number of HTTP connections that one IP address must leave available to other addresses. At
   * most half of the connection limit is reserved in this way. One address may use all the rest,
   * because all clients behind a load balancer share its address.
   */
  httpConnectionsOfOthers: 512,
  /** The number of pipelined requests that wait on one HTTP connection. */
  httpPipelined: 32,
  /** The total size of the HTTP responses that clients have not read yet. */
  httpUnreadBytes: 32 * MIB,
  /** An HTTP client that has not read the next 256 KiB of a response after this long is disconnected. */
  httpReadMs: 30_000,
  /** The time for the headers of an HTTP request to arrive, and then for each 32 KiB of its body. */
  httpArrivalMs: 10_000,
  /** The time for which a large HTTP request waits until the server starts to read its body. */
  httpUploadWaitMs: 30_000,
  /**
   * An idle HTTP connection is closed after this long. Load balancers reuse a connection for up to
   * a minute, and a request sent while it closes would fail.
   */
  httpIdleMs: 75_000,
  /** The size of the log lines that may wait for the reader of a server's stderr. */
  logQueueBytes: 4 * MIB,
  /** How long before a certificate or its CA expires the warnings begin. */
  certificateWarningMs: 21 * 24 * 3_600_000,
  /** How long a browser stays signed in, unless it is closed earlier. */
  sessionMs: 7 * 24 * 3_600_000,
  /** The number of requests of one HTTP consumer that may wait behind its running request. */
  httpConsumerWaiting: 64,

  /** The largest amount and balance of `trilog atm`, in cents (90,000,000,000,000.00). */
  balanceCents: 9_000_000_000_000_000,
  /** The number of entries that are kept in an account's history. */
  historyEntries: 1_000,

  /** The size of a key in the key-value store. The minimum is 1 byte. */
  keyBytes: 4 * KIB,
  /**
   * The size of a value in the key-value store. For compare-and-set, it covers the old and new
   * values together.
   */
  valueBytes: 1 * MIB,
  /** The longest time to live of a key (ten years). */
  timeToLiveMs: 3_652 * 24 * 3_600_000,
  /**
   * The state size of one replicated state machine. The key-value store counts its keys and values
   * plus 64 bytes per key. The bank counts its histories plus 1,000 bytes per account. Commands
   * that would exceed the limit are refused with `storage_full`.
   */
  stateBytes: 1024 * MIB,
  /**
   * The number of recent changes that the key-value store keeps for watchers. The oldest are
   * dropped first.
   */
  watchedChanges: 10_000,
  /** The total size of the keys and values of those changes. */
  watchedBytes: 8 * MIB,
  /** The number of earlier changes whose keys a replica remembers for the watchers of other keys. */
  evictedKeys: 50_000,
  /** The total size of those keys. */
  evictedKeyBytes: 2 * MIB,

  /** The time within which a user at a terminal always gets a response. */
  responseMs: 5_000,
  /** The longest time that a node of a replicated state machine spends on one client call. */
  callMs: 60_000,
  /**
   * After a server has sent no heartbeat for this long, another identity may take over its name.
   */
  takeoverMs: 60_000,
  /** A server gives up its leaderships while it spends much time in syncs longer than this. */
  slowSyncMs: 250,
  /**
   * All servers must support a higher feature level for this long before the cluster switches to
   * it.
   */
  levelMs: 3_600_000,
} as const;

assert(
  limits.messageBytes < limits.recordBytes,
  "a record must fit the largest value plus a key and headers",
);
assert(limits.recordBytes + KIB < limits.batchBytes, "a batch holds the largest message");
assert(limits.batchBytes < limits.entryBytes, "an entry holds the largest batch");
assert(limits.largeBatchBytes < limits.largeFrameBytes, "a large frame holds the largest batch");
assert(limits.largeFrameBytes < limits.uncommittedBytes, "a leader accepts all pieces of a batch");
assert(limits.entryBytes < limits.clientFrameBytes, "a client frame holds the largest entry");
assert(
  limits.appendBytes + limits.entryBytes < limits.peerFrameBytes,
  "a peer frame holds the largest AppendEntries",
);
assert(
  limits.keyBytes + limits.valueBytes + KIB < limits.entryBytes,
  "an entry holds the largest key and value with their envelope",
);
assert(
  limits.keyBytes + limits.valueBytes < limits.watchedBytes,
  "the largest change can be watched",
);
assert(
  limits.segmentBytes + limits.uncommittedBytes + limits.entryBytes < 2 ** 31,
  "positions in a segment stay below 2 GiB, whatever is appended at its end",
);
assert(limits.balanceCents < Number.MAX_SAFE_INTEGER, "cents are exact numbers");

assert(limits.messageBytes < limits.httpBodyBytes, "an HTTP body holds the largest message");
assert(
  limits.registeredConsumers <= limits.partitionConsumers,
  "every partition must have capacity for all registered consumers",
);

assert(
  limits.responseMs < limits.minRequestMemoryMs,
  "an HTTP request must end before its id is forgotten",
);

assert(limits.groups < limits.partitionGroups, "every partition must have capacity for all groups");

assert(limits.reservedConnections < limits.connections, "some connections must remain for clients");

/**
 * A lookup table with 1 for each character that is allowed in names. For short names, a loop over
 * it is faster than a regular expression.
 */
const NAME_CHARACTERS = new Uint8Array(128).map((_, code) =>
  +/[\w.-]/.test(String.fromCharCode(code))
);
/** The rule that {@link isValidName} checks, for use in error messages. */
export const NAME_RULE = "a name has 1 to 249 letters, digits, dots, dashes or underscores";

/** Whether `name` may name a topic, group or node. Names never become paths. */
export function isValidName(name: unknown): name is string {
  if (typeof name !== "string" || name.length > limits.nameCharacters) return false;
  for (let at = 0; at < name.length; at += 1) {
    if (NAME_CHARACTERS[name.charCodeAt(at)] !== 1) return false;
  }
  return name.length > 2 || !["", ".", ".."].includes(name);
}
