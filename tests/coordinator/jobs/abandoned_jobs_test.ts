/** These tests check what happens to a job during which a `for await` loop is left. */

import { assertEquals } from "@std/assert";
import type { Job } from "../../../lib/client/workers/job.ts";
import { HandlerWorld } from "./handler_world.ts";

/** Runs a loop until it gets the job at offset 0. Returns the jobs that it has received. */
async function loopUntilPoison(world: HandlerWorld): Promise<Job[]> {
  const jobs: Job[] = [];
  for await (const job of world.worker({ backoffMs: 60_000, retries: 0, prefetch: 1 })) {
    jobs.push(job);
    if (job.offset === 0) break;
  }
  return jobs;
}

Deno.test("a job that ends a loop returns at once, but from the second time on after the backoff", async () => {
  const world = new HandlerWorld(1);
  for (const _ of ["first", "second"]) {
    const [{ attempt }] = await world.settle(loopUntilPoison(world), 500);
    assertEquals(attempt, 1);
    // The new coordinator must know that the job was abandoned before.
    world.newLeader();
  }
  for (let at = 0; at < 5; at += 1) world.produce(0);
  let isOver = false;
  const third = loopUntilPoison(world).finally(() => isOver = true);
  await world.run(55_000);
  assertEquals(isOver, false);
  const runs = (await world.settle(third, 10_000)).map(({ offset, attempt }) => [offset, attempt]);
  assertEquals(runs, [1, 2, 3, 4, 5, 0].map((offset) => [offset, 1]));
});

Deno.test("a job that has an outcome is not abandoned when its loop is left", async () => {
  const world = new HandlerWorld(1);
  await world.settle((async () => {
    for await (const job of world.worker()) {
      void job.release();
      break;
    }
  })());
  assertEquals(world.table().at(0)?.isSuspect, false);
});
