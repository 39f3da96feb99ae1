/**
 * This module lists the known failures of the clients' own test suites against trilog. A reason
 * applies only to the cases that it names, and only if their output shows its symptom. A test that
 * has parts cannot be excused as a whole, because its failures are named after the failing case.
 */

import type { Verdict } from "./suite.ts";

interface Excuse {
  readonly reason: string;
  /** The text by which this failure is told from any other failure of the same case. */
  readonly symptom: RegExp;
  readonly cases: readonly string[];
}

const NO_USERS = "It creates ACLs without logging in, and a cluster without users has no ACLs. " +
  "These requests work for an administrator.";
const SHORT_SALT = "It supplies a salt that is shorter than the 16 bytes that trilog requires.";
const MARKERS = "It expects the end of each transaction to take an offset, which it does not here.";

const READER_GROUP = "TestReaderConsumerGroup/";
const ADMIN = "0081_admin.do_test_";
const TRANSACTIONS = "0103_transactions.do_test_";
const SHARE_TRANSACTIONS = "0177_share_consumer_transactions.do_test_";

const excuses: Readonly<Record<string, readonly Excuse[]>> = {
  "franz-go": [{
    reason: "It expects the topic __consumer_offsets, which does not exist here.",
    symptom: /topic __consumer_offsets is not in metadata/,
    cases: ["Test848RegexBrokerResolves", "TestConsumeRegex", "TestConsumeRegexShareSkipsInternal"],
  }],
  "kafka-go": [{
    reason: "It sets a quota, and trilog has no quotas.",
    symptom: /alterclientquotas_test\.go:67/,
    cases: ["TestClientAlterClientQuotas"],
  }, {
    reason: NO_USERS,
    symptom: /the cluster has no users/,
    cases: ["TestClientCreateACLs", "TestClientDeleteACLs", "TestClientDescribeACLs"],
  }, {
    reason: SHORT_SALT,
    symptom: /of at least 16 bytes/,
    cases: ["TestAlterUserScramCredentials", "TestDescribeUserScramCredentials"],
  }, {
    reason: "It logs in at a second port, which only the broker of its authors has.",
    symptom: /:9093: connect: connection refused/,
    cases: [
      "TestUnsupportedSASLMechanism",
      "TestWriter/writing_a_message_with_SASL_Plain_authentication",
    ],
  }, {
    reason:
      "It expects generation 1, but the groups of a coordinator partition share one counter. " +
      "It passes unless another group has used that counter.",
    symptom: /expected generation ID to be 1 /,
    cases: ["TestClientJoinGroup"],
  }, {
    reason: "It needs segments of 200 bytes. The smallest have 1 MiB, as in Kafka 4. " +
      "`deno task suite kafka-gaps` has kafka-go read compacted partitions.",
    symptom: /reader_test\.go:1857: context deadline exceeded/,
    cases: ["TestReaderReadCompactedMessage"],
  }, {
    reason: "Its own helper getOffsets calls a function that is nil. " +
      "kafka-go's readers do commit, both after each message and when they close.",
    symptom: /nil pointer dereference[^]*kafka-go\.getOffsets\(/,
    cases: [
      `${READER_GROUP}verify_offset_committed`,
      `${READER_GROUP}verify_offset_committed_when_using_interval_committer`,
      `${READER_GROUP}consumer_group_commits_on_close`,
    ],
  }, {
    reason:
      "It expects 12 messages for each of two readers, but writes 8 to each of 3 partitions. " +
      "Two readers of one group do receive all messages.",
    symptom: /expect to read from reader/,
    cases: [`${READER_GROUP}consumer_group_rebalance`],
  }],
  "librdkafka": [{
    reason: NO_USERS,
    symptom: /the cluster has no users|Security features are disabled/,
    cases: [
      `${ADMIN}CreateAcls`,
      `${ADMIN}DescribeAcls`,
      `${ADMIN}DeleteAcls`,
      "0109_auto_create_topics",
      "0115_producer_auth",
      "0119_consumer_auth",
    ],
  }, {
    reason: "It changes a broker's settings, which only command-line flags can do here.",
    symptom: /ConfigResource #1: expected NO_ERROR .*Configure brokers with command-line flags/,
    cases: [`${ADMIN}AlterConfigs`, `${ADMIN}IncrementalAlterConfigs`],
  }, {
    reason: SHORT_SALT,
    symptom: /should be NO_ERROR, got UNACCEPTABLE_CREDENTIAL/,
    cases: [
      `${ADMIN}UserScramCredentials: main queue, null bytes: false`,
      `${ADMIN}UserScramCredentials: temp queue, null bytes: false`,
      `${ADMIN}UserScramCredentials: main queue, null bytes: true`,
    ],
  }, {
    reason:
      "Its clean-up deletes a group at the very moment at which its last session times out. " +
      "trilog checks sessions every 100 ms, and extends them by the time for which it was busy. " +
      "A repeated deletion succeeds.",
    symptom: /Failed to delete groups: Broker: The group is not empty/,
    cases: [
      `${ADMIN}DescribeConsumerGroups: DescribeConsumerGroups with temp queue, request_timeout -1`,
      `${ADMIN}DescribeConsumerGroups: DescribeConsumerGroups with main queue, request_timeout 1500`,
    ],
  }, {
    // The symptoms name the end offset, so a consumer that stops before an abort is not excused.
    reason: MARKERS,
    symptom: /consumer_lag \d+, expected|should be 7, but it is 5\b|expected offset 2, got 1\b/,
    cases: [
      "0061_consumer_lag.do_test_consumer_lag: Test consumer lag with transactions",
      `${TRANSACTIONS}txn_abort_control_message_leader_epoch`,
      "0137_barrier_batch_consume.do_test_consume_batch_control_msgs: Testing control msgs flow",
    ],
  }],
  "librdkafka-share": [{
    reason:
      "Its last codec is zstd, which librdkafka lacks if it is built without libzstd's headers. " +
      "A build with zstd reads all five codecs.",
    symptom: /libzstd not available at build time/,
    cases: ["0171_share_consumer_consume.do_test_all_compression_codecs"],
  }, {
    reason: MARKERS,
    symptom: /Received forbidden offset 1 |expected offset 4 \(Msg3\), got 2/,
    cases: [
      `${SHARE_TRANSACTIONS}control_records_filtered: isolation.level=read_committed`,
      `${SHARE_TRANSACTIONS}control_records_filtered: isolation.level=read_uncommitted`,
      `${SHARE_TRANSACTIONS}dynamic_committed_to_uncommitted_with_release`,
      `${SHARE_TRANSACTIONS}dynamic_committed_to_uncommitted_with_reject`,
    ],
  }, {
    reason: "It expects aborted messages, but share groups read committed messages only.",
    symptom: /read_uncommitted(\] E| group e)xpected \d+|aborted msgs \(uncommitted mode\), got 0/,
    cases: [
      ...[
        "aborted_transaction",
        "mixed_transactions",
        "multi_partition_transactions",
        "interleaved_producers",
        "mixed_txn_non_txn",
        "interval_abort_pattern",
      ].map((part) => `${SHARE_TRANSACTIONS}${part}: isolation.level=read_uncommitted`),
      `${SHARE_TRANSACTIONS}dynamic_uncommitted_to_committed`,
      `${SHARE_TRANSACTIONS}two_groups_different_isolation_levels: two groups, different isolation levels`,
    ],
  }, {
    reason: "A message that a closing consumer gives back does not use up a delivery, so the " +
      "test counts it as delivered for the first time twice. In some runs, no consumer has one.",
    symptom: /Expected 4000 first-time deliveries, got 4\d{3} /,
    cases: ["0174_share_consumer_concurrency.do_test_chaos_consumer_lifecycle"],
  }],
};

/** Returns the names of the excused cases of a suite. */
export function excusedIn(suite: string): string[] {
  return (excuses[suite] ?? []).flatMap(({ cases }) => cases);
}

/** Returns the known reason for a failure, or null if the test should have passed. */
export function reasonFor(suite: string, { test, printed }: Verdict): string | null {
  return (excuses[suite] ?? [])
    .find(({ cases, symptom }) => cases.includes(test) && symptom.test(printed))?.reason ?? null;
}
