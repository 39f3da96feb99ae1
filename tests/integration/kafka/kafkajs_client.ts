/**
 * This module implements the test client with kafkajs. It returns the same lines that the other
 * clients print.
 */

import { eventually, sleep } from "../../../tools/harness/harness.ts";
import { type Connection, type KafkaClient, KEYS } from "./client.ts";
import {
  type Admin,
  type Kafka,
  type KafkaConfig,
  type Message,
  type ProducerRecord,
  requirePackage,
} from "../../support/packages.ts";

const kafkajs = requirePackage("kafkajs");

const { CompressionTypes, logLevel, Partitioners } = kafkajs;
const codecs = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP };
/** Kafka's resource type for the configuration of a topic. */
const TOPIC = 2;

/** Returns a kafkajs instance. `servers` is comma-separated, and `more` holds further settings. */
export function kafkaOf(servers: string, more: Partial<KafkaConfig> = {}): Kafka {
  // The default timeout allows only one second for connecting, including the handshake.
  const common = { clientId: "test", logLevel: logLevel.NOTHING, connectionTimeout: 30_000 };
  return new kafkajs.Kafka({ ...common, brokers: servers.split(","), ...more });
}

export async function withAdmin<T>(kafka: Kafka, use: (admin: Admin) => Promise<T>): Promise<T> {
  const admin = kafka.admin();
  await admin.connect();
  try {
    return await use(admin);
  } finally {
    await admin.disconnect();
  }
}

/**
 * Returns a producer, and a function that sends until every partition has acknowledged its messages.
 * kafkajs silently drops those of a partition whose leader moves to a broker that has already
 * answered the same `send` (docs/kafka.md).
 */
function idempotentProducer(kafka: Kafka) {
  const choose = Partitioners.DefaultPartitioner();
  const partitions = new WeakMap<Message, number>();
  const producer = kafka.producer({
    idempotent: true,
    maxInFlightRequests: 1,
    createPartitioner: () => (input) => partitions.getOrInsert(input.message, choose(input)),
  });
  const sendAll = async ({ messages, ...record }: ProducerRecord) => {
    while (messages.length > 0) {
      const results = await producer.send({ ...record, messages });
      const acknowledged = new Set(results.map(({ partition }) => partition));
      messages = messages.filter((message) => !acknowledged.has(partitions.get(message)!));
    }
  };
  return { producer, sendAll };
}

export function kafkaJsClient({ servers, login }: Connection): KafkaClient {
  const kafka = kafkaOf(
    servers,
    login === null ? {} : {
      ssl: { ca: [Deno.readTextFileSync(login.ca)] },
      sasl: { mechanism: "plain", username: login.user, password: login.password },
    },
  );
  return {
    codecs: Object.keys(codecs),
    isIdempotent: true,
    async produce({ topic, codec, first, count, pauseMs }) {
      const { producer, sendAll } = idempotentProducer(kafka);
      await producer.connect();
      for (let next = first; next < first + count;) {
        const size = Math.min(pauseMs === 0 ? 5_000 : 100, first + count - next);
        const numbers = Array.from({ length: size }, (_, at) => next + at);
        const messages = numbers.map((number) => {
          return { key: String(number % KEYS), value: `line ${number}` };
        });
        await sendAll({ topic, compression: codecs[codec as "none" | "gzip"], messages });
        next += size;
        await sleep(pauseMs);
      }
      await producer.disconnect();
      return "failed 0";
    },
    async since(topic, timeMs) {
      const [begins, ends] = await withAdmin(kafka, (admin) =>
        Promise.all([
          admin.fetchTopicOffsetsByTimestamp(topic, timeMs),
          admin.fetchTopicOffsets(topic),
        ]));
      const endOf = (partition: number) =>
        Number(ends.find((end) => end.partition === partition)!.high);
      const left = begins.reduce(
        (sum, { partition, offset }) => sum + endOf(partition) - Number(offset),
        0,
      );
      const values: string[] = [];
      const consumer = kafka.consumer({ groupId: "since-js" });
      await consumer.connect();
      await consumer.subscribe({ topic });
      await consumer.run({
        autoCommit: false,
        eachMessage: ({ message }) => {
          if (Number(message.timestamp) >= timeMs) values.push(String(message.value));
          return Promise.resolve();
        },
      });
      for (const { partition, offset } of begins) consumer.seek({ topic, partition, offset });
      await eventually("all messages", () => new Set(values).size === left);
      await consumer.disconnect();
      return [...new Set(values)].sort();
    },
    administer: (topic) =>
      withAdmin(kafka, async (admin) => {
        const seen: string[] = [];
        const look = async () => {
          const resources = [{ type: TOPIC, name: topic, configNames: ["retention.ms"] }];
          const described = await admin.describeConfigs({ resources, includeSynonyms: false });
          const { topics: [{ partitions }] } = await admin.fetchTopicMetadata({ topics: [topic] });
          const [{ configValue }] = described.resources[0].configEntries;
          seen.push(`${partitions.length} partitions, ${configValue} ms`);
        };
        const setting = (value: string) => [{ name: "retention.ms", value }];
        const shape = { numPartitions: 3, replicationFactor: 3, configEntries: setting("60000") };
        await admin.createTopics({ topics: [{ topic, ...shape }] });
        await look();
        const resource = { type: TOPIC, name: topic, configEntries: setting("120000") };
        await admin.alterConfigs({ validateOnly: false, resources: [resource] });
        await admin.createPartitions({ topicPartitions: [{ topic, count: 5 }] });
        await look();
        await admin.deleteTopics({ topics: [topic] });
        seen.push((await admin.listTopics()).includes(topic) ? "still there" : "deleted");
        return seen.join(", ");
      }),
    removeGroup: (groupId) =>
      withAdmin(kafka, async (admin) => {
        const { groups: [{ state }] } = await admin.describeGroups([groupId]);
        const kept = await admin.fetchOffsets({ groupId });
        const offsets = kept.flatMap(({ partitions }) => partitions)
          .reduce((sum, { offset }) => sum + Number(offset), 0);
        await admin.deleteGroups([groupId]);
        const { groups } = await admin.listGroups();
        const isThere = groups.some((group) => group.groupId === groupId);
        return `${state} at ${offsets}, ${isThere ? "still there" : "deleted"}`;
      }),
  };
}
