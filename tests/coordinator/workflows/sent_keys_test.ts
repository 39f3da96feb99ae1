/** These tests check the idempotency keys of the jobs that a job sends. */

import { assertEquals, assertNotEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { idempotencyKeyOf } from "../../../lib/protocol/jobs/idempotency_key.ts";
import { asDelivered, sentOriginOf, withOrigins } from "../../../lib/protocol/jobs/sent_origin.ts";
import { bytesOfSent, childHeaderIn, MAX_SENT_BYTES } from "../../../lib/protocol/mod.ts";
import { World } from "../../support/backup_world.ts";
import { RestWorld, SEND, WORK } from "../../gateways/http/rest_world.ts";
import { smallScenario } from "../jobs/results/scenario.ts";

const SMALL = { managers: 1, brokers: 1 };
const MESSAGE = { topic: "bills", key: null, value: utf8("1"), headers: [], childGroup: null };
const delivered = (group, message, offset = 0) =>
  asDelivered(group, { ...message, partition: 0, offset, timestampMs: 1 });
const keyOf = (group, message, offset = 0) =>
  idempotencyKeyOf(group, delivered(group, message, offset));

/** Runs two imports, and returns the keys of the jobs that they send, by the data of those jobs. */
async function keysOfSentJobs(world: World, order: readonly string[]) {
  const { client } = world;
  const imported = client.event("imported");
  const [keys, headers] = [{}, []];
  const record = (name) => (job) => {
    (keys[`${name} ${job.data.kind}`] ??= []).push(job.idempotencyKey);
    headers.push(...Object.keys(job.headers));
    if (job.parent !== null) headers.push("a parent");
  };
  const workers = ["bill", "mail"].map((name) => imported.subscription(name).process(record(name)));
  await world.settle(Promise.all(workers.map(({ ready }) => ready)));
  workers.push(
    client.queue("imports", { steps: true }).process(async (job) => {
      for (const name of ["first", "second"]) {
        await job.step(name, ({ send }) => send("imported", { kind: "equal" }));
      }
      for (const kind of order) {
        job.send("imported", { kind }, { id: `${kind} ${job.address}`, delayMs: 10 });
      }
      job.send("imported", { kind: "equal" });
      job.send("imported", { kind: "equal" });
    }),
  );
  await world.cluster.until("all have run", () => Object.values(keys).flat().length === 24);
  await world.settle(Promise.all(workers.map((worker) => worker.stop())));
  assertEquals(headers, []);
  for (const ofKind of Object.values(keys)) ofKind.sort();
  return keys;
}

Deno.test("sent jobs keep their keys when a restore makes their senders run again, and share none", async () => {
  const world = await World.start(1, SMALL);
  const imports = world.client.queue("imports", { steps: true });
  await world.settle(imports.addMany([{ data: 1 }, { data: 1 }]));
  const file = await world.backUp();
  const keys = await keysOfSentJobs(world, ["a", "b"]);
  assertEquals(new Set(Object.values(keys).flat()).size, 24);
  assertEquals(await keysOfSentJobs(await World.restored(file), ["b", "a"]), keys);
});

Deno.test("the jobs that an HTTP worker sends keep their keys, also if it outlasts its coordinator", async () => {
  const world = await World.start(1, SMALL);
  const first = new RestWorld(world.cluster);
  await world.createTopic("mail");
  await world.settle(first.ok("PUT /groups/senders", { topics: ["mail"], steps: true }));
  await world.settle(first.ok(SEND, { text: "sender" }));
  const file = await world.backUp();
  const run = async (rest: RestWorld, interrupt = () => {}) => {
    const take = async () => (await rest.ok(`POST ${WORK}/take`, { wait_seconds: 20 })).jobs[0];
    const { job } = await take();
    await interrupt();
    const messages = [{ topic: "mail", text: "sent" }];
    await rest.ok(`POST ${WORK}/step`, { job, name: "send", messages });
    await rest.ok(`POST ${WORK}/done`, { job, messages });
    const sent = [await take(), await take()];
    assertEquals(sent.flatMap(({ headers, parent }) => headers ?? parent ?? []), []);
    return sent.map((one) => one.idempotency_key);
  };
  const { deployment } = world.cluster;
  const restart = () => deployment.crash(deployment.brokers[0], "kill", 100);
  const keys = await world.settle(run(first, restart));
  assertNotEquals(keys[0], keys[1]);
  const restored = await World.restored(file);
  assertEquals(await restored.settle(run(new RestWorld(restored.cluster))), keys);
});

async function headersOfSentJobs({ client, wait }, handler, count = 1) {
  const bills = client.queue("bills");
  await bills.counts();
  const imports = client.queue("imports", { steps: true });
  const worker = imports.process(handler);
  await (await imports.add(1)).result();
  await worker.stop();
  while ((await bills.counts()).ready < count) await wait(100);
  return (await bills.list({ limit: 2 })).jobs.map(({ headers }) => headers.map(({ key }) => key));
}

Deno.test("what a sent job sends or creates keeps its key too", async () => {
  const world = await World.start(1, SMALL);
  await world.settle(world.client.queue("imports", { steps: true }).add(1));
  const file = await world.backUp();
  const run = async ({ client, cluster }: World, otherEvents: number) => {
    const keys = {};
    const [imported, billed] = [client.event("imported"), client.event("billed")];
    const mail = client.queue("mail", { steps: true });
    const workers = [
      mail.process((job) => void (keys.child = job.idempotencyKey)),
      billed.subscription("book").process((job) => void (keys.sent = job.idempotencyKey)),
      imported.subscription("bill", { steps: true }).process(async (job) => {
        if (job.data === "other") return;
        await job.children("mail", [mail.child(1)]);
        job.send("billed", 1);
      }),
    ];
    await cluster.settle(Promise.all(workers.map(({ ready }) => ready)));
    for (let at = 0; at < otherEvents; at += 1) await cluster.settle(imported.publish("other"));
    client.queue("imports", { steps: true }).process((job) => job.send("imported", 1));
    await cluster.until("both have run", () => Object.keys(keys).length === 2);
    return keys;
  };
  assertEquals(await run(world, 0), await run(await World.restored(file), 1));
});

Deno.test("equal saves send messages without origins, even if they are given one", () =>
  smallScenario(async (context) => {
    const [{ topic, value, headers }] = withOrigins([MESSAGE], "sender");
    const save = (job) => job.save("page", 1, { messages: [{ topic, value, headers }] });
    const handler = (job) => job.step("pages", () => save(job).then(() => save(job)));
    assertEquals(await headersOfSentJobs(context, handler, 2), [[], []]);
  }));

Deno.test("origins do not count towards the limit of a job's messages", () =>
  smallScenario(async (context) => {
    const handler = (job) => {
      for (let at = 0; at < 1_000; at += 1) job.send("bills", "1".repeat(233));
    };
    const expected = [["trilog-sent"], ["trilog-sent"]];
    assertEquals(await headersOfSentJobs(context, handler, 1_000), expected);
    const value = new Uint8Array(MAX_SENT_BYTES - bytesOfSent({ ...MESSAGE, value: null }));
    assertEquals(withOrigins([{ ...MESSAGE, value }], "sender")[0].headers, []);
  }));

Deno.test("an origin has no effect in a message to which it was passed on", () => {
  const [sent] = withOrigins([MESSAGE], "sender");
  const other = { key: "trilog-not-before", value: utf8("1") };
  const changes = [{ topic: "dead" }, { key: utf8("") }, { value: utf8("2") }, {
    headers: [other, ...sent.headers],
  }, { headers: [...sent.headers, other] }];
  for (const change of changes) assertEquals(sentOriginOf({ ...sent, ...change }), null);
});

Deno.test("a worker cannot pass on the header that sets its job's key", () => {
  const { headers } = delivered("bills.book", withOrigins([MESSAGE], "sender")[0]);
  assertEquals([headers.length, childHeaderIn(headers, "bills.book")], [1, null]);
  assertEquals(delivered("bills.book", { ...MESSAGE, headers }, 1).headers, []);
});

Deno.test("the keys of stored jobs never change", () => {
  const [sent] = withOrigins([MESSAGE], "sender");
  const ofAddress = "0ba88790028e2bcf6e34281a44463ac5";
  assertEquals([keyOf("bills", MESSAGE), keyOf("bills", sent)], [ofAddress, ofAddress]);
  const ofOrigin = "117cc3c0db5e8d181c2d00f62da222d5";
  assertEquals([keyOf("bills.book", sent), keyOf("bills.book", sent, 7)], [ofOrigin, ofOrigin]);
  assertEquals(
    keyOf("bills", withOrigins([MESSAGE], "sender", [true])[0], 7),
    "1d85ac22bca5f3ea262bdfed874dc296",
  );
});

/** Sends equal jobs to a queue object in every way, behind other jobs, and returns their keys. */
async function keysInQueue({ client, cluster }: World, otherJobs: number) {
  const [bills, keys] = [client.queue("bills"), []];
  for (let at = 0; at < otherJobs; at += 1) await cluster.settle(bills.add("other"));
  bills.process(({ data, headers, parent, idempotencyKey }) => {
    assertEquals([headers, parent], [{}, null]);
    if (data === "ann") keys.push(idempotencyKey);
  });
  client.queue("imports", { steps: true }).process(async (job) => {
    const save = (page) => job.save("page", page, { messages: [{ topic: bills, value: "ann" }] });
    await job.step(
      "first",
      ({ send }) => save(1).then(() => save(2)).then(() => send(bills, "ann")),
    );
    await job.sleep("rest", 10);
    await job.step("second", async () => {
      for (const page of [1, 1, 2, 1]) await save(page);
    });
    job.send(bills, "ann");
  });
  await cluster.until("all have run", () => keys.length === 8);
  assertEquals(new Set(keys).size, 8);
  return keys;
}

Deno.test("a job that is sent to a queue object keeps its key after a restore", async () => {
  const world = await World.start(1, SMALL);
  await world.settle(world.client.queue("imports", { steps: true }).add(1));
  const file = await world.backUp();
  const before = await keysInQueue(world, 0);
  const after = await keysInQueue(await World.restored(file), 1);
  assertEquals(after.filter((key) => before.includes(key)).length, 8);
});
