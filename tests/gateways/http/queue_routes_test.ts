/** The route `take` creates a missing queue, and only the route for queues deletes one. */

import { assertEquals, assertMatch } from "@std/assert";
import { TakenGroups } from "../../../lib/gateways/http/routes/taken_groups.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { RestWorld, SEND } from "./rest_world.ts";

const take = (group: string) => `POST /topics/mail/groups/${group}/take`;

async function defaultsOf(world: RestWorld, group: string) {
  const { settings } = await world.ok(`GET /groups/${group}`);
  const { steps, timeout_seconds, keep_results_seconds, history } = settings;
  return [steps, timeout_seconds, keep_results_seconds, history?.topic ?? null];
}

for (const level of [9, 10]) {
  Deno.test(`take gives a missing queue or subscription its defaults at level ${level}`, () =>
    RestWorld.run({ brokers: 1, level }, async (world) => {
      await world.ok(SEND, { text: "a" });
      for (const group of ["senders", "mail.audit", "mail"]) {
        const { jobs } = await world.ok(take(group), { wait_seconds: 3 });
        assertEquals([jobs.length, jobs[0].versioned], [1, undefined]);
      }
      assertEquals(await defaultsOf(world, "senders"), [false, 0, 0, null]);
      for (const group of ["mail.audit", "mail"]) {
        assertEquals(await defaultsOf(world, group), [true, 3_600, 3_600, `${group}.history`]);
      }
    }));
}

Deno.test("take creates a second group on a queue's topic only with start", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    await world.ok(take("mail"));
    const { http, message } = await world.ask(take("mails"));
    assertEquals(http, 400);
    assertMatch(message, /^Cannot create group mails: mail is a queue.* the parameter start/);
    assertEquals(await world.refusal("GET /groups/mails"), "404 no_such_group");
    await world.ok(take("mails"), { start: "latest" });
    await world.sleep(60_000);
    await world.ok(take("mails"));
  }));

Deno.test("a queue is deleted whole, and take creates the next one with the defaults again", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    await world.ok(take("mail"));
    assertEquals(await world.refusal("DELETE /groups/mail"), "400 invalid_argument");
    await world.ok("DELETE /queues/mail");
    assertEquals((await world.ok("GET /topics")).topics, []);
    assertEquals(await world.refusal("DELETE /queues/mail"), "404 no_such_group");
    await world.ok("POST /topics", { name: "mail" });
    await world.ok(take("mail"));
    assertEquals(await defaultsOf(world, "mail"), [true, 3_600, 3_600, "mail.history"]);
  }));

Deno.test("a worker that polls regularly causes one lookup of its group", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const { client } = cluster.program;
  await cluster.settle(client.queue("mail").add(1));
  let lookups = 0;
  const signal = () => (lookups += 1, new AbortController().signal);
  const exchange = {
    may: () => true,
    reauthorize() {},
    remainingMs: () => 5_000,
    signal,
    principal: { kind: "client" },
    from: "127.0.0.1:1",
  };
  const groups = new TakenGroups(client);
  for (let polls = 0; polls < 20; polls += 1) {
    await cluster.settle(
      groups.poll(exchange, { topic: "mail", group: "mail" }, () => Promise.resolve({})),
    );
    await cluster.run(1_000);
  }
  assertEquals(lookups, 1);
});
