/** These tests check the routes for steps, waits, children, signals and the messages of jobs. */

import { assertEquals, assertMatch } from "@std/assert";
import { RestWorld, SEND, WORK } from "./rest_world.ts";

const GROUP = "/groups/senders";

async function takeOne(world: RestWorld) {
  const { jobs: [job] } = await world.ok(`POST ${WORK}/take`, { wait_seconds: 20 });
  return job;
}

Deno.test("an HTTP worker stores steps, waits for a signal and a child, and sends a message", () =>
  RestWorld.run({}, async (world) => {
    await world.ok(`PUT ${GROUP}`, { topics: ["mail"], steps: true });
    await world.ok(SEND, { text: "parent", id: "a" });
    const first = await takeOne(world);
    const step = (job, value) =>
      world.ask(`POST ${WORK}/step`, { job: job.job, name: "pay", value });
    assertEquals([first.steps, (await step(first, 1)).value, (await step(first, 2)).value], [
      [],
      1,
      1,
    ]);
    const wait = (job, fields) => world.ok(`POST ${WORK}/wait`, { job: job.job, ...fields });
    const review = { name: "review", signals: ["yes"] };
    assertEquals([(await wait(first, review)).suspended, (await wait(first, review)).suspended], [
      true,
      true,
    ]);
    assertEquals((await step(first, 3)).code, "fenced");
    assertEquals((await world.ask(`POST ${WORK}/done`, { job: first.job })).code, "fenced");
    assertEquals((await world.ok(`GET ${GROUP}`)).counts.suspended, 1);
    const signal = () =>
      world.ok(`POST ${GROUP}/job/signal`, { id: "a", name: "yes", value: [7], request_id: "é" });
    await signal();
    const second = await takeOne(world);
    assertEquals(second.steps, [{ name: "pay", kind: "step", value: 1 }]);
    assertEquals((await wait(second, review)).value, { name: "yes", value: [7] });
    assertEquals((await signal()).stored, true);
    await wait(second, {
      name: "pack",
      children: [{ topic: "mail", group: "senders", text: "child" }],
    });
    const child = await takeOne(world);
    assertEquals([child.parent, child.headers], [
      { group: "senders", address: first.address },
      undefined,
    ]);
    const { steps, signals } = await world.ok(`GET ${GROUP}/job/timeline?id=a`);
    assertEquals([steps.map(({ kind }) => kind), signals], [["step", "signal", "children"], []]);
    await world.ok(`POST ${WORK}/done`, { job: child.job, result: "packed" });
    const third = await takeOne(world);
    assertEquals(third.steps[2].value, [
      { address: child.address, state: "done", error: null, omitted: false, result: "packed" },
    ]);
    await world.ok(`POST ${WORK}/done`, {
      job: third.job,
      messages: [{ topic: "mail", text: "sent" }],
    });
    const sent = await takeOne(world);
    assertEquals([sent.message, sent.parent], ["sent", undefined]);
    const late = await world.ask(`POST ${GROUP}/job/signal`, { id: "a", name: "yes" });
    assertEquals([late.http, late.code], [409, "job_finished"]);
    const messages = [{ topic: "missing", text: "" }];
    const refused = await world.ask(`POST ${WORK}/done`, { job: sent.job, messages });
    assertEquals(refused.code, "no_such_topic");
    assertMatch(
      (await world.ok(`GET ${GROUP}/job?address=${sent.address}`)).job.error.message,
      /Cannot send/,
    );
  }));

Deno.test("the messages of a save are sent once, however often it is repeated", () =>
  RestWorld.run({}, async (world) => {
    await world.ok(`PUT ${GROUP}`, { topics: ["mail"], steps: true });
    await world.ok(SEND, { text: "import" });
    const { job } = await takeOne(world);
    const save = (text, sequence) =>
      world.ask(`POST ${WORK}/save`, {
        job,
        name: "page",
        sequence,
        messages: [{ topic: "mail", text }],
      });
    assertMatch((await save("unnumbered")).message, /needs a sequence/);
    for (const sequence of [1, 1, 2, 1, 3]) await save(`page ${sequence}`, sequence);
    const pages = [await takeOne(world), await takeOne(world), await takeOne(world)];
    assertEquals(pages.map(({ message }) => message), ["page 1", "page 2", "page 3"]);
  }));
