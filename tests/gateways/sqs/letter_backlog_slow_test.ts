/** These tests check that many dead letters arrive in order and only once. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { type Endpoint, redriveTo, sqsTest } from "./sqs_world.ts";

sqsTest("interleaved message groups keep their order when all of them die", async (sqs) => {
  const [GROUPS, LENGTH] = [20, 10];
  const dead = await sqs.create("dead.fifo");
  const QueueUrl = await sqs.create("mail.fifo", redriveTo("dead.fifo"));
  const sent: Record<string, string[]> = {};
  for (let at = 0; at < GROUPS * LENGTH; at += 1) {
    const MessageGroupId = `g${at % GROUPS}`;
    const MessageBody = `${MessageGroupId} ${Math.floor(at / GROUPS)}`;
    const ids = { MessageGroupId, MessageDeduplicationId: String(at) };
    await sqs.ok("SendMessage", { QueueUrl, MessageBody, ...ids });
    (sent[MessageGroupId] ??= []).push(MessageBody);
  }
  // The consumer fails on every message. No fault is injected.
  for (let count = 0; count < GROUPS + 10; count += 1) {
    await sqs.receive(QueueUrl, { VisibilityTimeout: 2 });
    await sqs.sleep(15);
  }
  const letters: Record<string, string[]> = {};
  for (let batch; (batch = await sqs.receive(dead)).length > 0;) {
    for (const { Body, ReceiptHandle } of batch) {
      (letters[Body.split(" ")[0]] ??= []).push(Body);
      await sqs.ok("DeleteMessage", { QueueUrl: dead, ReceiptHandle });
    }
  }
  assertEquals(letters, sent);
});

/** Loses the response to the first letter. Every later attempt first awaits `before`. */
function loseFirstResponse(sqs: Endpoint, before: () => Promise<void>): void {
  const tapped = new WeakSet<object>();
  let isFirst = true;
  sqs.cluster.deployment.observeMessages = (source) => {
    if (tapped.has(source)) return;
    tapped.add(source);
    const send = source.sendDeadLetter.bind(source);
    source.sendDeadLetter = async (...given) => {
      if (!isFirst) return await before().then(() => send(...given));
      isFirst = false;
      await send(...given);
      throw new TrilogError("outcome_unknown", "the response was lost");
    };
  };
}

/** Lets `count` messages die, and returns the number of letters once all have been copied. */
async function lettersOf(sqs: Endpoint, count: number): Promise<number> {
  const dead = await sqs.create("dead");
  const QueueUrl = await sqs.create("mail", redriveTo("dead"));
  for (let at = 0; at < count; at += 1) {
    await sqs.ok("SendMessage", { QueueUrl, MessageBody: `m${at}` });
  }
  for (let seen = 0; seen < count;) {
    seen += (await sqs.receive(QueueUrl, { VisibilityTimeout: 5 })).length;
  }
  await sqs.sleep(6_000);
  assertEquals(await sqs.bodies(QueueUrl), []);
  while ((await sqs.attributes(QueueUrl)).ApproximateNumberOfMessagesNotVisible !== "0") {
    await sqs.sleep(10_000);
  }
  return Number((await sqs.attributes(dead)).ApproximateNumberOfMessages);
}

sqsTest("a letter with a lost response is stored once despite a long backlog", async (sqs) => {
  // Slow letters stand for a backlog that takes more than ten minutes.
  loseFirstResponse(sqs, () => sqs.sleep(4_000));
  assertEquals(await lettersOf(sqs, 160), 160);
});
