/** The id of a job that another job sends prevents duplicates, as in `add`. */

import { assertEquals } from "@std/assert";
import { QUIET, releaseScenario } from "./releases.ts";

/** Runs the jobs of a queue with three partitions, and returns their inputs in `ran`. */
function mailOf(client) {
  const queue = client.queue("mail", { partitions: 3 });
  const ran = [];
  const worker = queue.process(({ data }) => (ran.push(data), data), QUIET);
  return { queue, ran, [Symbol.asyncDispose]: () => worker.stop() };
}

const SENDERS = {
  "a step": (job, send) => job.step("send", () => send(job)),
  "an attempt": (job, send) => send(job),
  "the end of a job": (job, send) =>
    job.step("send", (step) => send({ send: (...given) => step.sendAtEnd(...given) })),
};

for (const [name, sendFrom] of Object.entries(SENDERS)) {
  Deno.test(`the messages of ${name} share their ids with add, and with each other`, () =>
    releaseScenario(async ({ client, orders, deploy, wait }) => {
      await using mail = mailOf(client);
      const ids = ["a", "b", "c", "d", "e", "f"];
      for (const id of ids.slice(0, 3)) await mail.queue.add(`added ${id}`, { id });
      await deploy(1, (job) =>
        sendFrom(job, (sender) => {
          for (const id of [...ids, ...ids]) sender.send(mail.queue, `sent ${id}`, { id });
          sender.send(mail.queue, "plain");
        }));
      await Promise.all([1, 2].map(async (input) => (await orders.add(input)).result()));
      await wait(3_000);
      for (const id of ids) assertEquals((await mail.queue.add("late", { id })).duplicate, true);
      const expected = ["added a", "added b", "added c", "plain", "plain"];
      assertEquals(mail.ran.toSorted(), [...expected, "sent d", "sent e", "sent f"]);
    }));
}

Deno.test("a job's own id, and one in the headers that it passes on, are only labels", () =>
  releaseScenario(async ({ client, orders, deploy, wait }) => {
    await using mail = mailOf(client);
    await deploy(1, (job) => {
      job.send(mail.queue, job.data, { id: job.id });
      job.send(mail.queue, job.data, { headers: { "trilog-id": "other" } });
      if (job.data < 2) job.send(orders, job.data + 1, { id: job.id });
    });
    await orders.add(0, { id: "chain" });
    await wait(5_000);
    assertEquals(mail.ran.toSorted(), [0, 0, 1, 1, 2, 2]);
  }));

Deno.test("children keep their addresses beside dropped messages, and are never dropped", () =>
  releaseScenario(async ({ client, orders, deploy }) => {
    await using mail = mailOf(client);
    await mail.queue.add("first", { id: "taken", key: "k" });
    const options = { id: "taken", key: "k" };
    await deploy(1, async (job) => {
      await job.step("send", () => job.send(mail.queue, "dropped", options));
      const children = [1, 2].map((n) => mail.queue.child(`${job.data}/${n}`, options));
      return (await job.children("mail", children)).map(({ result }) => result);
    }, { concurrency: 20 });
    const jobs = await Promise.all(Array.from({ length: 20 }, (_, at) => orders.add(at)));
    for (const [at, job] of jobs.entries()) {
      assertEquals(await job.result(), [`${at}/1`, `${at}/2`]);
    }
    assertEquals([mail.ran.length, mail.ran.includes("dropped")], [41, false]);
  }));

Deno.test("a full table of ids holds up no message", () =>
  releaseScenario(async ({ world, client, orders, deploy, wait }) => {
    await using mail = mailOf(client);
    await mail.queue.add("first", { id: "first", key: "k" });
    const [{ broker }] = world.cluster.deployment.brokers;
    for (const partition of [0, 1, 2]) {
      broker.servedReplica("mail", partition).machine.ids.limits = { jobIds: 2, tickHistories: 1 };
    }
    await deploy(1, (job) => {
      for (const id of ["first", "a", "b", "c"]) job.send(mail.queue, id, { id, key: "k" });
    });
    await orders.add(1);
    await wait(3_000);
    assertEquals(mail.ran.toSorted(), ["a", "b", "c", "first"]);
  }));
