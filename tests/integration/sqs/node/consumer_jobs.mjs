// This program sends the jobs on its standard input, and runs them with sqs-consumer. See jobs.ts
// for what it reads and prints.

import process from "node:process";
import { createInterface } from "node:readline";
import { SQS } from "@aws-sdk/client-sqs";
import { Consumer } from "sqs-consumer";

const sqs = new SQS();
const { QueueUrl } = await sqs.createQueue({ QueueName: "jobs" });

const consumer = Consumer.create({
  sqs,
  queueUrl: QueueUrl,
  batchSize: 10,
  visibilityTimeout: 5,
  heartbeatInterval: 2,
  terminateVisibilityTimeout: 1,
  messageSystemAttributeNames: ["ApproximateReceiveCount"],
  handleMessage(message) {
    const { Body: name, Attributes } = message;
    if (name.startsWith("flaky") && Attributes.ApproximateReceiveCount === "1") {
      console.log(`failed ${name}`);
      throw new Error("The first attempt fails");
    }
    console.log(`done ${name} ${Date.now()}`);
    return message;
  },
});
consumer.on("error", (error) => console.error(error.message));
consumer.start();

for await (const line of createInterface(process.stdin)) {
  const [name, delay] = line.split(" ");
  await sqs.sendMessage({ QueueUrl, MessageBody: name, DelaySeconds: Number(delay) });
  console.log(`sent ${name}`);
}
