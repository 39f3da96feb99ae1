/** A coordinator of 0.10.0 may have sent a job whose entry is lost, and its successor adopts it. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { HOLD_MS } from "../../../lib/coordinator/jobs/dispatch/early_adoption.ts";
import type { Delivery, WorkRequest, WorkSettings } from "../../../lib/protocol/jobs/work.ts";
import { resultOf, WorkWorld } from "./work_world.ts";

const ENTRY_MS = 50;
const POLL = { maxJobs: 1, maxWaitMs: 20_000, isLibrary: true };

class EarlyWorld extends WorkWorld {
  private sequence = 1;

  constructor(settings: Partial<WorkSettings> = {}) {
    super({ earlyDelivery: true, ...settings });
    this.entryMs = ENTRY_MS;
    this.createGroup();
  }

  pass(forMs: number): Promise<void> {
    return this.settle(sleep(this.clock, forMs));
  }

  poll(worker: string, more: Partial<WorkRequest> = {}) {
    const response = this.call(worker, { ...POLL, sequence: this.sequence += 1, ...more });
    response.catch(() => {});
    return response;
  }

  /** Returns a job that has started, and whose entry the next leader does not have. */
  loseDelivery(): Delivery {
    this.produce(0);
    this.newLeader();
    const [{ number: sharePartition }] = this.machine.sharePartitionsOf("g");
    return { sharePartition, offset: 0, delivery: this.index };
  }

  report(more: Partial<WorkRequest>) {
    return this.settle(this.call("first", { isLibrary: true, ...more }));
  }
}

Deno.test("the stored setting sends no job before its entry is committed", async () => {
  const world = new EarlyWorld();
  const response = world.poll("first");
  await world.pass(200);
  world.produce(0);
  const { jobs: [job], isEarly } = await world.settle(response);
  assertEquals([isEarly, world.table().at(0)?.deliveryId], [false, job.delivery]);
});

Deno.test("the next leader adopts a running job, and gives it to no other worker", async () => {
  const world = new EarlyWorld();
  const job = world.loseDelivery();
  const other = world.poll("second", { maxWaitMs: 2 * HOLD_MS });
  await world.pass(HOLD_MS - 500);
  assertEquals((await world.report({ leased: [job] })).lost, []);
  assertEquals((await world.settle(other)).jobs, []);
  const { state, attempts, deliveryId } = world.table().at(0)!;
  assertEquals([state, attempts, deliveryId], ["leased", 1, job.delivery]);
});

for (const [outcome, state] of [["done", "finished"], ["reject", "dead"]] as const) {
  Deno.test(`a lost delivery keeps its outcome (${outcome}), also before the scan`, async () => {
    const world = new EarlyWorld();
    world.readMs = 300;
    const job = world.loseDelivery();
    await world.report({ results: [resultOf(job, outcome)] });
    assertEquals(world.table().count(state), 1);
  });
}

Deno.test("a job is delivered after the hold if no worker reports it", async () => {
  const world = new EarlyWorld();
  const job = world.loseDelivery();
  const { jobs: [again] } = await world.settle(world.poll("second"));
  assertEquals([again.offset, again.attempt], [0, 1]);
  assertEquals((await world.report({ leased: [job] })).lost.length, 1);
});

Deno.test("the hold lasts while a reported job cannot be read", async () => {
  const world = new EarlyWorld();
  world.unreadablePartition = 0;
  const job = world.loseDelivery();
  const other = world.poll("second", { maxWaitMs: 6 * HOLD_MS });
  for (
    const untilMs = world.clock.monotonicMs() + 2 * HOLD_MS;
    world.clock.monotonicMs() < untilMs;
  ) {
    await assertRejects(() => world.report({ leased: [job] }), Error, "running jobs of group g");
  }
  world.unreadablePartition = null;
  await world.pass(HOLD_MS / 2);
  assertEquals((await world.report({ leased: [job] })).lost, []);
  assertEquals((await world.settle(other)).jobs, []);
});

Deno.test("a pause and a deletion wait until a deposed leader has stopped", async () => {
  for (const action of ["pause", "delete"]) {
    const world = new EarlyWorld();
    world.newLeader();
    const { leader, clock } = world;
    const electedMs = clock.monotonicMs();
    if (action === "delete") {
      await assertRejects(() => world.settle(leader.delete("g")), Error, "Try again");
      await world.pass(HOLD_MS - 1_000);
    }
    await world.settle<unknown>(
      action === "pause" ? leader.registration.setPaused("g", true) : leader.delete("g"),
    );
    assert(clock.monotonicMs() - electedMs >= HOLD_MS, action);
  }
});

Deno.test("a group without the setting has no hold after a failover", async () => {
  const world = new EarlyWorld({ earlyDelivery: false });
  world.newLeader();
  world.produce(0);
  const { jobs } = await world.settle(world.poll("first", { maxWaitMs: HOLD_MS / 3 }));
  assertEquals(jobs.length, 1);
});
