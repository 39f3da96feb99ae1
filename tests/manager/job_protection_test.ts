/** The managers refuse a deletion or new partitions that would harm jobs, unless the loss is accepted. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { inWordsOf } from "../../lib/client/application_wording.ts";
import { alterTopicMethod, deleteTopicMethod } from "../../lib/protocol/mod.ts";
import { failure, scenario, smallScenario } from "../coordinator/jobs/results/scenario.ts";
import { RestWorld, SEND, WORK } from "../gateways/http/rest_world.ts";

const ACCEPT = { acceptLoss: true };
const PLAIN = { partitions: 1, history: false };
const grow = (client, partitions = 2, options = {}) =>
  client.alterTopic("mail", { partitions, ...options });

Deno.test("a topic with unfinished jobs is deleted only if the loss is accepted", () =>
  smallScenario(async ({ client }) => {
    await client.queue("mail", PLAIN).add(1);
    const error = await failure(client.deleteTopic("mail"), "invalid_argument");
    assertEquals(
      inWordsOf({ isApplication: true }, error).message,
      "Cannot delete topic mail: that would destroy 1 unfinished job. To proceed anyway, pass " +
        "{ acceptLoss: true }",
    );
    await failure(client.deleteTopic("mail", { acceptLoss: "no" }), "invalid_argument", "option");
    assertEquals(await client.deleteTopic("mail", ACCEPT), true);
    assertEquals(await client.deleteTopic("mail"), false);
  }));

Deno.test("messages are jobs if a work group reads them, or if they wait for the first one", () =>
  smallScenario(async ({ client }) => {
    await client.createTopic("waiting", { untilDone: true });
    for (const topic of ["stream", "read"]) await client.createTopic(topic);
    for (const topic of ["waiting", "stream", "read"]) await client.enqueue(topic, "hello");
    await failure(client.deleteTopic("waiting"), "invalid_argument", "1 unfinished job");
    await client.jobs("readers").configure({ topics: ["read"] });
    await failure(client.deleteTopic("read"), "invalid_argument", "1 unfinished job");
    assert(await client.deleteTopic("stream"));
    await client.jobs("readers").cancel({ topic: "read" });
    assert(await client.deleteTopic("read"));
  }));

Deno.test("the failover of a coordinator does not let a deletion pass", () =>
  scenario(async ({ client, coordinatorOf }) => {
    await client.createTopic("mail");
    await client.enqueue("mail", "hello");
    await client.jobs("readers").configure({ topics: ["mail"] });
    coordinatorOf("readers").stop("kill");
    await failure(client.deleteTopic("mail"), "invalid_argument", "1 unfinished job");
  }));

Deno.test("a queue is deleted with its jobs, and Kafka's and SQS's requests are not refused", () =>
  smallScenario(async ({ client }) => {
    const send = (method, fields) =>
      client.managers.request(method, { requestId: client.newRequestId(), ...fields }, 10_000);
    const queue = client.queue("jobs", PLAIN);
    await queue.add(1);
    await client.jobs("second").configure({ topics: ["jobs"], from: "earliest" });
    assert(await queue.delete());
    await client.createTopic("mail", { untilDone: true });
    await client.enqueue("mail", "hello", { id: "a" });
    const growth = { partitions: 2, retentionBytes: null, retentionMs: null };
    await send(alterTopicMethod, { name: "mail", ...growth });
    await send(deleteTopicMethod, { name: "mail" });
    assertEquals(await client.listTopics(), []);
  }));

Deno.test("a queue on a full disk is deleted if the loss is accepted", () =>
  smallScenario(async ({ client, world, wait }) => {
    await client.queue("mail", PLAIN).add(1);
    await client.createTopic("stream");
    world.cluster.deployment.brokers[0].disk.fill(0);
    await wait(10_000);
    assert(await client.deleteTopic("stream"));
    assert(await client.deleteTopic("mail", ACCEPT));
  }));

Deno.test("a compacted topic gets partitions only if the loss is accepted", () =>
  smallScenario(async ({ client }) => {
    await client.createTopic("mail", { compact: true });
    await failure(grow(client), "invalid_argument", "it is compacted");
    await grow(client, 1, { retentionMs: 1_000 });
    assertEquals((await grow(client, 2, ACCEPT)).partitions, 2);
  }));

Deno.test("a topic gets no partitions until its job ids have expired", () =>
  smallScenario(async ({ client, wait }) => {
    await client.createTopic("mail");
    await grow(client);
    await client.enqueue("mail", "hello", { id: "a", uniqueForMs: 1_000 });
    await failure(grow(client, 3), "invalid_argument", "it remembers job ids");
    await wait(90_000);
    await grow(client, 3);
  }));

Deno.test("a topic gets no partitions until the jobs of its ordered group have finished", () =>
  smallScenario(async ({ client }) => {
    await client.createTopic("mail");
    await client.enqueue("mail", "hello", { key: "ada" });
    await client.jobs("plain").configure({ topics: ["mail"] });
    await grow(client);
    await client.jobs("plain").delete();
    await client.jobs("sorted").configure({ topics: ["mail"], ordered: true });
    await failure(grow(client, 3), "invalid_argument", "overtake 1 unfinished job");
    await client.jobs("sorted").cancel({ topic: "mail" });
    await grow(client, 3);
  }));

Deno.test("a check that fails refuses the partitions", () =>
  smallScenario(async ({ client, world }) => {
    await client.createTopic("mail");
    world.cluster.deployment.brokers[0].stop("kill");
    await failure(grow(client), "unavailable", "could not be checked");
  }));

Deno.test("a queue gets partitions in one change, during which it keeps holding ids", () =>
  smallScenario(async ({ client }) => {
    const queue = client.queue("mail", PLAIN);
    const job = await queue.add(1);
    await failure(grow(client), "invalid_argument", "holds the ids of 1 unfinished job");
    const request = client.managers.request.bind(client.managers);
    const changes = [];
    client.managers.request = (method, ...rest) => {
      if (method.name.endsWith("_topic")) changes.push(method.name);
      return request(method, ...rest);
    };
    const { partitions, holdIds } = await grow(client, 2, ACCEPT);
    assertEquals([partitions, holdIds, changes], [2, true, ["manager.alter_topic"]]);
    const worker = queue.process(() => {});
    await job.result();
    await worker.stop();
    assertEquals((await grow(client, 3)).partitions, 3);
  }));

Deno.test("the HTTP API needs accept_loss, except from Python's deletion of a queue", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    const addJob = async () => {
      await world.ok(SEND, { text: "a", id: "a" });
      await world.ok(`POST ${WORK}/take`, { wait_seconds: 3 });
    };
    await addJob();
    const calls = [["PATCH /topics/mail", { number_of_partitions: 2 }], ["DELETE /topics", {
      name: "mail",
    }]];
    for (const [line, body] of calls) {
      const { http, message } = await world.ask(line, body);
      assertEquals(http, 400);
      assertMatch(message, /To proceed anyway, set accept_loss to true$/);
      await world.ok(line, { ...body, accept_loss: true });
    }
    await world.ok("POST /topics", { name: "mail", until_done: true });
    await world.ok(SEND, { text: "a" });
    const python = { headers: { "user-agent": "trilog-python" } };
    assertEquals((await world.ask("DELETE /topics", { name: "mail" }, python)).http, 200);
  }));

Deno.test("managers of level 9 serve the HTTP API without the protection", () =>
  RestWorld.run({ brokers: 1, level: 9 }, async (world) => {
    await world.ok("PATCH /topics/mail", { number_of_partitions: 2 });
    await world.ok("DELETE /topics", { name: "mail" });
  }));
