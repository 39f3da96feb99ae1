/** No SQS action destroys the jobs, the ids or the topic of other workers. */

import { assertEquals } from "@std/assert";
import { workGroups } from "../../../lib/client/jobs/work_groups.ts";
import { urlOf } from "./requests.ts";
import { type Endpoint, sqsTest } from "./sqs_world.ts";

const QueueUrl = urlOf("mail");

/** Both a queue that holds ids and a work group on a plain topic share the topic with SQS. */
async function otherWorkers({ cluster: { program: { client } } }: Endpoint, kind: string) {
  if (kind === "queue") await client.queue("mail").counts();
  else {
    await client.createTopic("mail");
    await client.jobs("mail").configure({ topics: ["mail"] });
  }
  await client.enqueue("mail", "1", { id: "first" });
  return {
    ready: async () => (await client.jobs("mail").counts()).ready,
    addAgain: () => client.enqueue("mail", "1", { id: "first" }),
    groups: async () => (await workGroups(client)).map(({ group }) => group),
  };
}

for (const kind of ["queue", "work group"]) {
  sqsTest(`DeleteQueue removes only its own part from the topic of a ${kind}`, async (sqs) => {
    const workers = await otherWorkers(sqs, kind);
    assertEquals(await sqs.outcome("DeleteQueue", { QueueUrl }), "400 NonExistentQueue");
    await sqs.create("mail", { VisibilityTimeout: "5" });
    await sqs.ok("TagQueue", { QueueUrl, Tags: { team: "shop" } });
    assertEquals(await sqs.bodies(QueueUrl), ["1"]);
    await sqs.ok("DeleteQueue", { QueueUrl });
    assertEquals(await sqs.ok("ListQueues", {}), {});
    assertEquals(await sqs.ok("ListQueueTags", { QueueUrl }), {});
    assertEquals([await workers.ready(), await workers.groups()], [1, ["mail"]]);
    assertEquals(await sqs.outcome("DeleteQueue", { QueueUrl }), "400 NonExistentQueue");
    await sqs.create("mail", { VisibilityTimeout: "6" });
  });

  sqsTest(`a purge or a retention period takes nothing from a ${kind}`, async (sqs) => {
    const workers = await otherWorkers(sqs, kind);
    const Attributes = { MessageRetentionPeriod: "60" };
    const refused = "400 InvalidAttributeValue";
    assertEquals(await sqs.outcome("CreateQueue", { QueueName: "mail", Attributes }), refused);
    for (const isDeclared of [false, true]) {
      if (isDeclared) await sqs.create("mail");
      assertEquals(await sqs.outcome("SetQueueAttributes", { QueueUrl, Attributes }), refused);
      await sqs.ok("PurgeQueue", { QueueUrl });
      await workers.addAgain();
      assertEquals([await sqs.bodies(QueueUrl), await workers.ready()], [[], 1]);
    }
  });
}

sqsTest("a shared queue is deleted while a receiver waits", async (sqs, other) => {
  const workers = await otherWorkers(sqs, "queue");
  await sqs.create("mail");
  assertEquals(await sqs.bodies(QueueUrl, { VisibilityTimeout: 10 }), ["1"]);
  const waiting = other.bodies(QueueUrl, { WaitTimeSeconds: 20 });
  await sqs.sleep(1_000);
  await sqs.ok("DeleteQueue", { QueueUrl });
  assertEquals([await waiting, await sqs.ok("ListQueues", {}), await workers.ready()], [[], {}, 1]);
});
