/**
 * These tests compare the table of differences in docs/sqs.md with what a server answers. Each
 * sentence of the table has a check, which runs for every action in whose row it stands.
 */

import { assertEquals, assertObjectMatch, assertRejects } from "@std/assert";
import { join } from "@std/path";
import type { ActionName } from "../../../lib/gateways/sqs/action.ts";
import { REASONS } from "../../integration/localstack/reasons.ts";
import { readReadmeTable } from "../../../tools/harness/readme_table.ts";
import { BASE_URL, jsonRequest, signed, urlOf } from "./requests.ts";
import { type Endpoint, sqsTest } from "./sqs_world.ts";

const PAGE = join(import.meta.dirname!, "../../../docs/sqs.md");
const LOCALSTACK_RESULTS = join(import.meta.dirname!, "../../integration/localstack/README.md");

/** Each check begins with the empty queue `mail`. */
const QueueUrl = urlOf("mail");
const DENY_ALL = JSON.stringify({
  Version: "2012-10-17",
  Statement: [{ Sid: "deny", Effect: "Deny", Principal: "*", Action: "sqs:*", Resource: "*" }],
});

interface Difference {
  readonly actions: readonly ActionName[];
  check(sqs: Endpoint, action: ActionName): Promise<void>;
}

async function assertUsable(sqs: Endpoint, QueueUrl: string): Promise<void> {
  await sqs.ok("SendMessage", { QueueUrl, MessageBody: "m" });
  assertEquals(await sqs.bodies(QueueUrl), ["m"]);
}

/** Sends an entry alone or in a batch, as the action requires. */
async function isAccepted(sqs: Endpoint, action: ActionName, entry: object): Promise<boolean> {
  if (!action.endsWith("Batch")) {
    return await sqs.outcome(action, { QueueUrl, ...entry } as never) === "200";
  }
  const input = { QueueUrl, Entries: [{ Id: "a", ...entry }] } as never;
  return (await sqs.ok(action as "SendMessageBatch", input)).Successful?.length === 1;
}

const DIFFERENCES: Readonly<Record<string, Difference>> = {
  "It changes the stored `Policy`, which has no effect.": {
    actions: ["AddPermission", "RemovePermission"],
    async check(sqs, action) {
      await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: { Policy: DENY_ALL } });
      const permission = { QueueUrl, Label: "a", AWSAccountIds: ["1".repeat(12)], Actions: ["*"] };
      await sqs.ok("AddPermission", permission);
      if (action === "RemovePermission") await sqs.ok(action, permission);
      const { Statement } = JSON.parse((await sqs.attributes(QueueUrl)).Policy);
      const labels = Statement.map(({ Sid }: { Sid: string }) => Sid);
      assertEquals(labels, action === "AddPermission" ? ["deny", "a"] : ["deny"]);
      await assertUsable(sqs, QueueUrl);
    },
  },
  "`Policy` and the encryption settings are stored and returned, but have no effect.": {
    actions: ["CreateQueue", "SetQueueAttributes"],
    async check(sqs, action) {
      const Attributes = { Policy: DENY_ALL, KmsMasterKeyId: "no-such-key" };
      const QueueUrl = await sqs.create("secret", action === "CreateQueue" ? Attributes : {});
      if (action === "SetQueueAttributes") await sqs.ok(action, { QueueUrl, Attributes });
      assertObjectMatch(await sqs.attributes(QueueUrl), Attributes);
      await assertUsable(sqs, QueueUrl);
    },
  },
  "Only the handle of the latest receive is accepted.": {
    actions: ["ChangeMessageVisibility", "ChangeMessageVisibilityBatch"],
    async check(sqs, action) {
      await sqs.ok("SendMessage", { QueueUrl, MessageBody: "m" });
      const [earlier] = await sqs.receive(QueueUrl, { VisibilityTimeout: 0 });
      const [latest] = await sqs.receive(QueueUrl);
      for (const message of [earlier, latest]) {
        const change = { ReceiptHandle: message.ReceiptHandle, VisibilityTimeout: 0 };
        assertEquals(await isAccepted(sqs, action, change), message === latest);
        assertEquals(await sqs.bodies(QueueUrl), message === latest ? ["m"] : []);
      }
    },
  },
  "It deletes the topic, unless other workers read it.": {
    actions: ["DeleteQueue"],
    async check(sqs) {
      const { client } = sqs.cluster.program;
      await client.topic("mail");
      await sqs.ok("DeleteQueue", { QueueUrl });
      await client.latestMetadata();
      assertObjectMatch(await assertRejects(() => client.topic("mail"), Error), {
        code: "no_such_topic",
      });
    },
  },
  "The name can be used again at once.": {
    actions: ["DeleteQueue"],
    async check(sqs) {
      await sqs.ok("DeleteQueue", { QueueUrl });
      await assertUsable(sqs, await sqs.create("mail"));
    },
  },
  "It finds any topic.": {
    actions: ["GetQueueUrl"],
    async check(sqs) {
      await sqs.cluster.program.client.createTopic("events", { partitions: 1 });
      assertEquals(await sqs.ok("GetQueueUrl", { QueueName: "events" }), {
        QueueUrl: urlOf("events"),
      });
    },
  },
  "All accounts and regions have the same queues.": {
    actions: ["GetQueueUrl"],
    async check(sqs) {
      const input = { QueueName: "mail", QueueOwnerAWSAccountId: "1".repeat(12) };
      const { headers } = signed(jsonRequest("GetQueueUrl", input), "any", "any", 0);
      assertEquals(await sqs.ok("GetQueueUrl", input, { headers }), { QueueUrl });
      await assertUsable(sqs, `${BASE_URL}/${input.QueueOwnerAWSAccountId}/mail`);
    },
  },
  "It omits topics without a `CreateQueue`.": {
    actions: ["ListQueues"],
    async check(sqs) {
      await sqs.cluster.program.client.createTopic("events", { partitions: 1 });
      assertEquals(await sqs.ok("ListQueues", {}), { QueueUrls: [QueueUrl] });
    },
  },
  "It takes effect at once, and may be repeated within a minute.": {
    actions: ["PurgeQueue"],
    async check(sqs) {
      for (const MessageBody of ["first", "second"]) {
        await sqs.ok("SendMessage", { QueueUrl, MessageBody });
        await sqs.ok("PurgeQueue", { QueueUrl });
        assertEquals(await sqs.bodies(QueueUrl), []);
      }
      await assertUsable(sqs, QueueUrl);
    },
  },
  "It frees the deduplication ids.": {
    actions: ["PurgeQueue"],
    async check(sqs) {
      const Attributes = { FifoQueue: "true" };
      const { QueueUrl } = await sqs.ok("CreateQueue", { QueueName: "orders.fifo", Attributes });
      const message = { QueueUrl, MessageGroupId: "group", MessageDeduplicationId: "id" };
      await sqs.ok("SendMessage", { ...message, MessageBody: "first" });
      await sqs.ok("PurgeQueue", { QueueUrl });
      await sqs.ok("SendMessage", { ...message, MessageBody: "second" });
      assertEquals(await sqs.bodies(QueueUrl), ["second"]);
    },
  },
  "`DelaySeconds` may exceed 900 if it is below the retention period.": {
    actions: ["SendMessage", "SendMessageBatch"],
    async check(sqs, action) {
      const Attributes = { MessageRetentionPeriod: "1000" };
      await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes });
      assertEquals(await isAccepted(sqs, action, { MessageBody: "m", DelaySeconds: 999 }), true);
      assertEquals(await isAccepted(sqs, action, { MessageBody: "m", DelaySeconds: 1_000 }), false);
      assertEquals((await sqs.attributes(QueueUrl)).ApproximateNumberOfMessagesDelayed, "1");
    },
  },
};

const checked = Object.entries(DIFFERENCES)
  .flatMap(([sentence, { actions }]) => actions.map((action) => ({ action, sentence })));

Deno.test("sqs: the guide states exactly the differences from Amazon that are checked", () => {
  const stated = readReadmeTable("actions", PAGE).flatMap(([action, text]) =>
    text.split(/(?<=\.) /).filter((sentence) => sentence !== "")
      .map((sentence) => `${action} ${sentence}`)
  );
  const expected = checked.map(({ action, sentence }) => `\`${action}\` ${sentence}`);
  assertEquals(stated.sort(), expected.sort());
});

for (const { action, sentence } of checked) {
  sqsTest(`${action} differs from Amazon's: ${sentence}`, async (sqs) => {
    await sqs.create("mail");
    await DIFFERENCES[sentence].check(sqs, action);
  });
}

Deno.test("sqs: the results have the reason for each of LocalStack's tests that fails", () => {
  const expected = Object.keys(REASONS).sort().map((test) => [`\`${test}\``, REASONS[test].reason]);
  assertEquals(readReadmeTable("localstack", LOCALSTACK_RESULTS), expected);
});
