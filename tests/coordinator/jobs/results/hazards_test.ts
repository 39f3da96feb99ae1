/** These tests check results under wrong clocks, on full disks, and in a queue of SQS. */

import { assert, assertEquals } from "@std/assert";
import { MAX_STEP_MS } from "../../../../lib/consensus/multiraft/time/log_clock.ts";
import { VirtualCluster } from "../../../support/virtual_cluster.ts";
import { TestQueue } from "../../sqs_queues/queue_world.ts";
import { failure } from "./scenario.ts";

const HOUR_MS = 3_600_000;

async function startServer() {
  const growth = { initialMembers: 1 };
  const timing = { heartbeatMs: 250, electionTimeoutMs: 1_000 };
  const options = { ...timing, managers: 0, brokers: 1, growth, isUpgraded: false };
  const cluster = await VirtualCluster.start(1, options);
  return { cluster, client: cluster.program.client, server: cluster.deployment.machines[0] };
}

Deno.test("a clock that is briefly ahead deletes no results and no dead jobs", async () => {
  const { cluster, client, server } = await startServer();
  const restart = async (clockChangeMs: number) => {
    server.stop("kill");
    server.jumpClock(clockChangeMs);
    server.start();
    await cluster.run(15_000);
  };
  const settings = { keepResultsMs: 60_000, keepDeadMs: HOUR_MS, retries: 0, deadLetters: "dead" };
  const queue = client.queue("q", settings);
  queue.process(({ data }) => data || Promise.reject(new Error("empty")), { onError() {} });
  const run = (data) => cluster.settle(queue.add(data).then((job) => job.result()));
  const states = () =>
    cluster.settle(Promise.all(
      [0, 1, 2].map(async (offset) => (await queue.job(`q/0/${offset}`).status()).state),
    ));
  await run("before");
  await failure(run(""), "job_failed");
  await cluster.run(1_000);
  await restart(24 * HOUR_MS);
  await run("during");
  assertEquals(await states(), ["done", "dead", "done"]);
  await restart(-24 * HOUR_MS);
  assertEquals(await states(), ["done", "dead", "done"]);
  assertEquals((await cluster.settle(queue.counts())).dead, 1);
  await cluster.run(70_000);
  assertEquals(await states(), ["forgotten", "dead", "forgotten"]);
  assertEquals((await cluster.settle(queue.statistics())).results, 0);
});

Deno.test("large results do not stop the jobs of a full disk, and their waiters get them", async () => {
  const options = { managers: 1, brokers: 1, segmentBytes: 256 * 1024, retentionEveryMs: 500 };
  const cluster = await VirtualCluster.start(1, options);
  const { program: { client }, deployment: { brokers: [{ disk }] } } = cluster;
  await cluster.settle(client.createTopic("ballast"));
  for (let at = 0; at < 24; at += 1) {
    await cluster.settle(client.enqueue("ballast", new Uint8Array(128 * 1024)));
  }
  const queue = client.queue("q", { history: false });
  const jobs = await cluster.settle(
    queue.addMany(Array.from({ length: 60 }, (_, data) => ({ data }))),
  );
  await cluster.run(1_000);
  disk.fill(0);
  const valueOf = (data) => `${data}`.padEnd(60_000);
  const results = Promise.all(jobs.map((job) => job.result({ timeoutMs: 30_000 })));
  await cluster.run(500);
  queue.process(({ data }) => valueOf(data), { concurrency: 2 });
  assert((await cluster.settle(results)).every((value, at) => value === valueOf(at)));
  const { results: stored, evictedResults } = await cluster.settle(queue.statistics());
  assert(stored > 0 && evictedResults > 0 && stored + evictedResults === 60);
  await failure(cluster.settle(jobs[59].result()), "forgotten");
  disk.setCapacity(null);
  await cluster.run(12_000);
  const { address } = await cluster.settle(queue.add(60));
  await cluster.run(500);
  assertEquals(await cluster.settle(queue.job(address).result()), valueOf(60));
});

Deno.test("the messages of an SQS queue have results and timings", async () => {
  const queue = await TestQueue.start();
  const { world, world: { client } } = queue;
  const jobs = client.jobs("sqs.mail");
  await world.settle(jobs.configure({ keepResultsMs: HOUR_MS }));
  await world.settle(client.enqueue("mail", "text", { id: "a" }));
  const [message] = await queue.receive();
  await world.cluster.run(2_000);
  await queue.delete(message);
  const { state, runMs } = await world.settle(jobs.job({ id: "a" }).status());
  const { waitingMs, runningMs } = await world.settle(jobs.statistics());
  assertEquals([state, waitingMs?.samples, runningMs?.p50], ["done", 1, runMs]);
  assert(runMs >= 2_000);
});

Deno.test("after a time step, the expiry of older results spares the earliest backdated ones", async () => {
  const { cluster, client, server } = await startServer();
  const queue = client.queue("q", { keepResultsMs: 2 * HOUR_MS, history: false });
  queue.process(({ data }) => data);
  const run = (data) => cluster.settle(queue.add(data).then((job) => job.result()));
  await run("older");
  await cluster.run(3 * MAX_STEP_MS);
  await run("backdated");
  // The backdated interval begins `MAX_STEP_MS` before the jump, so this result is at its start.
  await cluster.run(MAX_STEP_MS - 2_000);
  server.jumpClock(9 * HOUR_MS);
  await cluster.run(2_000);
  server.skipTime(HOUR_MS);
  await cluster.run(10_000);
  const states = await cluster.settle(Promise.all(
    [0, 1].map(async (offset) => (await queue.job(`q/0/${offset}`).status()).state),
  ));
  assertEquals(states, ["forgotten", "done"]);
  assertEquals((await cluster.settle(queue.statistics())).results, 1);
});
