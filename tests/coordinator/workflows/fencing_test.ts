/** These tests check that neither a stale worker nor a repeated batch of an outbox has an effect. */

import { assertEquals } from "@std/assert";
import { deleteBefore } from "../../../lib/broker/retention/retention.ts";
import {
  callCoordinatorOf,
  coordinatorPartitionOf,
} from "../../../lib/client/connection/coordinators.ts";
import { OutboxMarks } from "../../../lib/partition/outbox_marks.ts";
import { COORDINATOR_TOPIC, storeStepsMethod } from "../../../lib/protocol/mod.ts";
import { scenario, smallScenario } from "../jobs/results/scenario.ts";
import { messagesIn, untilState } from "./observations.ts";

Deno.test("a worker that was paused beyond its lease can neither store a step nor finish the job", () =>
  scenario(async ({ world, client, wait }) => {
    await client.createTopic("events");
    const settings = { steps: true, leaseMs: 1_000 };
    const queue = client.queue("q", settings);
    const jobs = await queue.addMany([{ data: "step" }, { data: "finish" }]);
    const stale = world.newProgram();
    const pause = () => new Promise((resolve) => stale.clock.after(500, resolve));
    stale.client.queue("q", settings).process(async (job) => {
      if (job.data === "finish") return await pause().then(() => job.send("events", "stale"));
      await job.step("late", () => pause().then(() => job.send("events", "stale")));
    }, { concurrency: 2, onError() {} });
    await untilState(jobs[1], "running");
    await wait(100);
    stale.process.pause();
    const worker = queue.process((job) => job.waitFor("go"));
    for (const job of jobs) await untilState(job, "suspended");
    stale.process.resume();
    await wait(2_000);
    const { suspended } = await queue.counts();
    assertEquals([suspended, await messagesIn(client, "events")], [2, []]);
    await worker.stop();
  }));

Deno.test("a cancelled job whose message has been deleted is fenced when it waits for children", () =>
  smallScenario(async ({ world, client, coordinatorOf }) => {
    const queue = client.queue("q", { steps: true });
    await queue.cancel((await queue.add(1)).address);
    await deleteBefore(world.leaderOf("q").served, 1);
    const { machine } = coordinatorOf("q").broker
      .servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf("q"));
    const job = {
      sharePartition: machine.sharePartitionsOf("q")[0].number,
      offset: 0,
      delivery: 1,
    };
    const unused = { value: null, runMs: 0, sequence: 0, forMs: null, untilMs: null, signals: [] };
    const step = { ...job, ...unused, kind: "children", name: "all", messages: [] };
    const request = { group: "q", steps: [step] };
    const { steps } = await callCoordinatorOf(client, "q", storeStepsMethod, request, 5_000);
    assertEquals([steps[0].status, steps[0].error], ["fenced", null]);
  }));

Deno.test("a partition drops the batch that the next leader of an outbox sends again", () =>
  scenario(async ({ world, client, coordinatorOf, wait }) => {
    await client.createTopic("events");
    const queue = client.queue("q", { steps: true });
    const worker = queue.process((job) => job.send("events", "once"));
    await worker.ready;
    let hasCrashed = false;
    world.cluster.scheduler.afterEachStep(() => {
      if (hasCrashed || !world.leaderOf("events")?.served.offsetRange.endOffset) return;
      hasCrashed = true;
      world.cluster.deployment.crash(coordinatorOf("q"), "kill", 60_000);
    });
    await queue.add(1);
    await wait(5_000);
    assertEquals([hasCrashed, await messagesIn(client, "events")], [true, ["once"]]);
    await worker.stop();
  }));

Deno.test("a partition accepts lower numbers after an unclean recovery of the coordinator", () => {
  const marks = new OutboxMarks();
  const last = { coordinator: 3, coordinatorEpoch: 1, number: 7, baseOffset: 40 };
  marks.set(last);
  const batches = [[3, 1, 7], [3, 0, 9], [3, 1, 8], [3, 2, 1], [4, 1, 7]];
  assertEquals(
    batches.map(([coordinator, coordinatorEpoch, number]) =>
      OutboxMarks.restore(marks.store()).covering({ coordinator, coordinatorEpoch, number })
    ),
    [last, last, null, null, null],
  );
});
