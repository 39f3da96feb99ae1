/** These tests check events and their subscriptions. The workload `events` of the mix adds faults. */

import { assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import { Client } from "../../../../lib/client/mod.ts";
import { workMethod } from "../../../../lib/protocol/mod.ts";
import { runJob } from "../../../../lib/client/testing/mod.ts";
import { SecuredCluster } from "../../../protocol/access/secured_cluster.ts";
import { failure, scenario, schema, smallScenario } from "./scenario.ts";

const idsOf = async (subscription) => (await subscription.list()).jobs.map(({ id }) => id).sort();

Deno.test("each subscription gets the events since its creation, with its own steps and retries", () =>
  scenario(async ({ client }) => {
    const input = schema((value) => typeof value?.n === "number" ? value.n : undefined);
    const paid = client.event("paid", { input });
    await paid.publish({ n: 1 }, { id: "1" });
    await failure(paid.publish({ n: "two" }), "invalid_argument", "publish an event");
    const receipt = paid.subscription("receipt", { steps: true, backoffMs: 10 });
    const audit = paid.subscription("audit", { from: "earliest", retries: 0 });
    // Another module's object for the event creates the subscriptions too.
    const published = await client.event("paid").publish({ n: 2 }, { id: "2" });
    assertEquals(published, { address: "paid/0/1", duplicate: false });
    const [mailed, keys] = [[], new Map()];
    const options = { onError() {} };
    const workers = [
      receipt.process(async (job) => {
        keys.set("receipt", job.idempotencyKey);
        await job.step("mail", () => mailed.push(job.data));
        if (job.attempt === 1) throw new Error("busy");
        return await job.waitFor("opened").then(({ value }) => value);
      }, options),
      audit.process((job) => {
        keys.set("audit", job.idempotencyKey);
        return job.data === 1 ? "audited" : Promise.reject(new Error("no ledger"));
      }, options),
    ];
    assertEquals(await audit.job({ id: "1" }).result(), "audited");
    await failure(receipt.job({ id: "1" }).result(), "forgotten", "older than paid.receipt");
    await failure(audit.job({ id: "2" }).result(), "job_failed", "no ledger");
    await receipt.job({ id: "2" }).signal("opened", "yes");
    assertEquals(await receipt.job({ id: "2" }).result(), "yes");
    assertNotEquals(keys.get("receipt"), keys.get("audit"));
    assertEquals(await audit.retry({ state: "dead" }), 1);
    await failure(audit.job({ id: "2" }).result(), "job_failed");
    assertEquals([mailed, (await receipt.counts()).completed], [[2], 1]);
    await Promise.all(workers.map((worker) => worker.stop()));
  }));

Deno.test("no cancellation in a subscription frees an id, but that of a similar group does", () =>
  scenario(async ({ client, wait }) => {
    const paid = client.event("paid");
    const [receipt, stock] = ["receipt", "stock"].map((name) => paid.subscription(name));
    for (const id of "123") await paid.publish(id, { id });
    await wait(2_000);
    assertEquals(await receipt.cancel({ id: "1" }), 1);
    assertEquals(await client.jobs("paid.receipt").cancel({ id: "2" }), 1);
    await failure(receipt.cancel({ id: "3" }, { freeId: true }), "invalid_argument", "twice");
    assertEquals(await receipt.cancel({ state: "ready" }), 1);
    for (const id of "123") assertEquals((await paid.publish(id, { id })).duplicate, true);
    assertEquals([await idsOf(receipt), await idsOf(stock)], [[], ["1", "2", "3"]]);
    await client.jobs("paid.plain").configure({ topics: ["paid"] });
    await wait(2_000);
    assertEquals(await client.jobs("paid.plain").cancel({ id: "1" }), 1);
    assertEquals((await paid.publish("1", { id: "1" })).duplicate, false);
  }));

Deno.test("a deletion spares the others, and a worker that returns starts from now", () =>
  scenario(async ({ client, wait }) => {
    const paid = client.event("paid");
    const receipt = paid.subscription("receipt", { leaseMs: 1_000 });
    const stock = paid.subscription("stock");
    const seen = [];
    const worker = receipt.process(({ data }) => void seen.push(data));
    await paid.publish(1, { id: "1" });
    await receipt.job({ id: "1" }).result();
    await failure(receipt.delete(), "group_not_empty");

    const [outage, partitionRequest] = [Promise.withResolvers(), client.partitionRequest];
    client.partitionRequest = async (topic, partition, method, ...rest) => {
      if (method.name === workMethod.name) await outage.promise;
      return await partitionRequest.call(client, topic, partition, method, ...rest);
    };
    while ((await receipt.describe()).workers.length > 0) await wait(1_000);
    assertEquals([await receipt.delete(), await receipt.delete()], [true, false]);
    await paid.publish(2, { id: "2" });
    await failure(receipt.job({ id: "2" }).status(), "no_such_job");
    await failure(client.jobs("paid.receipt").counts(), "no_such_group");
    outage.resolve();
    await wait(5_000);
    await paid.publish(3, { id: "3" });
    await wait(2_000);
    assertEquals([seen, await idsOf(stock)], [[1, 3], ["1", "2", "3"]]);
    await worker.stop();
  }));

Deno.test("an added partition is read by earlier subscriptions from its start, and by later ones from now", () =>
  scenario(async ({ client, wait }) => {
    const paid = client.event("paid");
    const early = paid.subscription("early");
    await paid.create();
    await client.alterTopic("paid", { holdIds: false });
    await client.alterTopic("paid", { partitions: 4, acceptLoss: true });
    await client.latestMetadata();
    for (const id of "123456") await paid.publish(id, { id });
    const late = paid.subscription("late");
    await paid.publish("7", { id: "7" });
    while ((await idsOf(early)).length < 7 || (await idsOf(late)).length < 1) await wait(500);
    assertEquals([await idsOf(early), await idsOf(late)], [[..."1234567"], ["7"]]);
    await client.deleteTopic("paid", { acceptLoss: true });
    await wait(6_000);
    await paid.publish("8", { id: "8" });
    await wait(2_000);
    assertEquals([await idsOf(early), await idsOf(late)], [["8"], ["8"]]);
  }));

Deno.test("a subscription has a history of its own, which is deleted with it", () =>
  scenario(async ({ client, wait }) => {
    const paid = client.event("paid");
    const both = ["receipt", "stock"].map((name) => paid.subscription(name, { history: true }));
    const workers = both.map((one) => one.process(() => one.name));
    await paid.publish(42, { id: "order-42" });
    for (const one of both) await one.job({ id: "order-42" }).result();
    await wait(2_000);
    for (const one of both) {
      const { jobs } = await one.search({ idPrefix: "order-" });
      assertEquals(jobs.map(({ data, result }) => [data, result]), [[42, one.name]]);
    }
    await Promise.all(workers.map((worker) => worker.stop()));
    await both[0].delete();
    const topics = (await client.listTopics()).map(({ name }) => name);
    assertEquals(topics, ["paid", "paid.stock.history", "paid.stock.history.logs"]);
  }));

Deno.test("names that would collide with queues are refused", () =>
  scenario(async ({ client }) => {
    const paid = client.event("paid");
    assertThrows(() => client.event("sqs"), Error, "SQS");
    assertThrows(() => client.event("sqs.mail"), Error, "SQS");
    assertThrows(() => client.queue("paid"), Error, "an event has this name");
    assertThrows(() => paid.subscription("a.b"), Error, "contains a dot");
    assertThrows(() => paid.subscription("a", { from: "now" }), Error, "earliest, latest");
    assertThrows(() => client.event("sent", { retries: 1 }), Error, "belong to each subscription");
    await paid.subscription("receipt").create();
    await failure(client.queue("paid.receipt").add(1), "invalid_argument", "reads topic paid");
    await client.queue("paid.mail").add(1);
    assertThrows(() => client.event("paid.mail"), Error, "a queue has this name");
    const mail = paid.subscription("mail");
    await failure(paid.publish(1), "invalid_argument", "not part of the event");
    await failure(mail.delete(), "invalid_argument", "not part of the event");

    await client.createTopic("resize");
    await client.jobs("resize").configure({ topics: ["resize"] });
    const resize = client.event("resize");
    await failure(resize.create(), "invalid_argument", "a queue has this name");
    await failure(resize.subscription("a").create(), "invalid_argument", "a queue has this name");
  }));

Deno.test("create and publish report a missing permission for a subscription", () =>
  SecuredCluster.run(async (cluster) => {
    const web = (await cluster.addUser("web", "produce paid")).client.event("paid");
    web.subscription("receipt");
    await failure(web.publish(1), "no_such_topic", "Run trilog topic create paid --until-done");
    await cluster.root.client.event("paid").create();
    await failure(web.create(), "not_authorized");
    await failure(web.publish(1), "not_authorized", "so it would miss events");
    const { client } = await cluster.addUser("mailer", "consume paid");
    await client.event("paid").subscription("receipt", { history: false }).create();
    assertEquals((await web.publish(1)).address, "paid/0/0");
    assertEquals((await client.jobs("paid.receipt").describe()).topics, ["paid"]);
    await cluster.root.client.event("paid").subscription("stock", { history: true }).create();
    const stock = (await cluster.addUser("owner", "admin paid")).client.event("paid")
      .subscription("stock");
    const advice = "Delete paid.stock.history and paid.stock.history.logs with";
    await failure(stock.delete(), "outcome_unknown", advice);
  }));

Deno.test("publish fails only for a missing subscription that would miss the event", () =>
  SecuredCluster.run(async (cluster) => {
    await cluster.root.client.event("paid").subscription("present").create();
    const users = { blind: ["produce paid"], web: ["produce paid", "inspect paid"] };
    for (const [at, [user, grants]] of Object.entries(users).entries()) {
      const paid = (await cluster.addUser(user, ...grants)).client.event("paid");
      paid.subscription("present");
      paid.subscription("early", { from: "earliest" });
      assertEquals((await paid.publish(1)).address, `paid/0/${at}`);
      paid.subscription("receipt");
      for (const data of [2, 3]) {
        await failure(paid.publish(data), "not_authorized", "paid.receipt: it does not exist");
      }
    }
  }));

Deno.test("configure fails if the history keeps another retention than it was given", () =>
  SecuredCluster.run(async (cluster) => {
    await cluster.root.client.event("paid").subscription("stock").create();
    const { client } = await cluster.addUser("owner", "admin paid", "produce paid.stock.history*");
    const stock = client.event("paid").subscription("stock");
    const change = stock.configure({ retries: 1, history: { keepMs: 86_400_000 } });
    await failure(change, "outcome_unknown", "Cannot change the retention of the history");
  }));

Deno.test("runJob runs the handler of a subscription with its event's validator", async () => {
  const client = Client.unconnected({ bootstrap: ["127.0.0.1:1"] });
  const paid = client.event("paid", { input: schema((value) => value.n) });
  const receipt = paid.subscription("receipt", { steps: true });
  const handler = (job) => job.step("mail", () => [job.address.split("/")[0], job.data]);
  assertEquals((await runJob(receipt, handler, { n: 7 })).result, ["paid", 7]);
  client.close();
});

Deno.test("job.send creates a declared event and its subscriptions, also after a deletion", () =>
  smallScenario(async ({ client, wait }) => {
    const audits = ["started", "saved", "paid"].map((name) => client.event(name).subscription("a"));
    const orders = client.queue("orders", { steps: true, backoffMs: 500 });
    const worker = orders.process(async (job) => {
      await job.step("start", ({ send }) => send("started", job.data));
      await job.step(
        "pages",
        () => job.save("page", 1, { messages: [{ topic: "saved", value: job.data }] }),
      );
      job.send("paid", job.data);
      return job.attempt;
    }, { onError() {} });
    const dataOf = async (one) => (await one.list()).jobs.map(({ data }) => data);
    assertEquals(await (await orders.add(1)).result(), 1);
    await wait(1_000);
    assertEquals(await Promise.all(audits.map(dataOf)), [[1], [1], [1]]);
    await client.deleteTopic("started", { acceptLoss: true });
    await wait(6_000);
    await (await orders.add(2)).result();
    await wait(3_000);
    assertEquals(await dataOf(audits[0]), [2]);
    await worker.stop();
  }));

Deno.test("a worker's failure line names the subscription and the job's id", () =>
  scenario(
    async ({ client, printed }) => {
      const paid = client.event("paid");
      const receipt = paid.subscription("receipt", { retries: 0 });
      const worker = receipt.process(() => Promise.reject(new Error("busy")));
      const { address } = await paid.publish(1, { id: "order-7" });
      await receipt.job(address).result().catch(() => {});
      await worker.stop();
      assertEquals(printed, [
        'trilog: Job paid/0/0 (subscription paid.receipt, id "order-7") failed in attempt 1 and will not be retried: busy',
      ]);
    },
    undefined,
    { managers: 1, brokers: 1 },
  ));
