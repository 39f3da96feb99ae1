/** This test checks the metrics of work groups. */

import { assertEquals } from "@std/assert";
import { workFamilies } from "../../../lib/coordinator/jobs/job_metrics.ts";
import { ask, resultOf, TAKE, WorkWorld } from "./work_world.ts";

Deno.test("metrics show a work group's jobs by state", async () => {
  const world = new WorkWorld();
  world.produce(0, null, { "trilog-not-before": "60000" });
  for (let at = 0; at < 3; at += 1) world.produce(0);
  const [job] = await ask(world, "a", { ...TAKE, maxJobs: 2 });
  await ask(world, "a", { results: [resultOf(job, "done")] });
  const families = workFamilies([{
    group: world.machine.group("g")!,
    workers: 1,
    logTimeMs: 1_100,
  }]);
  const values = families.flatMap(({ name, samples }) =>
    samples.map(({ labels, value }) => [name, ...labels.slice(2), value].join(" "))
  );
  assertEquals(values, [
    "trilog_work_jobs state waiting 0",
    "trilog_work_jobs state delayed 1",
    "trilog_work_jobs state taken 1",
    "trilog_work_jobs state dead 0",
    "trilog_work_finished_jobs_total 1",
    "trilog_work_lost_jobs_total 0",
    "trilog_work_workers 1",
  ]);
  assertEquals(workFamilies([]), []);
});
