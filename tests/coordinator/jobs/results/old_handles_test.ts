/** This test checks that the handle of an added job never refers to a job of a later queue. */

import { assertEquals } from "@std/assert";
import { failure, scenario } from "./scenario.ts";

Deno.test("no method of a handle reaches the job that has its address in a later queue", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("bills", { steps: true });
    const old = [await queue.add("ann"), ...await queue.addMany([{ data: "amy" }])];
    await queue.delete();
    const added = await queue.addMany([{ data: "bob" }, { data: "ben" }]);
    for (const [at, job] of old.entries()) {
      assertEquals(job.address, added[at].address);
      for (const method of ["status", "result", "timeline", "history"] as const) {
        await failure(job[method](), "no_such_job");
      }
      await failure(job.watch().next(), "no_such_job");
      await failure(job.signal("go"), "no_such_job");
      assertEquals(await queue.job(job.address).signal("go"), true);
    }
  }));
