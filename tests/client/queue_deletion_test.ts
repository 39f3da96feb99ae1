/** Deleting a queue or a subscription sends what its jobs owe, and has no effect if it is refused. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { deleteGroupAlone, deleteQueue } from "../../lib/client/queues/queue_deletion.ts";
import { changeJobsMethod, deleteTopicMethod, whoamiMethod } from "../../lib/protocol/mod.ts";
import { failure, scenario, smallScenario } from "../coordinator/jobs/results/scenario.ts";

/** Leaves `count` jobs waiting for a signal, each with a clean-up message for the topic `removals`. */
async function suspendJobs({ client, wait }, queue, add, count = 1) {
  await client.createTopic("removals");
  await queue.counts();
  for (let at = 0; at < count; at += 1) await add(`box-${at}`);
  const worker = queue.process(async (job) => {
    await job.step("plan", (step) => step.sendAtEnd("removals", job.data));
    await job.waitFor("never");
  });
  while ((await queue.counts()).suspended < count) await wait(100);
  await worker.stop();
}

const countIn = (client, topic: string) => client.offset(topic, 0, "latest");
const topicsOf = async (client) => (await client.listTopics()).map(({ name }) => name);

/** Calls `onCancel` for each request that cancels jobs. It may throw. */
function watchCancellations(client, onCancel: (count: number) => void): void {
  const send = client.partitionRequest.bind(client);
  client.partitionRequest = async (topic, partition, method, request, options) => {
    if (method === changeJobsMethod) {
      await onCancel(request.jobs.reduce((sum, { from, to }) => sum + to - from, 0));
    }
    return await send(topic, partition, method, request, options);
  };
}

for (const level of [9, 10]) {
  Deno.test(`clean-up messages and outcomes have been sent after a deletion at level ${level}`, () =>
    scenario(
      async (scene) => {
        const { client, printed } = scene;
        const boxes = client.queue("boxes", { outcomes: "ends", partitions: 3 });
        await suspendJobs(scene, boxes, (box) => boxes.add(box), 4);
        await boxes.add("ready");
        await boxes.add("later", { delayMs: 3_600_000 });
        assertEquals(await boxes.delete(), true);
        assertEquals([await countIn(client, "removals"), await countIn(client, "ends")], [4, 6]);
        assertEquals([await topicsOf(client), printed], [["ends", "removals"], []]);
        assertEquals(await boxes.delete(), false);
      },
      level,
      { managers: 1, brokers: 1 },
    ));
}

Deno.test("a subscription sends its clean-up messages too", () =>
  smallScenario(async (scene) => {
    const paid = scene.client.event("paid");
    const receipt = paid.subscription("receipt");
    await suspendJobs(scene, receipt, (box) => paid.publish(box));
    await receipt.delete();
    assertEquals(await countIn(scene.client, "removals"), 1);
  }));

Deno.test("a backlog that owes nothing is not cancelled", () =>
  smallScenario(async (scene) => {
    const boxes = scene.client.queue("boxes");
    await suspendJobs(scene, boxes, (box) => boxes.add(box));
    await boxes.addMany(Array.from({ length: 500 }, (_, data) => ({ data })));
    const cancelled = [];
    watchCancellations(scene.client, (count) => cancelled.push(count));
    await boxes.delete();
    assertEquals([cancelled, await countIn(scene.client, "removals")], [[1], 1]);
  }));

Deno.test("a queue whose jobs cannot be cancelled is deleted with a warning", async () => {
  for (const code of ["disk_full", "unavailable"] as const) {
    await smallScenario(async (scene) => {
      const { client, printed } = scene;
      const boxes = client.queue("boxes");
      await suspendJobs(scene, boxes, (box) => boxes.add(box));
      let attempts = 0;
      watchCancellations(client, () => {
        attempts += 1;
        throw new TrilogError(code, "Cannot cancel jobs: there is no room");
      });
      await boxes.delete();
      assertEquals([await topicsOf(client), attempts > 1], [["removals"], code === "unavailable"]);
      assertMatch(printed.join(), /deleted without being cancelled.*there is no room/);
    });
  }
});

Deno.test("a user who may not delete the topic cancels nothing", () =>
  smallScenario(async (scene) => {
    const { client } = scene;
    const boxes = client.queue("boxes");
    await suspendJobs(scene, boxes, (box) => boxes.add(box));
    const grants = [{ right: "consume", topics: "boxes" }, { right: "admin", topics: "other" }];
    const request = (method) =>
      method === whoamiMethod
        ? Promise.resolve({ kind: "user", grants })
        : Promise.reject(new TrilogError("not_authorized", "Cannot delete: it needs admin"));
    const restricted = Object.create(client, { managers: { value: { request } } });
    await failure(deleteQueue(restricted, "boxes", () => {}), "not_authorized");
    assertEquals((await boxes.counts()).suspended, 1);
  }));

Deno.test("a deletion that is refused after it has cancelled jobs has an unknown outcome", () =>
  smallScenario(async (scene) => {
    const { client } = scene;
    const boxes = client.queue("boxes");
    await suspendJobs(scene, boxes, (box) => boxes.add(box));
    const request = (method, ...rest) =>
      method === deleteTopicMethod
        ? Promise.reject(new TrilogError("not_authorized", "Cannot delete: it needs admin"))
        : client.managers.request(method, ...rest);
    const revoked = Object.create(client, { managers: { value: { request } } });
    await failure(deleteQueue(revoked, "boxes", () => {}), "outcome_unknown", "been cancelled");
    assertEquals((await boxes.counts()).cancelled, 1);
  }));

Deno.test("the group of a queue can be deleted only after its topic", () =>
  smallScenario(async ({ client }) => {
    await client.queue("mail").add(1);
    const deleteGroup = () => deleteGroupAlone(client, "mail", () => {});
    await failure(deleteGroup(), "invalid_argument", "`trilog job delete-queue mail`");
    await client.deleteTopic("mail", { acceptLoss: true });
    assert(await deleteGroup());
  }));

Deno.test("an event or a stream is not deleted as a queue, unlike a queue without a group", () =>
  smallScenario(async ({ client }) => {
    const byCommand = (name) => deleteQueue(client, name, () => {}, { isDeclared: false });
    await client.event("orders").subscription("mail").create();
    await client.createTopic("clicks");
    await client.createTopic("mail", { untilDone: true });
    await failure(byCommand("orders"), "invalid_argument", "it is an event");
    await failure(deleteQueue(client, "orders", () => {}), "invalid_argument", "it is an event");
    await failure(byCommand("clicks"), "invalid_argument", "`trilog topic delete clicks`");
    assertEquals([await byCommand("mail"), await byCommand("mail")], [true, false]);
    assert(await client.queue("clicks").delete());
  }));
