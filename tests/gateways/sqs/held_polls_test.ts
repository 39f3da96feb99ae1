/** These tests check the long polls that wait in their own server behind another poll. */

import { assert, assertEquals } from "@std/assert";
import { Client } from "../../../lib/client/client.ts";
import { receiveMessagesMethod } from "../../../lib/protocol/mod.ts";
import { type Endpoint, sqsTest } from "./sqs_world.ts";

const ONE = { WaitTimeSeconds: 20, MaxNumberOfMessages: 1 };

/** Starts polls 1.5 s apart, so that all but the first find the queue idle. */
async function startPolls<T>(sqs: Endpoint, count: number, poll: (at: number) => Promise<T>) {
  const polls: Promise<T>[] = [];
  for (let at = 0; at < count; at += 1) {
    polls.push(poll(at));
    await sqs.sleep(1_500);
  }
  return polls;
}

sqsTest(
  "idle polls of one queue share a request to its coordinator, and end in time",
  async (sqs) => {
    const QueueUrl = await sqs.create("mail");
    const { partitionRequest } = Client.prototype;
    let requests = 0;
    Client.prototype.partitionRequest = function (topic, partition, method, request, options) {
      if (method.name === receiveMessagesMethod.name) requests += 1;
      return partitionRequest.call(
        this,
        topic,
        partition,
        method as never,
        request,
        options,
      ) as never;
    };
    try {
      const polls = await startPolls(sqs, 8, async () => {
        const startMs = sqs.cluster.nowMs;
        assertEquals(await sqs.bodies(QueueUrl, ONE), []);
        return sqs.cluster.nowMs - startMs;
      });
      for (const tookMs of await Promise.all(polls)) assert(tookMs >= 20_000 && tookMs < 20_500);
      // The first poll has its own request, and another may follow a change of the metadata.
      assert(requests <= 4, `${requests} requests`);
    } finally {
      Client.prototype.partitionRequest = partitionRequest;
    }
  },
);

sqsTest("held polls get messages at once, even after others have left", async (sqs, other) => {
  const QueueUrl = await sqs.create("mail");
  await sqs.sleep(6_000);
  const gone = new AbortController();
  const polls = await startPolls(sqs, 5, async (at) => {
    const more = at === 0 || at === 4 ? { signal: gone.signal } : {};
    const { Messages = [] } = await sqs.ok("ReceiveMessage", { QueueUrl, ...ONE }, more);
    return Messages.map(({ Body }) => Body);
  });
  gone.abort();
  await sqs.sleep(500);
  const sentMs = sqs.cluster.nowMs;
  const Entries = ["a", "b", "c"].map((Id) => ({ Id, MessageBody: Id }));
  await other.ok("SendMessageBatch", { QueueUrl, Entries });
  assertEquals((await Promise.all(polls)).flat().sort(), ["a", "b", "c"]);
  assert(sqs.cluster.nowMs - sentMs < 500);
});

sqsTest("held polls fail when their queue is deleted", async (sqs, other) => {
  const QueueUrl = await sqs.create("mail");
  const polls = await startPolls(sqs, 4, () => sqs.outcome("ReceiveMessage", { QueueUrl, ...ONE }));
  await other.ok("DeleteQueue", { QueueUrl });
  assertEquals(await Promise.all(polls), Array(4).fill("400 NonExistentQueue"));
});
