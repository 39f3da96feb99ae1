/**
 * Every limit in one place, with the relations between them asserted. Sizes are bytes, durations
 * milliseconds, counts plain numbers.
 */

import { assert } from "./assert.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

export const limits = {
  /** Frames before a connection's handshake is done. */
  handshakeFrameBytes: 4 * KIB,
  /** Frames of clients. */
  clientFrameBytes: 2 * MIB,
  /** Requests of Kafka clients that are in memory as a whole. */
  kafkaRequestBytes: 3 * MIB + 64 * KIB,
  /** Those with batches for many partitions, which are taken in one by one: as large as in Kafka. */
  kafkaProduceBytes: 100 * MIB,
  /** The same before they have logged in. */
  kafkaLoginBytes: 60 * KIB,
  /** Frames between peers. */
  peerFrameBytes: 8 * MIB,
  /** Values in one frame of a client, each costing up to some fifty bytes of memory. */
  clientFrameValues: 64 * KIB,
  /** Nesting of arrays and maps in any frame. */
  nestingDepth: 16,
  /** The same of a peer: an AppendEntries of the smallest entries has 200,000. */
  peerFrameValues: 512 * KIB,
  /** Bytes of unfinished frames and unread answers of all clients of a process together. */
  clientsBufferBytes: 128 * MIB,
  /** A connection that has not finished its handshake after this long is closed. */
  handshakeMs: 5_000,
  /**
   * The same for one that has not said yet what it speaks, or has to log in by another protocol: on a
   * busy machine clients are slow to begin.
   */
  strangerMs: 60_000,
  /** Wrong passwords that an address may send for a user in a row. */
  loginAttempts: 20,
  /** Time after which it has one more attempt. */
  loginAttemptMs: 10_000,
  /** A password that is refused is answered this long after it came, at the earliest. */
  loginRefusalMs: 100,
  /** Open connections of one process. */
  connections: 4_096,
  /** Of those, kept free of clients so that peers always get in. */
  reservedConnections: 64,
  /** Calls of one connection that run at the same time; more are refused. */
  connectionCalls: 16_384,
  /** Bytes queued for one connection before its newest messages are dropped (peers) or refused. */
  connectionQueueBytes: 32 * MIB,

  /** The value of one message of the queue. */
  messageBytes: 1 * MIB,
  /** Its key, value and headers (as encoded) together. */
  recordBytes: 1 * MIB + 32 * KIB,
  /** Latest timestamp of a message, milliseconds since 1970: the last one that is a date. */
  timestampMs: 8_640_000_000_000_000,
  /** One record batch, compressed or not, as stored. */
  batchBytes: 1 * MIB + 64 * KIB,
  /** Records of a compressed batch of a Kafka client, unpacked: it is stored as several. */
  dividedBytes: 16 * MIB,
  /** One entry's data in any Raft log. */
  entryBytes: 1 * MIB + 128 * KIB,
  /** Entries of one AppendEntries message, all together (one entry always fits). */
  appendBytes: 1 * MIB,
  /** Entries sent to one follower and not yet answered. */
  inflightBytes: 8 * MIB,
  inflightMessages: 64,
  /** Entries that a leader keeps in memory for a follower that lags. */
  entryCacheBytes: 8 * MIB,
  /** Proposals of one group that are not yet committed. */
  uncommittedBytes: 32 * MIB,
  /** A segment of a log is closed when it has grown to this; a stored position has 32 bits. */
  segmentBytes: 1024 * MIB,
  leastSegmentBytes: 4 * KIB,
  /** Terms that a message may be ahead of its receiver: an election a second for half a year. */
  termsAhead: 2 ** 24,
  /** The journal of a process with many logs: its files together. */
  journalBytes: 128 * MIB,
  snapshotChunkBytes: 256 * KIB,
  /** A snapshot that is sent as one message: those of Raft as a module. */
  wholeSnapshotBytes: 256 * MIB,
  /** Bytes of a checkpoint that are written before other work goes on. */
  checkpointSliceBytes: 256 * KIB,

  /** Names of topics, groups, nodes. */
  nameCharacters: 249,
  /** Client sessions a group remembers; the least recently used one is evicted first. */
  sessions: 4_096,
  /** Answers kept per session for requests not yet acknowledged, each of many commands. */
  sessionAnswers: 256,
  /** Answers of all sessions; beyond it the least recently used session is evicted. */
  sessionsAnswers: 1024 * KIB,
  /** Commands of a turn that make one entry: up to so many, or so many bytes. */
  batchedCommands: 1_024,
  batchedCommandsBytes: 256 * KIB,
  /** Batches in flight per producer and partition. */
  producerInflight: 5,
  /**
   * Producers whose sequences a partition remembers: for this long after the last batch; where
   * they need more than so many bytes, those that are silent for longest go, yet none before the
   * least time. A retry that may be of a first batch must not come later than that.
   */
  producerMemoryMs: 24 * 3_600_000,
  producerLeastMemoryMs: 10 * 60_000,
  partitionProducersBytes: 16 * MIB,
  /** The same for requests of one message, such as those of the HTTP API. */
  requestMemoryMs: 10 * 60_000,
  requestLeastMemoryMs: 60_000,
  partitionRequestsBytes: 8 * MIB,
  /** Consumer groups with an offset in one partition, deleted ones that still have one included. */
  partitionGroups: 8_192,
  /** What a Kafka client remarks on an offset that it commits. */
  offsetMetadataBytes: 4 * KIB,
  /** Consumer groups of a cluster; more are refused. */
  groups: 4_096,
  /** Members of one consumer group. */
  groupMembers: 512,
  /** Metadata and assignments of all members of one Kafka group. */
  kafkaGroupBytes: 896 * KIB,
  /** What members of all groups of a kind say: beyond it, a group gets no more than its share. */
  groupsBytes: 64 * MIB,
  /** Topics that one member subscribes to. */
  memberTopics: 64,
  /** The same where its group's home coordinates it: Kafka's clients subscribe by patterns. */
  homeTopics: 1_024,
  /** Partitions that one group divides among its members. */
  groupPartitions: 4_096,
  /** Those of all groups together: every manager holds them in memory and in its snapshots. */
  groupsPartitions: 524_288,
  /** A member not heard for its session timeout is expelled. */
  shortestSessionMs: 1_000,
  longestSessionMs: 300_000,
  /** Consumers of the HTTP API with a position in one partition. */
  partitionConsumers: 16_384,
  /** Producers registered over the HTTP API, and consumers: of all topics together. */
  registeredProducers: 16_384,
  registeredConsumers: 16_384,
  /** Where there are so many, those not used for this long make room for new ones. */
  registrationMemoryMs: 24 * 3_600_000,
  /** Settings of one topic beside retention, and characters of each. */
  topicOptions: 64,
  optionCharacters: 1_000,
  /** Topics that were deleted lately, as a manager remembers them. */
  deletedTopics: 1_024,
  /** Partitions of one topic. */
  topicPartitions: 1_024,
  /** Partitions of all topics together: the metadata of all of them fit into a client's frame. */
  partitions: 20_000,
  /** What managers allow of that by default: three brokers of two cores each open them in a minute. */
  usualPartitions: 10_000,
  /** Replicas of each partition, on as many brokers. */
  partitionReplicas: 3,
  /**
   * Requests whose answers the managers remember, for those that are repeated: for
   * `requestMemoryMs`, or for `requestLeastMemoryMs` where there are more.
   */
  requestAnswers: 32_768,

  /** Users of a cluster, rights of one user, and administrative acts that the audit log keeps. */
  users: 4_096,
  userGrants: 256,
  auditEntries: 1_000,
  /** What one of these says: the names in it are as clients send them. */
  auditCharacters: 1_000,

  /** What is kept for people of how the cluster was: for a day, and less where there is much to say. */
  historyMs: 24 * 3_600_000,
  historyCharacters: MIB,
  momentCharacters: 16 * KIB,

  /** Body of one HTTP request: the largest message, with room for JSON's escapes. */
  httpBodyBytes: 2 * MIB,
  /** Bodies of all HTTP requests that are being received or answered. */
  httpBodiesBytes: 64 * MIB,
  /** Line and headers of an HTTP request. */
  httpHeaderBytes: 16 * KIB,
  /** Open HTTP connections; one address has at most half of them. */
  httpConnections: 1_024,
  /** Requests that wait on one HTTP connection for the answers to those before them. */
  httpPipelined: 32,
  /** Answers of all HTTP connections that their clients have not taken yet. */
  httpUnreadBytes: 32 * MIB,
  /** An HTTP client that has not taken its answer after this long is disconnected. */
  httpReadMs: 30_000,
  /** An HTTP request that has not arrived whole after this long is refused. */
  httpArrivalMs: 10_000,
  /**
   * An HTTP connection without a request is closed after this long. Load balancers use one again for
   * up to a minute: what they send while it closes would fail.
   */
  httpIdleMs: 75_000,
  /** Requests of one HTTP consumer that wait for the one that runs. */
  httpConsumerWaiting: 64,

  /** Largest amount and largest balance, in cents: 90,000,000,000,000.00. */
  balanceCents: 9_000_000_000_000_000,
  /** Entries of an account's history that are kept. */
  historyEntries: 1_000,

  /** A key of the key-value store, from 1 byte on. */
  keyBytes: 4 * KIB,
  /** A value of the key-value store; of a compare-and-set the old and the new one together. */
  valueBytes: 1 * MIB,
  /** Longest time to live of a key: ten years. */
  timeToLiveMs: 3_652 * 24 * 3_600_000,
  /**
   * State of one replicated machine: of the key-value store its keys and values and 64 bytes for
   * each key; of the bank its histories and 1,000 bytes for each account. What would make it larger
   * is refused (`storage_full`).
   */
  stateBytes: 1024 * MIB,
  /** Changes of the key-value store that can still be watched; the oldest go first. */
  watchedChanges: 10_000,
  /** Their keys and values together. */
  watchedBytes: 8 * MIB,

  /** An answer promised to a person at a terminal, whatever happened. */
  answerMs: 5_000,
  /** Longest time that a node of a replicated machine works on one call of a client. */
  callMs: 60_000,
  /** Silence after which another identity may take a server's name. */
  takeoverMs: 60_000,
  /** Time for which all servers must take part in a higher level before their cluster gets it. */
  levelMs: 3_600_000,
} as const;

assert(limits.messageBytes < limits.recordBytes, "a key and headers fit beside the largest value");
assert(limits.recordBytes + KIB < limits.batchBytes, "a batch holds the largest message");
assert(limits.batchBytes < limits.entryBytes, "an entry holds the largest batch");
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
  "every registered consumer finds room in every partition",
);

assert(limits.answerMs < limits.requestLeastMemoryMs, "an HTTP request is over before its memory");

assert(limits.groups < limits.partitionGroups, "every group finds room in every partition");

assert(limits.reservedConnections < limits.connections, "clients get in too");

/** 1 for the code of each character of names. A pattern costs more than a short name's loop. */
const IN_NAMES = new Uint8Array(128).map((_, code) => +/[\w.-]/.test(String.fromCharCode(code)));
/** What {@link isValidName} asks for, for errors. */
export const NAME_RULE = "a name has 1 to 249 letters, digits, dots, dashes or underscores";

/** Whether `name` may name a topic, group or node. Names never become paths. */
export function isValidName(name: unknown): name is string {
  if (typeof name !== "string" || name.length > limits.nameCharacters) return false;
  for (let at = 0; at < name.length; at += 1) {
    if (IN_NAMES[name.charCodeAt(at)] !== 1) return false;
  }
  return name.length > 2 || !["", ".", ".."].includes(name);
}
