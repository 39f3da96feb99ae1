/** This module declares the operator's deletion of the oldest messages of a partition. */

import { TrilogError } from "../../../../../base/errors.ts";
import { kafkaError } from "../../../../../gateways/kafka/wire/error_codes.ts";
import { choosePartition } from "../../operator/placement.ts";
import { sharedAction } from "../../workload.ts";
import { KafkaSession } from "./kafka/session.ts";

const TIMEOUT_MS = 5_000;

export const deleteRecords = sharedAction({
  role: "operator",
  summary: "the messages before an offset are deleted with Kafka's DeleteRecords",
  weight: 3,
  appliesTo: ({ topics }) => topics.some(({ isStream }) => isStream),
  draw: (random, { topics }) => ({
    topic: random.pick(topics.filter(({ isStream }) => isStream)).name,
    number: random.below(12),
    kept: random.below(random.pick([4, 12, 40])),
  }),
  describe: ({ topic, kept }) =>
    `the operator deletes all but the last ${kept} offsets of a partition of ${topic}`,
  run({ kept, ...choice }, world) {
    const { deployment, history, operator } = world;
    const chosen = choosePartition(world, choice);
    if (chosen === null) return false;
    const { topic, partition } = chosen;
    const ends = deployment.replicasOf(topic, partition).map((one) => one.offsetRange.endOffset);
    const offset = Math.max(0, ...ends) - kept;
    if (offset <= 0) return false;
    const description = { kind: "delete_records", subject: topic, via: "kafka" } as const;
    return operator.call(description, async (cause) => {
      const offsets = [{ from: 0, to: offset }];
      history.losses.push({
        excuse: "deleted_records",
        topic,
        partition,
        fromMs: 0,
        offsets,
        cause,
      });
      const { cluster } = new KafkaSession(operator, TIMEOUT_MS);
      const topics = [{ name: topic, partitions: [{ partitionIndex: partition, offset }] }];
      try {
        await cluster.refresh();
        const request = { topics, timeoutMs: TIMEOUT_MS };
        const response = await cluster.callLeader(topic, partition, "DeleteRecords", 1, request);
        const [{ errorCode }] = response.topics[0].partitions;
        if (errorCode === kafkaError.none) return;
        const code = errorCode === kafkaError.offsetOutOfRange
          ? "offset_out_of_range"
          : "outcome_unknown";
        throw new TrilogError(code, `Cannot delete records of ${topic}: error ${errorCode}`);
      } finally {
        cluster.close();
      }
    });
  },
});
