/** These tests check that the delay of a FIFO queue keeps the order of its messages. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { QUEUE_DELAY_HEADER } from "../../../lib/protocol/sqs/sqs.ts";
import { NOT_BEFORE_HEADER } from "../../../lib/protocol/jobs/work.ts";
import { HOUR_MS, TestQueue } from "../../coordinator/sqs_queues/queue_world.ts";
import { sqsTest } from "./sqs_world.ts";

sqsTest("a shorter delay lets no message of a FIFO queue overtake another", async (sqs) => {
  const QueueUrl = await sqs.create("mail.fifo", { ContentBasedDeduplication: "true" });
  const send = async (MessageBody: string, DelaySeconds: string) => {
    await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: { DelaySeconds } });
    await sqs.ok("SendMessage", { QueueUrl, MessageBody, MessageGroupId: "a" });
  };
  await send("purged", "900");
  await sqs.ok("PurgeQueue", { QueueUrl });
  await send("first", "4");
  await send("second", "1");
  await send("third", "0");
  assertEquals((await sqs.attributes(QueueUrl)).ApproximateNumberOfMessagesDelayed, "3");
  // The clocks of two simulated servers differ by up to ten seconds, which can add to the delay.
  assertEquals(await sqs.bodies(QueueUrl, { WaitTimeSeconds: 20 }), ["first", "second", "third"]);
});

/** Sends a message, and waits until the coordinator has admitted it. */
async function sendDelayed(queue: TestQueue, body: string, delayMs: number, isQueueDelay: boolean) {
  const { world } = queue;
  const dueAtMs = Math.floor(world.client.clock.wallMs()) + delayMs;
  const headers = [{ key: NOT_BEFORE_HEADER, value: utf8(String(dueAtMs)) }];
  if (isQueueDelay) headers.push({ key: QUEUE_DELAY_HEADER, value: utf8(String(delayMs / 1_000)) });
  const producer = world.client.producer();
  await world.settle(producer.send(queue.name, { key: body[0], value: body, headers }));
  await queue.counts();
}

Deno.test("FIFO queues: a failover keeps the order of delayed messages", async () => {
  const queue = await TestQueue.start({ isFifo: true });
  await sendDelayed(queue, "a1", 10_000, true);
  await queue.failOver();
  await queue.send("a2");
  assertEquals(await queue.bodies({ waitMs: 20_000 }), ["a1", "a2"]);
});

Deno.test("FIFO queues: a job with a delay of its own holds back no message", async () => {
  const queue = await TestQueue.start({ isFifo: true });
  await sendDelayed(queue, "a1", HOUR_MS, true);
  await sendDelayed(queue, "a2", 60_000, false);
  await queue.send("b1");
  assertEquals(await queue.bodies(), ["b1"]);
  await sendDelayed(queue, "a3", 60_000, false);
  await queue.failOver();
  await queue.send("c1");
  assertEquals(await queue.bodies(), ["c1"]);
});
