/** The id of an event lasts until all its subscriptions have finished it, and nothing else holds it. */

import { assertEquals } from "@std/assert";
import { SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { scenario, smallScenario } from "../jobs/results/scenario.ts";
import { RawWorker } from "./raw_worker.ts";

const LIFETIME_MS = 10_000;

async function paid({ client, wait }, ...names: string[]) {
  const event = client.event("paid");
  const subscriptions = names.map((name) => event.subscription(name, { retries: 0 }));
  for (const one of subscriptions) await one.counts();
  const isNew = async (id = "a") =>
    !(await event.publish(1, { id, uniqueForMs: LIFETIME_MS })).duplicate;
  const run = async (name: string, outcome = "done") => {
    const worker = new RawWorker(client, `paid.${name}`, { topics: ["paid"] });
    await worker.report(await worker.take(), { outcome });
  };
  const isFreeLater = async (id = "a") => {
    await wait(3 * LIFETIME_MS);
    return await isNew(id);
  };
  return { subscriptions, isNew, run, isFreeLater };
}

Deno.test("every subscription holds the id of an event, but no other group does", () =>
  smallScenario(async (world) => {
    const { client } = world;
    const { isNew, run, isFreeLater } = await paid(world, "mail", "stock");
    // The last two names only begin like those of the event's subscriptions.
    for (const group of ["audit", "paid-audit", "paid.eu.audit"]) {
      await client.jobs(group).configure({ topics: ["paid"] });
    }
    await isNew();
    await isNew("b");
    const consumer = client.consumer("abandoned", ["paid"], { from: "earliest" });
    for await (const _ of consumer) break;
    const freed = [await isFreeLater()];
    for (const name of ["mail", "stock"]) {
      for (const _ of ["a", "b"]) await run(name);
      freed.push(await isFreeLater("b"));
    }
    assertEquals(freed, [false, false, true]);
  }));

for (const id of ["a", "é".repeat(256)]) {
  Deno.test(`the rerun of a subscription's job holds an id of length ${id.length}`, () =>
    smallScenario(async (world) => {
      const { subscriptions: [mail], isNew, run, isFreeLater } = await paid(world, "mail");
      await isNew(id);
      await run("mail", "reject");
      const freed = [await isFreeLater(id)];
      assertEquals((await mail.rerun({ state: "dead" })).retired, 1);
      freed.push(await isFreeLater(id));
      await run("mail");
      assertEquals([...freed, await isFreeLater(id)], [false, false, true]);
    }));
}

Deno.test("an event that has lost its last subscription holds no ids", () =>
  smallScenario(async (world) => {
    const { client, wait } = world;
    await paid(world, "mail");
    await client.jobs("paid.mail").delete();
    const add = () => client.enqueue("paid", "1", { id: "a", uniqueForMs: LIFETIME_MS });
    await add();
    await wait(3 * LIFETIME_MS);
    assertEquals((await add()).duplicate, false);
  }));

Deno.test("at level 9, a queue holds its ids, but an event does not", () =>
  scenario(
    async (world) => {
      const { isNew, isFreeLater } = await paid(world, "mail");
      const queue = world.client.queue("q");
      const add = () => queue.add(1, { id: "a", uniqueForMs: LIFETIME_MS });
      await Promise.all([isNew(), add()]);
      assertEquals([await isFreeLater(), (await add()).duplicate], [true, true]);
    },
    SERVED_LEVEL,
    { managers: 1, brokers: 1 },
  ));
