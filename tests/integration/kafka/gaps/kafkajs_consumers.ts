/** This program runs the consumers of kafkajs. clients.ts describes its arguments and output. */

import { kafkaOf } from "../kafkajs_client.ts";

const TIMEOUT_MS = 240_000;

const [topics, ...consumers] = Deno.args.map((argument) => argument.split(","));
await Promise.all(consumers.map(async ([address, groupId, isolation]) => {
  const readUncommitted = isolation === "read_uncommitted";
  const consumer = kafkaOf(address, { requestTimeout: TIMEOUT_MS })
    .consumer({ groupId, readUncommitted, sessionTimeout: TIMEOUT_MS, heartbeatInterval: 30_000 });
  await consumer.connect();
  await consumer.subscribe({ topics, fromBeginning: true });
  await consumer.run({
    eachMessage: ({ topic, partition, message: { offset, value } }) => {
      console.log(`${groupId} ${topic} ${partition} ${offset} ${value?.length ?? 0}`);
      return Promise.resolve();
    },
  });
}));
