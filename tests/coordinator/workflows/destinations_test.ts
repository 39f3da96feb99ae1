/** These tests send the messages of jobs to queue objects and event objects. */

import { assertEquals, assertMatch } from "@std/assert";
import { Client } from "../../../lib/client/mod.ts";
import { runJob } from "../../../lib/client/testing/mod.ts";
import { failure, schema, smallScenario } from "../jobs/results/scenario.ts";

const WAYS = [
  (job, topic, value) => job.send(topic, value),
  (job, topic, value) => job.step("send", ({ send }) => send(topic, value)),
  (job, topic, value) =>
    job.step("save", () => job.save("page", 1, { messages: [{ topic, value }] })),
];

Deno.test("a job creates its queues and events, also after a deletion, and they get its values", () =>
  smallScenario(async ({ client, wait }) => {
    const [mail, paid] = [client.queue("mail"), client.event("paid")];
    const receipt = paid.subscription("receipt");
    await mail.counts();
    await client.queue("mail").delete();
    const orders = client.queue("orders", { steps: true, backoffMs: 100 });
    const values = ["ann@example.com", "42", "", null, undefined];
    const sender = orders.process((job) => {
      const changed = { n: 1 };
      for (const to of [mail, paid]) for (const value of [...values, changed]) job.send(to, value);
      changed.n = 2;
    }, { onError() {} });
    await (await orders.add(1)).result();
    for (const queue of [mail, receipt]) {
      const received = [];
      const worker = queue.process((job) => void received.push(job.data));
      while (received.length <= values.length) await wait(100);
      assertEquals(received, [...values, { n: 1 }]);
      await worker.stop();
    }
    await sender.stop();
  }));

Deno.test("nothing is stored with an invalid input or destination", async () => {
  const client = Client.unconnected({ bootstrap: ["127.0.0.1:1"] });
  const orders = client.queue("orders", { steps: true, retries: 0 });
  const input = schema((value) => typeof value === "string" ? value : undefined);
  const [mail, paid] = [client.queue("mail", { input }), client.event("paid", { input })];
  for (const send of WAYS) {
    const run = (topic, value) => runJob(orders, (job) => send(job, topic, value), 1);
    const sent = { topic: "mail", key: null, value: "42", headers: {} };
    assertEquals((await run(mail, "42")).messages, [sent]);
    for (const topic of [mail, paid, paid.subscription("receipt"), null]) {
      const { state, steps, messages, errors: [error] } = await run(topic, 42);
      assertEquals([state, steps, messages, error.code ?? error.cause.code], [
        "dead",
        {},
        [],
        "invalid_argument",
      ]);
    }
  }
});

Deno.test("text that a declared queue cannot read is refused, and other topics take it", () =>
  smallScenario(async ({ client }) => {
    await client.createTopic("stream");
    for (const name of ["mail", "bills"]) await client.queue(name).counts();
    const orders = client.queue("orders", { retries: 0 });
    const worker = orders.process((job) => {
      job.send(job.data, "ann");
      job.send("bills", JSON.stringify("ann"));
    }, { onError() {} });
    await (await orders.add("stream")).result();
    const refused = (await orders.add("mail")).result();
    await failure(refused, "job_failed", "queue mail: its value is not JSON");
    await worker.stop();
  }));

Deno.test("runJob refuses the same text", async () => {
  const mail = Client.unconnected({ bootstrap: ["127.0.0.1:1"] }).queue("mail", { retries: 0 });
  const { errors } = await runJob(mail, (job) => job.send("mail", "ann"), 1);
  assertMatch(errors.join(), /queue mail: its value is not JSON/);
});
