/** These tests check that no message is lost on its way to or from a dead-letter queue. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { arnOf, type Endpoint, redriveTo, sqsTest } from "./sqs_world.ts";

sqsTest("a message returns to its queue if its dead-letter queue is gone", async (sqs, other) => {
  const dead = await sqs.create("dead.fifo");
  const QueueUrl = await sqs.create("mail.fifo", redriveTo("dead.fifo"));
  const ids = { MessageGroupId: "a", MessageDeduplicationId: "1" };
  await sqs.ok("SendMessage", { QueueUrl, MessageBody: "m", ...ids });
  assertEquals(await sqs.bodies(QueueUrl, { VisibilityTimeout: 0 }), ["m"]);
  const directories = sqs.cluster.deployment.brokers.map(({ broker }) => broker.topics);
  for (const topics of directories) {
    const { current } = topics;
    Object.defineProperty(topics, "current", { get: () => current, set() {} });
  }
  await other.ok("DeleteQueue", { QueueUrl: dead });
  // The coordinator has not learned of the deletion yet, so the receive gives up on the message.
  assertEquals(await sqs.bodies(QueueUrl), []);
  for (const topics of directories) {
    Object.defineProperty(topics, "current", { value: null, writable: true });
    await topics.latest();
  }
  assertEquals((await sqs.attributes(QueueUrl)).ApproximateNumberOfMessages, "1");
  assertEquals(await sqs.bodies(QueueUrl), ["m"]);
});

sqsTest("a dead letter that is sent back with its attributes is no duplicate", async (sqs) => {
  const dead = await sqs.create("dead.fifo");
  const QueueUrl = await sqs.create("mail.fifo", redriveTo("dead.fifo"));
  const message = { QueueUrl, MessageBody: "m", MessageGroupId: "a" };
  const { MessageId } = await sqs.ok("SendMessage", { ...message, MessageDeduplicationId: "1" });
  assertEquals(await sqs.bodies(QueueUrl, { VisibilityTimeout: 0 }), ["m"]);
  assertEquals(await sqs.bodies(QueueUrl, { WaitTimeSeconds: 0 }), []);
  const [{ Attributes }] = await sqs.receive(dead);
  assertEquals(Attributes!.MessageDeduplicationId, MessageId);
  await sqs.ok("SendMessage", { ...message, MessageDeduplicationId: MessageId });
  assertEquals(await sqs.bodies(QueueUrl), ["m"]);
});

sqsTest("the dead letters of a message group keep their order if one fails", async (sqs) => {
  let isAvailable = false;
  sqs.cluster.deployment.observeMessages = (source) => {
    const send = source.sendDeadLetter.bind(source);
    source.sendDeadLetter = (...given) =>
      isAvailable ? send(...given) : Promise.reject(new TrilogError("unavailable", "no leader"));
  };
  const dead = await sqs.create("dead.fifo");
  const QueueUrl = await sqs.create("mail.fifo", redriveTo("dead.fifo"));
  const bodies = ["a1", "a2", "a3", "a4", "a5"];
  for (const MessageBody of bodies) {
    const ids = { MessageGroupId: "a", MessageDeduplicationId: MessageBody };
    await sqs.ok("SendMessage", { QueueUrl, MessageBody, ...ids });
  }
  assertEquals(await sqs.bodies(QueueUrl, { VisibilityTimeout: 0 }), bodies);
  assertEquals(await sqs.bodies(QueueUrl), []);
  isAvailable = true;
  await sqs.sleep(10_000);
  assertEquals(await sqs.bodies(dead), bodies);
});

sqsTest("a message group that dies while another letter is slow keeps its order", async (sqs) => {
  // The client retries for five seconds, so a failover delays a letter without an error.
  const outage = Promise.withResolvers<void>();
  sqs.cluster.deployment.observeMessages = (source) => {
    const send = source.sendDeadLetter.bind(source);
    source.sendDeadLetter = (...given) => outage.promise.then(() => send(...given));
  };
  const dead = await sqs.create("dead.fifo");
  const QueueUrl = await sqs.create("mail.fifo", redriveTo("dead.fifo"));
  for (const MessageBody of ["a1", "b1", "a2"]) {
    const ids = { MessageGroupId: MessageBody[0], MessageDeduplicationId: MessageBody };
    await sqs.ok("SendMessage", { QueueUrl, MessageBody, ...ids });
  }
  const received = await sqs.receive(QueueUrl);
  assertEquals(received.length, 3);
  for (const group of ["b", "a"]) {
    for (const { ReceiptHandle } of received.filter(({ Body }) => Body.startsWith(group))) {
      await sqs.ok("ChangeMessageVisibility", { QueueUrl, ReceiptHandle, VisibilityTimeout: 0 });
    }
    assertEquals(await sqs.bodies(QueueUrl), []);
  }
  outage.resolve();
  await sqs.sleep(2_000);
  assertEquals((await sqs.bodies(dead)).filter((body) => body.startsWith("a")), ["a1", "a2"]);
});

const SENT = 100;

async function total(sqs: Endpoint, url: string): Promise<number> {
  return Object.entries(await sqs.attributes(url))
    .reduce((sum, [name, value]) => sum + (name.startsWith("ApproximateNumber") ? +value : 0), 0);
}

/** Returns two queues, while most messages of the first are on their way to the second. */
async function withLettersInTransit(sqs: Endpoint) {
  const dead = await sqs.create("dead");
  const QueueUrl = await sqs.create("mail", redriveTo("dead"));
  const Entries = Array.from({ length: 10 }, (_, at) => ({ Id: `m${at}`, MessageBody: "m" }));
  for (let sent = 0; sent < SENT; sent += 10) {
    await sqs.ok("SendMessageBatch", { QueueUrl, Entries });
  }
  for (let seen = 0; seen < SENT;) {
    seen += (await sqs.receive(QueueUrl, { VisibilityTimeout: 5 })).length;
  }
  await sqs.sleep(6_000);
  // This receive gives up on all messages, and returns only when they have been copied.
  void sqs.outcome("ReceiveMessage", { QueueUrl, WaitTimeSeconds: 0 });
  while (await total(sqs, dead) === 0);
  assert(await total(sqs, dead) < SENT / 2);
  return { QueueUrl, dead };
}

sqsTest("a dead letter in transit is counted in at least one queue", async (sqs) => {
  const { QueueUrl, dead } = await withLettersInTransit(sqs);
  for (let left = SENT; left > 0;) {
    left = await total(sqs, QueueUrl);
    assert(left + await total(sqs, dead) >= SENT);
  }
});

for (const action of ["DeleteQueue", "PurgeQueue"] as const) {
  sqsTest(`${action} spares the dead letters in transit`, async (sqs) => {
    const { QueueUrl, dead } = await withLettersInTransit(sqs);
    await sqs.ok(action, { QueueUrl });
    assertEquals(await total(sqs, dead), SENT);
  });
}

sqsTest(
  "a purge spares dead letters that cannot be written yet, and a deletion fails",
  async (sqs) => {
    const { QueueUrl, dead } = await withLettersInTransit(sqs);
    const replicas = sqs.cluster.deployment.brokers.map(({ broker }) =>
      broker!.servedReplica("dead", 0)
    );
    for (const replica of replicas) replica.isRestoring = () => true;
    await sqs.ok("SendMessage", { QueueUrl, MessageBody: "purged" });
    await sqs.ok("PurgeQueue", { QueueUrl });
    assertEquals(await sqs.outcome("DeleteQueue", { QueueUrl }), "503 ServiceUnavailable");
    for (const replica of replicas) replica.isRestoring = () => false;
    while (await total(sqs, QueueUrl) > 0) await sqs.sleep(500);
    assertEquals(await total(sqs, dead), SENT);
  },
);

sqsTest("removing the redrive policy neither loses nor repeats a dead letter", async (sqs) => {
  const { QueueUrl, dead } = await withLettersInTransit(sqs);
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: { RedrivePolicy: "" } });
  await sqs.sleep(6_000);
  assertEquals(await total(sqs, QueueUrl) + await total(sqs, dead), SENT);
});

sqsTest("purged messages do not return when the dead-letter queue is gone", async (sqs, other) => {
  const { QueueUrl, dead } = await withLettersInTransit(sqs);
  await other.ok("DeleteQueue", { QueueUrl: dead });
  await sqs.ok("PurgeQueue", { QueueUrl });
  await sqs.sleep(6_000);
  assertEquals(await total(sqs, QueueUrl), 0);
});

/** Runs a move task to its end, and returns its status and the number of moved messages. */
async function moveAll(sqs: Endpoint, queue: string, destination?: string) {
  const SourceArn = arnOf(queue);
  const DestinationArn = destination && arnOf(destination);
  await sqs.ok("StartMessageMoveTask", { SourceArn, DestinationArn });
  for (;; await sqs.sleep(200)) {
    const [task] = (await sqs.ok("ListMessageMoveTasks", { SourceArn })).Results!;
    if (task.Status !== "RUNNING") return [task.Status, task.ApproximateNumberOfMessagesMoved];
  }
}

sqsTest("a move task includes the dead letters in transit", async (sqs) => {
  const { QueueUrl, dead } = await withLettersInTransit(sqs);
  assertEquals(await moveAll(sqs, "dead"), ["COMPLETED", SENT]);
  assertEquals([await total(sqs, QueueUrl), await total(sqs, dead)], [SENT, 0]);
});

sqsTest(
  "a move task is refused while the dead letters in transit cannot be written",
  async (sqs) => {
    await withLettersInTransit(sqs);
    for (const { broker } of sqs.cluster.deployment.brokers) {
      broker!.servedReplica("dead", 0).isRestoring = () => true;
    }
    await sqs.sleep(10_000);
    const start = () => sqs.ok("StartMessageMoveTask", { SourceArn: arnOf("dead") });
    await assertRejects(start, Error, "messages cannot be written to that queue at the moment");
  },
);

sqsTest("a move task ignores the redrive policy of its source", async (sqs) => {
  const parked = await sqs.create("parked");
  const retry = await sqs.create("retry", redriveTo("parked"));
  const QueueUrl = await sqs.create("mail", redriveTo("retry"));
  await sqs.ok("SendMessage", { QueueUrl, MessageBody: "m" });
  assertEquals(await sqs.bodies(QueueUrl, { VisibilityTimeout: 0 }), ["m"]);
  assertEquals(await sqs.bodies(QueueUrl), []);
  assertEquals(await sqs.bodies(retry, { VisibilityTimeout: 0 }), ["m"]);
  assertEquals(await moveAll(sqs, "retry"), ["COMPLETED", 1]);
  assertEquals([await sqs.bodies(QueueUrl), await total(sqs, parked)], [["m"], 0]);
});

for (const suffix of ["", ".fifo"]) {
  sqsTest(`a move task waits for the messages that are hidden in dead${suffix}`, async (sqs) => {
    const dead = await sqs.create(`dead${suffix}`);
    const QueueUrl = await sqs.create(`mail${suffix}`, redriveTo(`dead${suffix}`));
    const fifo = suffix && { MessageGroupId: "g", MessageDeduplicationId: "a" };
    await sqs.ok("SendMessage", { QueueUrl, MessageBody: "m", ...fifo });
    assertEquals(await sqs.bodies(QueueUrl, { VisibilityTimeout: 0 }), ["m"]);
    assertEquals(await sqs.bodies(QueueUrl), []);
    // An operator looks at the message, which hides it for the default of 30 seconds.
    assertEquals(await sqs.bodies(dead), ["m"]);
    assertEquals(await moveAll(sqs, `dead${suffix}`), ["COMPLETED", 1]);
    assertEquals(await sqs.bodies(QueueUrl), ["m"]);
  });
}

sqsTest(
  "a move task starts during a long backlog of letters, and moves all of them",
  async (sqs) => {
    const { QueueUrl, dead } = await withLettersInTransit(sqs);
    const { deployment } = sqs.cluster;
    for (const { broker } of deployment.brokers) {
      const { firstBatches } = broker.servedReplica("dead", 0);
      const admit = firstBatches.admit.bind(firstBatches);
      firstBatches.admit = (...batch) => sqs.sleep(200).then(() => admit(...batch));
    }
    const SourceArn = arnOf("dead");
    await sqs.ok("StartMessageMoveTask", { SourceArn });
    const status = async () =>
      (await sqs.ok("ListMessageMoveTasks", { SourceArn })).Results[0].Status;
    while (await status() === "RUNNING") await sqs.sleep(1_000);
    assertEquals([await total(sqs, QueueUrl), await total(sqs, dead)], [SENT, 0]);
  },
);

for (const suffix of ["", ".fifo"]) {
  sqsTest(`later arrivals in dead${suffix} do not end a move task early`, async (sqs) => {
    const dead = await sqs.create(`dead${suffix}`);
    await sqs.create(`mail${suffix}`, redriveTo(`dead${suffix}`));
    const target = await sqs.create(`target${suffix}`);
    const send = (body: string) => {
      const fifo = suffix && { MessageGroupId: body, MessageDeduplicationId: body };
      return sqs.ok("SendMessage", { QueueUrl: dead, MessageBody: body, ...fifo });
    };
    await send("old");
    assertEquals(await sqs.bodies(dead), ["old"]);
    const SourceArn = arnOf(`dead${suffix}`);
    await sqs.ok("StartMessageMoveTask", { SourceArn, DestinationArn: arnOf(`target${suffix}`) });
    await sqs.sleep(1_000);
    await send("new");
    await sqs.sleep(5_000);
    await send("newer");
    const status = async () =>
      (await sqs.ok("ListMessageMoveTasks", { SourceArn })).Results[0].Status;
    while (await status() === "RUNNING") await sqs.sleep(1_000);
    assertEquals(await status(), "COMPLETED");
    assert((await sqs.bodies(target)).includes("old"));
  });
}

sqsTest("a FIFO dead-letter queue with several partitions keeps a group's order", async (sqs) => {
  await sqs.cluster.program.client.createTopic("dead.fifo", { partitions: 3 });
  const dead = await sqs.create("dead.fifo");
  const QueueUrl = await sqs.create("mail.fifo", redriveTo("dead.fifo"));
  const sent = ["1", "2", "3", "4", "5", "6"];
  for (const MessageBody of sent) {
    const ids = { MessageGroupId: "g", MessageDeduplicationId: MessageBody };
    await sqs.ok("SendMessage", { QueueUrl, MessageBody, ...ids });
  }
  assertEquals(await sqs.bodies(QueueUrl, { VisibilityTimeout: 0 }), sent);
  while (await total(sqs, QueueUrl) > 0) await sqs.bodies(QueueUrl);
  assertEquals(await sqs.bodies(dead, { MaxNumberOfMessages: 1 }), ["1"]);
  assertEquals(await sqs.bodies(dead), []);
});

sqsTest("a move task empties a FIFO queue although its destination is slow", async (sqs) => {
  const dead = await sqs.create("dead.fifo");
  const QueueUrl = await sqs.create("mail.fifo", redriveTo("dead.fifo"));
  for (let sent = 0; sent < 12; sent += 1) {
    const ids = { MessageGroupId: "g", MessageDeduplicationId: String(sent) };
    await sqs.ok("SendMessage", { QueueUrl: dead, MessageBody: "m", ...ids });
  }
  for (const { broker } of sqs.cluster.deployment.brokers) {
    const { firstBatches } = broker.servedReplica("mail.fifo", 0);
    const admit = firstBatches.admit.bind(firstBatches);
    firstBatches.admit = (...batch) => sqs.sleep(2_200).then(() => admit(...batch));
  }
  assertEquals(await moveAll(sqs, "dead.fifo", "mail.fifo"), ["COMPLETED", 12]);
  assertEquals([await total(sqs, QueueUrl), await total(sqs, dead)], [12, 0]);
});
