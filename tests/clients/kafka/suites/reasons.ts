/** Why tests of the clients' own suites fail against trilog: by suite, each reason with its tests. */

import type { SuiteName } from "./run.ts";

type Reasons = Readonly<Record<string, readonly string[]>>;

const BY_HAND = "It places replicas by hand, which is refused.";

const reasons: Readonly<Record<SuiteName, Reasons>> = {
  "franz-go": {},
  "kafka-go": {
    [BY_HAND]: ["TestClientCreatePartitions", "TestClientCreateTopics"],
    "There are no quotas.": ["TestClientAlterClientQuotas"],
    "It sets rights without logging in; a cluster without users has none.": [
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
  "librdkafka": {},
  "librdkafka-share": {},
  "librdkafka-848": {},
};

/** Null where it should pass. */
export function reasonFor(suite: SuiteName, test: string): string | null {
  return Object.entries(reasons[suite]).find(([, tests]) => tests.includes(test))?.[0] ?? null;
}
