/** These tests check that a server which has lost a response does not disturb the client's retry. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { receiveMessagesMethod } from "../../../lib/protocol/mod.ts";
import { type Endpoint, sqsTest } from "./sqs_world.ts";

const ATTEMPT = { ReceiveRequestAttemptId: "attempt", WaitTimeSeconds: 0, VisibilityTimeout: 600 };

async function withMessage(sqs: Endpoint): Promise<string> {
  const QueueUrl = await sqs.create("mail.fifo", { ContentBasedDeduplication: "true" });
  await sqs.ok("SendMessage", { QueueUrl, MessageBody: "m", MessageGroupId: "g" });
  return QueueUrl;
}

/**
 * Cuts a server off from the coordinator for three seconds, once its next receive has been served.
 * The response is either lost or delivered afterwards.
 */
function cutOff(sqs: Endpoint, response: "lost" | "late"): void {
  const client = sqs["api"]["sqsClient"];
  const send = client.partitionRequest.bind(client);
  let outage: Promise<void> | null = null;
  client.partitionRequest = async (topic, partition, method, ...rest) => {
    const isCut = outage === null && method === receiveMessagesMethod;
    await outage;
    const result = await send(topic, partition, method, ...rest);
    if (!isCut) return result;
    outage = sqs.sleep(3_000);
    if (response === "lost") {
      throw new TrilogError("outcome_unknown", "Cannot receive: no response");
    }
    return await outage.then(() => result);
  };
}

for (const response of ["lost", "late"] as const) {
  const abandon = async (sqs: Endpoint, QueueUrl: string) => {
    cutOff(sqs, response);
    const caller = new AbortController();
    sqs.ok("ReceiveMessage", { QueueUrl, ...ATTEMPT }, { signal: caller.signal }).catch(() => {});
    await sqs.sleep(1_000);
    caller.abort();
  };

  sqsTest(`a ${response} response does not reveal what a retry has got`, async (sqs, other) => {
    const QueueUrl = await withMessage(sqs);
    await abandon(sqs, QueueUrl);
    const [{ ReceiptHandle }] = await other.receive(QueueUrl, ATTEMPT);
    await sqs.sleep(5_000);
    assertEquals(await other.bodies(QueueUrl), []);
    await other.ok("DeleteMessage", { QueueUrl, ReceiptHandle });
  });

  sqsTest(`a ${response} response without a retry leaves nothing hidden`, async (sqs, other) => {
    const QueueUrl = await withMessage(sqs);
    await abandon(sqs, QueueUrl);
    assertEquals(await other.bodies(QueueUrl, { WaitTimeSeconds: 20 }), ["m"]);
  });
}

sqsTest("a delayed copy of a receive does not undo an extension", async (sqs, other) => {
  const QueueUrl = await withMessage(sqs);
  const client = sqs["api"]["sqsClient"];
  const send = client.partitionRequest.bind(client);
  let sendCopy!: () => Promise<unknown>;
  client.partitionRequest = (topic, partition, method, ...rest) => {
    if (method === receiveMessagesMethod) sendCopy = () => send(topic, partition, method, ...rest);
    return send(topic, partition, method, ...rest);
  };
  const [{ ReceiptHandle }] = await sqs.receive(QueueUrl, { VisibilityTimeout: 2 });
  await other.ok("ChangeMessageVisibility", { QueueUrl, ReceiptHandle, VisibilityTimeout: 600 });
  await sendCopy();
  assertEquals(await other.bodies(QueueUrl, { WaitTimeSeconds: 5 }), []);
});

sqsTest("a send may be retried if its queue returns with fewer partitions", async (sqs, other) => {
  await sqs.cluster.createTopic("mail", 8);
  const QueueUrl = await sqs.create("mail");
  const client = sqs["api"]["sqsClient"];
  const route = client.route.bind(client);
  client.route = async (...request) => {
    client.route = route;
    await other.ok("DeleteQueue", { QueueUrl });
    await other.create("mail");
    await client.latestMetadata();
    return await route(...request);
  };
  const input = { QueueUrl, MessageBody: "m" };
  assertEquals(await sqs.outcome("SendMessage", input), "503 ServiceUnavailable");
  await sqs.ok("SendMessage", input);
  assertEquals(await sqs.bodies(QueueUrl), ["m"]);
});
