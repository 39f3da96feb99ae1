/**
 * This program joins a consumer group with kafkajs and prints `PARTITION OFFSET` for each message
 * of topic `t`.
 */

import { kafkaOf } from "./kafkajs_client.ts";

const [servers, groupId] = Deno.args;
const times = { sessionTimeout: 6_000, heartbeatInterval: 500 };
const consumer = kafkaOf(servers).consumer({ groupId, ...times });
await consumer.connect();
await consumer.subscribe({ topic: "t", fromBeginning: true });
await consumer.run({
  autoCommitInterval: 200,
  eachMessage: ({ partition, message: { offset } }) => {
    console.log(partition, offset);
    return Promise.resolve();
  },
});
