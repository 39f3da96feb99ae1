/** These tests check the limits, marks and invariants that a simulated deployment gives its servers. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { walkSync } from "@std/fs";
import { join } from "@std/path";
import { QUEUE_FOLDERS } from "../../../tidy/imports.ts";
import { MARKS } from "../../../../lib/base/marks.ts";
import { Prng } from "../../../../lib/base/prng.ts";
import { DEFAULT_LIMITS } from "../../../../lib/base/server_limits.ts";
import { GroupMachine } from "../../../../lib/coordinator/machine.ts";
import { drawLimits } from "../../../../lib/verify/sim/mix/limits.ts";
import { BrokenInvariant } from "../../../../lib/verify/sim/groups/oracle.ts";
import { World } from "../../../support/backup_world.ts";

const DRAWS = Array.from({ length: 200 }, (_, seed) => drawLimits(new Prng(seed)));

Deno.test("each limit is drawn as a whole number, both lowered and at its real value", () => {
  for (const [name, real] of Object.entries(DEFAULT_LIMITS)) {
    const values = DRAWS.map((limits) => limits[name]);
    assert(values.every((value) => Number.isInteger(value) && value >= 1 && value <= real), name);
    assert(values.includes(real) && values.some((value) => value <= real / 16), name);
  }
});

Deno.test("every mark is reached by exactly one branch", () => {
  const files = QUEUE_FOLDERS.flatMap((
    folder,
  ) => [...walkSync(join(import.meta.dirname!, "../../../../lib", folder), { exts: [".ts"] })]);
  const used = files.flatMap(({ path }) =>
    [...Deno.readTextFileSync(path).matchAll(/\?\.reach\(\s*"(\w+)"/g)].map(([, mark]) => mark)
  );
  assertEquals(used.sort(), Object.keys(MARKS).sort());
});

Deno.test("servers obey lowered limits, also after a restart, and mark the branches", async () => {
  const limits = { jobIds: 2, stepsPerJob: 1, listedJobs: 1 };
  const world = await World.start(1, { managers: 1, brokers: 1, segmentBytes: 1_024, limits });
  const queue = world.client.queue("a");
  const jobs = await world.settle(Promise.all(["x", "y"].map((id) => queue.add(id, { id }))));
  world.cluster.deployment.crash(world.cluster.deployment.brokers[0], "kill", 10);
  await assertRejects(() => world.settle(queue.add("z", { id: "z" })), Error, "2 job ids");
  const worker = queue.process(async (job) => {
    for (const name of ["first", "second"]) await job.step(name, () => 1);
  }, { onError() {} });
  const results = await world.settle(Promise.allSettled(jobs.map((job) => job.result())));
  assertEquals(results.map(({ status }) => status), ["rejected", "rejected"]);
  await world.settle(worker.stop());
  const { marks } = world.cluster.deployment;
  assertEquals(marks.counts.get("step_limit_exceeded"), 2);
  assert(marks.unreached().includes("log_salvaged"));
});

Deno.test("a broken invariant of a coordinator ends the run at its next round", async () => {
  const world = await World.start(1, { managers: 1, brokers: 1 });
  const queue = world.client.queue("a");
  await world.settle(queue.add(1));
  for (const { machine } of world.cluster.deployment.brokers[0].replicas()) {
    if (machine instanceof GroupMachine) machine.records.bytes += 1;
  }
  queue.process(() => {});
  const result = queue.add(2).then((job) => job.result());
  await assertRejects(() => world.settle(result), BrokenInvariant, "the size of all records");
});
