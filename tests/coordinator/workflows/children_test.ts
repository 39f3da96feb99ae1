/** These tests check that every ending of a child reaches its parent, and the topic of outcomes. */

import { assertEquals, assertMatch } from "@std/assert";
import { PermanentError } from "../../../lib/client/mod.ts";
import { GroupMachine } from "../../../lib/coordinator/machine.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { failure, scenario } from "../jobs/results/scenario.ts";
import { checked, messagesIn, untilState } from "./observations.ts";

const QUIET = { onError() {} };
const stopAll = (workers) => Promise.all(workers.map((worker) => worker.stop()));

Deno.test("a parent learns how each child ended, and the topic of outcomes lists every ending", () =>
  scenario(async ({ client, wait }) => {
    const orders = client.queue("orders", { steps: true });
    const parts = client.queue("parts", { steps: true, outcomes: "ended", partitions: 2 });
    const workers = [
      orders.process((job) =>
        job.children("pack", [
          parts.child("good", { id: "good" }),
          parts.child("bad"),
          parts.child("late", { delayMs: 1e9, id: "late" }),
          parts.child("old", { delayMs: 333, expiresInMs: 0 }),
        ]).then(checked)
      ),
      parts.process((job) => {
        if (job.data === "bad") throw new PermanentError("it broke");
        return [job.parent, job.headers];
      }, QUIET),
    ];
    const order = await orders.add(1);
    await untilState(order, "suspended");
    await wait(8_000);
    const [{ children }] = (await order.timeline()).steps;
    assertEquals(children.map(({ state }) => state), ["done", "dead", null, "expired"]);
    const parent = { group: "orders", address: order.address };
    assertEquals((await parts.job({ id: "late" }).timeline()).parent, parent);
    await parts.cancel(children[2].address);
    assertEquals((await order.result()).map(({ state, result, error }) => [state, result, error]), [
      ["done", [parent, {}], null],
      ["dead", undefined, "it broke"],
      ["cancelled", undefined, null],
      ["expired", undefined, null],
    ]);
    await parts.cancel({ state: "dead" });
    await wait(1_000);
    const outcomes = (await messagesIn(client, "ended")).map((text) => JSON.parse(text));
    assertEquals(outcomes.map(({ state, id, error }) => [state, id, error]).sort(), [
      ["cancelled", "late", null],
      ["dead", null, "it broke"],
      ["done", "good", null],
      ["expired", null, null],
    ]);
    await stopAll(workers);
  }));

Deno.test("nested children in one queue need only one worker, across failovers and snapshots", () =>
  scenario(async ({ world, client, coordinatorOf, wait }) => {
    await client.createTopic("events", { partitions: 3 });
    const queue = client.queue("tree", { steps: true, leaseMs: 2_000 });
    const worker = queue.process(async (job) => {
      job.send("events", job.data, { key: job.data });
      if (job.data.length === 3) return await job.step("leaf", () => wait(20).then(() => 1));
      const names = [..."012345"].map((digit) => job.data + digit);
      const ended = await job.children("below", names.map((name) => queue.child(name)));
      return ended.reduce((sum, { result }) => sum + result, 0);
    });
    const root = await queue.add("r");
    await wait(300);
    const server = coordinatorOf("tree");
    const machineOf = ({ broker }) =>
      broker.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf("tree")).machine;
    const machine = machineOf(server);
    const copy = new GroupMachine();
    copy.restore(machine.snapshot());
    assertEquals([copy.snapshot(), copy.checksum()], [machine.snapshot(), machine.checksum()]);
    assertEquals(copy.records.isEmpty, false);
    world.cluster.deployment.crash(server, "kill", 60_000);
    assertEquals(await root.result(), 36);
    await wait(2_000);
    const events = await messagesIn(world.client, "events");
    assertEquals([events.length, new Set(events).size], [43, 43]);
    const left = world.cluster.deployment.brokers.filter((other) => other !== server).flatMap(
      (other) => {
        const { records, outbox } = machineOf(other);
        return [records.bytes, outbox.bytes];
      },
    );
    assertEquals(new Set(left), new Set([0]));
    await worker.stop();
  }));

Deno.test("cancelling a parent cancels its descendants, but lets a running child keep its key", () =>
  scenario(async ({ client, wait }) => {
    const tree = client.queue("tree", { steps: true });
    const serial = client.queue("serial", { steps: true, ordered: true, backoffMs: 10 });
    const runs = [];
    const workers = [
      tree.process((job) =>
        job.children(
          "below",
          job.data === 0 ? [tree.child(1)] : [1, 2].map((n) => serial.child(n, { key: "k" })),
        )
      ),
      serial.process(async ({ data }) => {
        runs.push(data);
        if (data === 1) throw await wait(5_000).then(() => runs.push("ended"));
      }, { ...QUIET, concurrency: 5 }),
    ];
    const root = await tree.add(0);
    await wait(1_000);
    const next = await serial.add(3, { key: "k" });
    await tree.cancel(root.address);
    await next.result();
    assertEquals(runs, [1, "ended", 3]);
    assertEquals([(await tree.counts()).cancelled, (await serial.counts()).cancelled], [2, 2]);
    await stopAll(workers);
  }));

Deno.test("a child under a key must not have a key in an ordered group", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { steps: true, ordered: true, retries: 0 });
    const worker = queue.process(async (job) => {
      const options = job.data === 0 ? {} : { key: "k" };
      const below = [queue.child(job.data + 1, options)];
      return (await job.children("below", below, { repairable: false }))[0].error;
    }, QUIET);
    assertMatch(await (await queue.add(0, { key: "k" })).result(), /keeps its key while it waits/);
    await worker.stop();
  }));

Deno.test("a child is lost when its group or its topic is deleted, and a copy cannot end it", () =>
  scenario(async ({ client, wait }) => {
    const parents = client.queue("parents", { steps: true });
    const queues = ["a", "b", "c"].map((name) => client.queue(name, { steps: true }));
    const worker = parents.process(async (job) =>
      (await job.children("all", queues.map((queue) => queue.child(1, { delayMs: 1e9 }))))
        .map(({ state }) => state)
    );
    const parent = await parents.add(1);
    await wait(1_000);
    await client.jobs("a").delete();
    await client.deleteTopic("b", { acceptLoss: true });
    const [{ headers }] = (await queues[2].list()).jobs;
    const copy = await client.enqueue("c", "2", { headers });
    await queues[2].cancel(copy.address);
    await wait(70_000);
    const [{ children }] = (await parent.timeline()).steps;
    assertEquals(children.map(({ state }) => state), ["lost", "lost", null]);
    await untilState(parent, "suspended");
    await queues[2].cancel(children[2].address);
    assertEquals(await parent.result(), ["lost", "lost", "cancelled"]);
    await worker.stop();
  }));

Deno.test("a thousand children fit into one call, and all their results reach the parent", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { steps: true, retries: 0 });
    const worker = queue.process(async (job) => {
      if (job.data === 0) return "x".repeat(1_000);
      const ended = await job.children(
        "all",
        Array.from({ length: job.data }, () => queue.child(0)),
      );
      await job.step("after", () => "x".repeat(60_000));
      return [
        ended.every(({ state }) => state === "done"),
        ended.every(({ result, isOmitted }) => result.length === 1_000 && !isOmitted),
      ];
    }, { ...QUIET, concurrency: 100 });
    assertEquals(await (await queue.add(1_000)).result(), [true, true]);
    await failure((await queue.add(1_001)).result(), "job_failed", "the limit is 1,000");
    await worker.stop();
  }));
