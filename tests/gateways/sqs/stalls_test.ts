/** These tests check which SQS actions a server drops after a stall if their callers have gone. */

import { assertEquals, assertRejects } from "@std/assert";
import { ACTION_EFFECTS } from "../../../lib/gateways/sqs/effects.ts";
import { stall, stallInsideHandler } from "../../support/stalls.ts";
import { arnOf, redriveTo, sqsTest } from "./sqs_world.ts";

const GONE = { signal: AbortSignal.abort() };

sqsTest("a stall drops exactly the abandoned administrative actions", async (sqs, other) => {
  const { stalls } = sqs.cluster.deployment.brokers[0].server!;
  await other.create("dead");
  const QueueUrl = await other.create("mail", redriveTo("dead"));
  const SourceArn = arnOf("dead");
  const permission = { QueueUrl, Label: "old", AWSAccountIds: ["111122223333"], Actions: ["*"] };
  await other.ok("AddPermission", permission);
  await other.ok("SendMessage", { QueueUrl, MessageBody: "kept" });
  const message = { MessageBody: "sent", ReceiptHandle: "none", VisibilityTimeout: 0 };
  const inputOf = (action: string) => ({
    ...permission,
    ...message,
    ...task,
    SourceArn,
    Label: action === "AddPermission" ? "new" : "old",
    QueueName: "new",
    Attributes: { DelaySeconds: "9" },
    Tags: { a: "b" },
    TagKeys: ["a"],
    Entries: [{ Id: "a", ...message }],
  });
  const task = await other.ok("StartMessageMoveTask", { SourceArn });
  for (const [action, { isAdministrative }] of Object.entries(ACTION_EFFECTS)) {
    const { dropped } = stalls.counts;
    const send = () => sqs.ok(action, inputOf(action), GONE);
    stall(stalls);
    await Promise.allSettled([send()]);
    if (isAdministrative) {
      using _ = stallInsideHandler(stalls);
      await assertRejects(send, Error, "has stalled", action);
    }
    assertEquals(stalls.counts.dropped - dropped, isAdministrative ? 2 : 0, action);
  }
  assertEquals((await other.bodies(QueueUrl)).sort(), ["kept", "sent", "sent"]);
  stall(stalls);
  await sqs.ok("DeleteQueue", { QueueUrl });
  await sqs.sleep(31_000);
  await sqs.ok("CreateQueue", { QueueName: "new" }, GONE);
});
