/** These tests check that many workers and steps share their commits. All times are virtual. */

import { assert, assertEquals } from "@std/assert";
import { GroupChanges } from "../../../lib/coordinator/jobs/group_changes.ts";
import { DEFAULT_WORK_SETTINGS } from "../../../lib/coordinator/jobs/work_rules.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

async function startQueue(settings) {
  const cluster = await VirtualCluster.start(1, { syncMs: [5, 5] });
  const { client } = cluster.program;
  const queue = client.queue("mail", settings);
  await cluster.settle(queue.counts());
  await cluster.run(3_000);
  const durationOf = (start) => {
    const startMs = client.clock.monotonicMs();
    return cluster.settle(start().then(() => client.clock.monotonicMs() - startMs));
  };
  return { cluster, queue, durationOf };
}

Deno.test("a hundred workers start in a few times the time of one", async () => {
  const { queue, durationOf } = await startQueue({});
  const start = (length) =>
    Promise.all(Array.from({ length }, () => queue.process(() => {}).ready));
  const oneMs = await durationOf(() => start(1));
  const allMs = await durationOf(() => start(100));
  assert(allMs < 5 * oneMs, `${allMs} ms against ${oneMs} ms`);
});

Deno.test("the steps of two jobs do not wait for each other's commits", async () => {
  const { cluster, queue, durationOf } = await startQueue({ steps: true });
  const { clock } = cluster.program.client;
  queue.process(async (job) => {
    await new Promise((resolve) => clock.after(job.data, resolve));
    for (let at = 0; at < 50; at += 1) await job.step(`step ${at}`, () => at);
  }, { concurrency: 2 });
  const run = async (...delaysMs) => {
    const added = await queue.addMany(delaysMs.map((data) => ({ data })));
    await Promise.all(added.map((job) => job.result()));
  };
  await durationOf(() => run(0));
  const oneMs = await durationOf(() => run(0));
  const bothMs = await durationOf(() => run(0, 3));
  assert(bothMs < 1.3 * oneMs, `${bothMs} ms against ${oneMs} ms`);
});

Deno.test("only equal settings share an entry, and only one that follows their call", async () => {
  const written = [];
  const call = (retries) =>
    changes.change("mail", () => {}, () => [
      { kind: "set_group", group: "mail", settings: { ...DEFAULT_WORK_SETTINGS, retries } },
    ]);
  let lateCall;
  const changes = new GroupChanges({
    prepare: () => null,
    endOfHold: () => null,
    run({ settings }) {
      if (written.push(settings.retries) === 3) lateCall = call(1);
      return Promise.resolve();
    },
  });
  await Promise.all([1, 1, 2, 2, 1].map(call));
  await lateCall;
  assertEquals(written, [1, 2, 1, 1]);
});
