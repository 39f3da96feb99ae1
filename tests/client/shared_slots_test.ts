/** Workers that share slots keep one limit, and take turns. The cluster runs on virtual time. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import type { JobProcessor, QueueOptions, SharedSlots } from "../../lib/client/mod.ts";
import { World } from "../support/backup_world.ts";

/** Runs jobs whose input is their duration in milliseconds, and records their starts. */
class Application {
  readonly started: string[] = [];
  readonly attempts = new Set<number>();
  readonly slots: SharedSlots;
  running = 0;
  mostRunning = 0;
  private readonly workers: JobProcessor[] = [];

  constructor(readonly world: World, size: number) {
    this.slots = world.client.slots(size);
  }

  async serve(name: string, options: QueueOptions<number> = {}, concurrency?: number) {
    const { client } = this.world;
    const queue = client.queue<number>(name, options);
    const worker = queue.process(async (job) => {
      this.started.push(name);
      this.attempts.add(job.attempt);
      this.mostRunning = Math.max(this.mostRunning, ++this.running);
      await sleep(client.clock, job.data);
      this.running -= 1;
    }, { slots: this.slots, concurrency, stopOnSignal: false });
    this.workers.push(worker);
    await this.world.settle(worker.ready);
    return (count: number, data: number) =>
      this.world.settle(queue.addMany(Array.from({ length: count }, () => ({ data }))));
  }

  untilStarted(count: number) {
    return this.world.cluster.until(`${count} starts`, () => this.started.length >= count);
  }

  stop() {
    return this.world.settle(Promise.all(this.workers.map((worker) => worker.stop())));
  }
}

Deno.test("slots: the queues keep one limit, which can be raised and lowered", async () => {
  const application = new Application(await World.start(1), 4);
  const queues = [];
  for (let at = 0; at < 6; at += 1) queues.push(await application.serve(`q${at}`));
  await application.world.settle(Promise.all(queues.map((add) => add(30, 100))));
  for (const [at, size] of [4, 7, 2].entries()) {
    application.slots.size = size;
    await application.untilStarted(application.started.length + 2);
    application.mostRunning = 0;
    await application.untilStarted(60 * (at + 1));
    assertEquals(application.mostRunning, size);
  }
  await application.stop();
  assertEquals([application.started.length, [...application.attempts]], [180, [1]]);
});

for (const [kind, options] of Object.entries({ plain: {}, limited: { concurrency: 1 } })) {
  for (const runMs of [20, 3_000]) {
    Deno.test(`slots: a ${kind} queue's lone job waits one turn behind jobs of ${runMs} ms`, async () => {
      const application = new Application(await World.start(2), 1);
      const addBusy = await application.serve("busy");
      const addLone = await application.serve("lone", { ...options, timeoutMs: 1_000 });
      await addBusy(50, runMs);
      await application.untilStarted(2);
      await addLone(1, 1);
      const before = application.started.length;
      await application.untilStarted(before + 4);
      // One job of the backlog was in the line already, and one may start during the delivery.
      const place = application.started.indexOf("lone") - before;
      assert(place >= 0 && place <= (runMs > 100 ? 1 : 2), application.started.join());
      assertEquals([application.mostRunning, [...application.attempts]], [1, [1]]);
      await application.stop();
    });
  }
}

Deno.test("slots: a job does not wait for a slot while another worker is idle", async () => {
  const world = await World.start(3);
  const [busy, idle] = [new Application(world, 1), new Application(world, 1)];
  const [addLong, addMail] = [await busy.serve("long"), await busy.serve("mail")];
  await addLong(1, 20_000);
  await busy.untilStarted(1);
  await addMail(3, 1);
  await idle.serve("mail");
  await idle.untilStarted(3);
  assertEquals([busy.started, busy.running, [...idle.attempts]], [["long"], 1, [1]]);
  await idle.stop();
  // The worker's turn finds its queue empty, and must leave the slot to the other queue.
  await addLong(1, 1);
  await busy.untilStarted(2);
  await busy.stop();
});

Deno.test("slots: a worker's own concurrency still applies, and a stop frees its slots", async () => {
  const world = await World.start(4);
  const application = new Application(world, 3);
  await (await application.serve("a", {}, 2))(50, 100);
  await application.untilStarted(10);
  await application.stop();
  assertEquals(application.mostRunning, 2);
  await (await application.serve("b"))(9, 100);
  await application.untilStarted(application.started.length + 6);
  await application.stop();
  assertEquals(application.mostRunning, 3);
});

Deno.test("slots: invalid sizes and plain numbers are refused", async () => {
  const { client } = await World.start(5);
  assertThrows(() => client.slots(0), Error, "Cannot use option slots");
  assertThrows(() => client.slots(1).size = 10_001, Error, "Cannot use option slots");
  assertThrows(
    () => client.queue("q").process(() => {}, { slots: 4 as never }),
    Error,
    "client.slots",
  );
});
