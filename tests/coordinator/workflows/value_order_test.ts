/** These tests check that a replay keeps the order of parallel steps, of which one has a large value. */

import { assertEquals } from "@std/assert";
import { storeStepsMethod } from "../../../lib/protocol/mod.ts";
import { ONE_SERVER } from "../../support/backup_world.ts";
import { scenario } from "../jobs/results/scenario.ts";
import { aroundRequests } from "./backup_world.ts";
import { pageOf } from "./large_values.ts";
import { QUIET } from "./releases.ts";

/** Runs steps in parallel and replays them. `around` gets each request for steps, with their names. */
function requireSameOrder(prepare, steps, around): Promise<void> {
  return scenario(
    async (context) => {
      const { client, wait } = context;
      aroundRequests(
        context,
        ({ method, request }, send) =>
          method === storeStepsMethod.name
            ? around(request.steps.map(({ name }) => name).join(), send, wait)
            : send(),
      );
      const orders = client.workflow("orders", { version: 1 });
      const runs: string[][] = [];
      orders.process(async (job) => {
        await prepare(job);
        const order: string[] = [];
        const run = ([name, work]) => job.step(name, () => work(wait)).then(() => order.push(name));
        await Promise.all(Object.entries(steps).map(run));
        runs.push(order);
        await job.sleep("replay", 5_000);
      }, QUIET);
      await (await orders.add(1)).result();
      assertEquals(runs, [runs[0], runs[0]]);
    },
    undefined,
    ONE_SERVER,
  );
}

Deno.test("a step does not overtake one that waits for room, if their response is lost", () => {
  let isLost = false;
  return requireSameOrder(
    async (job) => {
      for (const at of [0, 1]) await job.step(`page ${at}`, () => pageOf(at, 250_000));
    },
    { large: () => pageOf(2, 50_000), small: () => 1 },
    async (names, send, wait) => {
      if (names === "large,small" && !isLost) {
        isLost = true;
        await send();
        await wait(500);
      }
      return await send();
    },
  ).then(() => assertEquals(isLost, true));
});

Deno.test("a step does not overtake an uploaded one with which it shares a request", () => {
  const requests: string[] = [];
  return requireSameOrder(
    () => {},
    {
      slow: () => 1,
      large: () => pageOf(0, 300_000),
      small: (wait) => wait(2_000).then(() => 2),
    },
    async (names, send, wait) => {
      requests.push(names);
      if (names === "slow") await wait(3_000);
      return await send();
    },
  ).then(() => assertEquals(requests.includes("large,small"), true));
});
