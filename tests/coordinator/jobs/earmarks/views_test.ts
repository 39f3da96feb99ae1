/** A job whose handler has started is running for every call, although no entry may show it yet. */

import { assertEquals } from "@std/assert";
import { ONE_SERVER } from "../../../support/backup_world.ts";
import { scenario } from "../results/scenario.ts";

const CALLS = {
  "a list": async (queue) => (await queue.list({ state: "running" })).jobs.length,
  "a list by key": async (queue) => (await queue.list({ state: "running", key: "k" })).jobs.length,
  "a search": async (queue) => (await queue.search({ state: "running" })).jobs.length,
  "the counts": async (queue) => (await queue.counts()).running,
  "a cancellation": (queue) => queue.cancel({ state: "running" }),
};

Deno.test("earmarks: every call finds a job that has just started", () =>
  scenario(
    async ({ world, client, wait }) => {
      const queue = client.queue("q");
      const found = {};
      const handle = async ({ data }) => void (found[data] = await CALLS[data](queue));
      const worker = queue.process(handle, { stopOnSignal: false });
      await worker.ready;
      for (const name of Object.keys(CALLS)) {
        await wait(1_000);
        await queue.add(name, { key: "k" });
      }
      await wait(1_000);
      await worker.stop();
      assertEquals(found, Object.fromEntries(Object.keys(CALLS).map((name) => [name, 1])));
      assertEquals(world.cluster.deployment.marks.counts.get("earmark_used"), 5);
    },
    undefined,
    ONE_SERVER,
  ));
