/**
 * This module lists the known failures of the clients' own test suites against trilog. For each
 * suite, it maps a reason to the tests that fail for that reason.
 */

type Reasons = Readonly<Record<string, readonly string[]>>;

const BY_HAND = "It places replicas by hand, which is refused.";
const NO_USERS = "It sets rights without logging in; a cluster without users has none.";
const MARKERS = "It counts an offset for the end of each transaction, which takes none here.";

const reasons: Readonly<Record<string, Reasons>> = {
  "franz-go": {
    "It wants the topic __consumer_offsets; groups have homes instead.": [
      "Test848RegexBrokerResolves",
      "TestConsumeRegex",
      "TestConsumeRegexShareSkipsInternal",
    ],
    "Its idempotent producer sends a batch of more than 1.06 MiB.": [
      "TestConsumeMaxDecompressBatchBytes",
      "TestIssueFetchLargerThanBrokerMaxReadBytes",
    ],
  },
  "kafka-go": {
    [BY_HAND]: ["TestClientCreatePartitions", "TestClientCreateTopics"],
    "There are no quotas.": ["TestClientAlterClientQuotas"],
    [NO_USERS]: [
      "TestClientCreateACLs",
      "TestClientDeleteACLs",
      "TestClientDescribeACLs",
    ],
    "Its salt has 7 bytes; trilog wants 16.": [
      "TestAlterUserScramCredentials",
      "TestDescribeUserScramCredentials",
    ],
    "It logs in at a second port of its makers' broker.": [
      "TestUnsupportedSASLMechanism",
      "TestWriter",
    ],
    "It wants generation 1. Groups of a home share a counter, which fences deleted ones.": [
      "TestClientJoinGroup",
    ],
    "It wants segments of 200 bytes. The smallest have 1 MiB, as in Kafka 4.": [
      "TestReaderReadCompactedMessage",
    ],
    "Its own helper getOffsets calls a function that is nil.": ["TestReaderConsumerGroup"],
  },
  "librdkafka": {
    [BY_HAND]: ["0081_admin"],
    "It bounds latencies by wall time, which a busy machine exceeds.": ["0055_producer_latency"],
    "It reads offsets of 400 new partitions, which on a busy machine have no leaders within 6 s.": [
      "0045_subscribe_many_updates",
    ],
    [NO_USERS]: ["0109_auto_create_topics", "0115_producer_auth", "0119_consumer_auth"],
    [MARKERS]: ["0061_consumer_lag", "0103_transactions", "0137_barrier_batch_consume"],
  },
  "librdkafka-share": {
    [MARKERS]: ["0177_share_consumer_transactions"],
    "An answer may exceed fetch.max.bytes by one message.": [
      "0171_share_consumer_consume",
      "0180_share_consumer_config",
    ],
  },
};

/** Returns the names of the excused tests and cases of a suite. */
export function excusedIn(suite: string): string[] {
  return Object.values(reasons[suite] ?? {}).flat();
}

/** Returns the reason why a test is expected to fail, or null if it should pass. */
export function reasonFor(suite: string, test: string): string | null {
  return Object.entries(reasons[suite] ?? {}).find(([, tests]) => tests.includes(test))?.[0] ??
    null;
}
