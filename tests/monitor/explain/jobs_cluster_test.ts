/**
 * These tests cause each problem of a job queue in a simulated cluster, and follow it through the
 * servers' metrics to the findings of `trilog explain`.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { labelOf } from "../../../lib/base/metrics.ts";
import { readContacts, readStatus } from "../../../lib/monitor/explain/collect_evidence.ts";
import { evidenceOf, type Finding } from "../../../lib/monitor/explain/evidence.ts";
import { explainCluster } from "../../../lib/monitor/explain/cluster.ts";
import { explainJobs } from "../../../lib/monitor/explain/findings/job_findings.ts";
import { allJobReports } from "../../../lib/monitor/explain/reports/job_reports.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { deadLetterLagOf } from "../../../lib/client/jobs/dead_letters.ts";
import { resolveDead } from "../../../lib/client/jobs/work_groups.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { type TopicShape, World } from "../../support/backup_world.ts";
import { FINDINGS } from "../../../lib/monitor/explain/catalog/mod.ts";

const DAY_MS = 86_400_000;

/** Starts a cluster with the topic `jobs`. Slow heartbeats make minutes of virtual time cheap. */
async function queue(seed: number, shape: TopicShape = {}): Promise<World> {
  const options = {
    managers: 1,
    retentionEveryMs: 2_000,
    heartbeatMs: 200,
    electionTimeoutMs: 1_000,
  };
  const world = await World.start(seed, options);
  await world.createTopic("jobs", { ...shape, options: { [protocol.UNTIL_DONE]: "true" } });
  return world;
}

/** Produces a job, and lets a worker of the group `g` end it with an outcome and then leave. */
async function runJob(world: World, outcome: "done" | "reject" | "retry", ordered = false) {
  await world.produce("jobs", "key=first");
  const worker = world.client.work("jobs", { group: "g", ordered });
  const job = (await world.settle(worker.next()))!;
  await world.settle(outcome === "retry" ? job.retry({ in: DAY_MS }) : job[outcome]());
  await world.settle(worker.stop());
}

async function findings(world: World, explain = explainJobs): Promise<Finding[]> {
  const { client } = world;
  const [status] = await world.settle(readStatus(client.managers.request.bind(client.managers)));
  const contacts = await world.settle(readContacts(status, client.askServer.bind(client), 5_000));
  return explain(evidenceOf(status, { contacts, jobs: allJobReports(contacts.values()) }));
}

async function texts(world: World): Promise<string[]> {
  return (await findings(world)).map(({ text }) => text);
}

/** Returns the `trilog_jobs*` metrics of all brokers, by their name and their label `state`. */
async function metrics({ cluster, client }: World): Promise<Record<string, number>> {
  const requests = cluster.deployment.brokers.filter(({ running }) => running).map(({ address }) =>
    client.askServer(address, protocol.metricsMethod, { asker: "test" }, 5_000)
  );
  const families = (await cluster.settle(Promise.all(requests))).flatMap(({ families }) =>
    families
  );
  return Object.fromEntries(
    families.filter(({ name }) => name.startsWith("trilog_jobs")).flatMap(({ name, samples }) =>
      samples.map(({ labels, value }) => [labelOf(labels, "state") || name.slice(12), value])
    ),
  );
}

function killCoordinator({ cluster }: World): Promise<void> {
  const machine = cluster.deployment.brokers.find(({ broker }) =>
    broker?.servedReplica(protocol.COORDINATOR_TOPIC, coordinatorPartitionOf("g"))?.replica.isLeader
  )!;
  cluster.deployment.crash(machine, "kill", 3_000);
  return cluster.run(8_000);
}

Deno.test("the advice for an event that needs no subscription ends its finding", async () => {
  const world = await queue(1);
  const { client } = world;
  await world.settle(client.event("jobs").publish(1));
  await world.cluster.run(61_000);
  const [{ advice }] = await findings(world);
  assertStringIncludes(advice, "`--until-done off` and a `--retention-time`");
  await world.settle(client.alterTopic("jobs", { untilDone: false, retentionMs: DAY_MS }));
  await world.settle(client.event("jobs").publish(2));
  await world.cluster.run(3_000);
  assertEquals(await texts(world), []);
});

Deno.test("an open transaction that holds up a queue is reported until it ends", async () => {
  const world = await queue(1);
  const { client } = world;
  const jobs = client.queue("jobs");
  const worker = jobs.process(() => "done");
  const end = Promise.withResolvers();
  const committed = client.transaction(async (transaction) => {
    // A transaction sends only full batches before its commit.
    const value = JSON.stringify("x".repeat(600_000));
    for (const _ of [1, 2]) await transaction.produce("jobs", { value });
    await end.promise;
  }, { timeoutMs: 600_000 });
  await world.cluster.run(3_000);
  const job = await world.settle(jobs.add(2));
  assertEquals(await texts(world), []);
  await world.cluster.run(60_000);
  assertEquals(await texts(world), [
    "Queue jobs gets no new jobs from jobs/0 until a transaction ends",
  ]);
  end.resolve();
  await world.settle(committed);
  assertEquals([await world.settle(job.result()), await texts(world)], ["done", []]);
  await world.settle(worker.stop());
});

Deno.test("jobs without a group, and then without a worker, are reported until they run", async () => {
  const world = await queue(1);
  await world.produce("jobs", "a", "b", "c");
  assertEquals(await texts(world), []);
  await world.cluster.run(61_000);
  assertStringIncludes(
    (await texts(world)).join(),
    "No queue or subscription reads the 3 jobs in jobs",
  );

  await runJob(world, "done");
  await killCoordinator(world);
  const [finding, ...others] = await findings(world);
  assertEquals([finding.text, others], ["Group g has no worker, and 3 jobs wait in jobs", []]);
  assertStringIncludes(finding.fact, "3 ready, 0 delayed, 0 running, 0 dead");
  assert((await metrics(world)).oldest_ready_seconds > 60);

  await world.settle(world.client.jobs("g").pause());
  assertEquals(await texts(world), ["Group g is paused, and 3 jobs wait in jobs"]);
  await world.settle(world.client.jobs("g").resume());

  const worker = world.client.work("jobs", { group: "g" });
  for (const _ of [1, 2, 3]) await world.settle((await world.settle(worker.next()))!.done());
  assertEquals(await texts(world), []);
});

Deno.test("the large values of a waiting job cause no finding", async () => {
  const world = await queue(8);
  const agents = world.client.workflow("agents", { version: 1 });
  agents.process(async (job) => {
    await job.step("page", () => "x".repeat(job.data));
    await job.waitFor("go");
  });
  const textsWith = async (bytes: number) => {
    await world.settle(agents.add(bytes));
    await world.cluster.run(70_000);
    const all = [...await findings(world), ...await findings(world, explainCluster)];
    return all.map(({ text }) => text);
  };
  assertEquals(await textsWith(1), await textsWith(300_000));
  assertEquals((await metrics(world)).without_group, undefined);
});

Deno.test("a topic is not said to lack a group while a coordinator does not respond", async () => {
  const world = await queue(7);
  await world.produce("jobs", "a");
  await world.cluster.run(11_000);
  assertEquals((await metrics(world)).without_group, 1);
  const queueClient = world.leaderOf("jobs")!.machine.broker!["client"];
  const send = queueClient.partitionRequest.bind(queueClient);
  queueClient.partitionRequest = (topic, partition, ...rest) =>
    partition === 5 ? Promise.reject(new Error("no response")) : send(topic, partition, ...rest);
  assertEquals(await metrics(world), {});
});

Deno.test("the metrics count every state, and a dead job is reported until it is retried", async () => {
  const world = await queue(2, { partitions: 2 });
  for (const outcome of ["done", "reject", "retry"] as const) await runJob(world, outcome);
  await world.produce("jobs", "running");
  const worker = world.client.work("jobs", { group: "g" });
  await world.settle(worker.next());
  const {
    since_death_seconds: sinceDeath,
    since_request_seconds: sinceRequest,
    recent_completions: _completions,
    recent_failures: _failures,
    waiting_seconds: _waiting,
    running_seconds: _running,
    group_age_seconds: _age,
    ...values
  } = await metrics(world);
  assert(sinceDeath < 60 && sinceRequest < 60);
  assertEquals(values, {
    ...{
      ready: 0,
      delayed: 1,
      suspended: 0,
      recent_suspensions: 0,
      blocked: 0,
      running: 1,
      dead: 1,
      unscanned: 0,
    },
    ...{ completed_total: 1, failed_attempts_total: 2 },
    ...{ cancelled_total: 0, superseded_total: 0, expired_total: 0, lost_total: 0 },
    ...{ oldest_ready_seconds: 0, stuck_key_seconds: 0, full_partitions: 0, workers: 1, paused: 0 },
  });
  assertStringIncludes((await texts(world)).join(), "Group g has 1 dead job in jobs");
  await world.settle(resolveDead(world.client, "g", "revive"));
  assertEquals(await texts(world), []);
});

Deno.test("retention is announced before it deletes a job, and the loss survives a failover", async () => {
  const world = await queue(3, { retentionMs: 20_000 });
  await runJob(world, "retry");
  assertEquals(await texts(world), []);
  await world.cluster.run(8_000);
  assertEquals(await texts(world), []);
  await world.cluster.run(4_000);
  assertEquals(await texts(world), [
    "Retention may delete jobs in jobs before group g has finished them",
  ]);
  await world.cluster.run(20_000);
  await killCoordinator(world);
  const [lost, ...others] = await texts(world);
  assertStringIncludes(lost, "Group g has lost 1 job in jobs");
  assertEquals(others, []);
});

Deno.test("a backlog that fills half of the size limit is announced", async () => {
  const world = await queue(4, { retentionBytes: 6_000_000 });
  await runJob(world, "done");
  await world.cluster.run(11_000);
  const producer = world.client.producer({ compression: "none" });
  const sendMegabyte = () => world.settle(producer.send("jobs", { value: "x".repeat(1_000_000) }));
  for (const _ of [1, 2]) await sendMegabyte();
  assertEquals(await texts(world), []);
  for (const _ of [3, 4, 5]) await sendMegabyte();
  assertStringIncludes((await findings(world))[0].fact, "of the size limit");
});

Deno.test("a key whose job keeps failing is reported without any earlier request for metrics", async () => {
  const world = await queue(5);
  await runJob(world, "retry", true);
  await world.produce("jobs", "key=second");
  const worker = world.client.work("jobs", { group: "g", ordered: true });
  void worker.next();
  await world.cluster.run(70_000);
  assertStringIncludes((await texts(world)).join(), "A key of group g has been stuck for 1m");
});

Deno.test("a queue has a worker for a minute after a client has asked for jobs", async () => {
  const world = await queue(8);
  await world.produce("jobs", "a", "b", "c");
  await runJob(world, "done");
  await world.cluster.run(61_000);
  assertStringIncludes((await texts(world)).join(), "Group g has no worker");
  await runJob(world, "done");
  const { workers, running, oldest_ready_seconds: oldest } = await metrics(world);
  assertEquals([workers, running, oldest > 60, await texts(world)], [0, 0, true, []]);
});

Deno.test("a queue is failing while most of its recent attempts fail", async () => {
  const world = await queue(9);
  await runJob(world, "done");
  await metrics(world);
  for (let count = 0; count < 5; count += 1) await runJob(world, "retry");
  assertEquals(await texts(world), ["Most attempts of group g in jobs fail: 5 of the last 5"]);
  for (let count = 0; count < 5; count += 1) await runJob(world, "done");
  assertEquals(await texts(world), []);
});

Deno.test("a dead letter that is refused or delayed is reported with the reason", async () => {
  const world = await queue(10);
  await world.settle(world.client.createTopic("dead", { maxMessageBytes: 2 ** 20 }));
  await world.settle(world.client.alterTopic("jobs", { maxMessageBytes: 2 ** 21 }));
  await world.settle(world.client.enqueue("jobs", "x".repeat(1_500_000)));
  const worker = world.client.work("jobs", { group: "g", deadLetters: "dead" });
  await world.settle((await world.settle(worker.next()))!.reject());
  await world.cluster.run(3_000);
  const codes = async () => (await findings(world)).map(({ code }) => code);
  assertEquals(await codes(), ["dead_letters_refused", "jobs_died"]);
  const [{ count, refused, reason }] = await world.settle(
    deadLetterLagOf(world.client, "g", 5_000),
  );
  assertEquals([count, refused], [1, 1]);
  assertStringIncludes(reason, "bytes");

  await world.settle(world.client.alterTopic("dead", { maxMessageBytes: 2 ** 21 }));
  await world.cluster.run(11_000);
  assertEquals(await codes(), ["jobs_died"]);

  await world.settle(world.client.deleteTopic("dead"));
  await world.produce("jobs", "second");
  await world.settle((await world.settle(worker.next()))!.reject());
  await world.cluster.run(61_000);
  assertEquals(await codes(), ["dead_letters_behind", "jobs_died"]);
});

Deno.test("a throttled key puts no queue behind, even behind a long job, whereas too few workers do", async () => {
  const world = await World.start(1, {
    managers: 1,
    brokers: 1,
    heartbeatMs: 200,
    electionTimeoutMs: 1_000,
  });
  const { client } = world;
  const cases = [
    ["rated", { rate: { limit: 1, periodMs: 3_600_000 } }, () => "big"],
    ["serial", { concurrency: 1 }, () => "big"],
    ["understaffed", { concurrency: 1 }, (at) => `tenant-${at % 10}`],
  ];
  for (const [name, perKey, keyOf] of cases) {
    const jobs = client.queue(name, { perKey });
    await world.settle(
      jobs.addMany(Array.from({ length: 90 }, (_, at) => ({ data: at, key: keyOf(at) }))),
    );
    jobs.process(() => sleep(client.clock, 10_000), { concurrency: 2 });
  }
  for (
    const [name, timeout] of [["hung", { timeoutMs: 0 }], ["lengthy", { timeoutMs: 7_200_000 }]]
  ) {
    const jobs = client.queue(name, { perKey: { concurrency: 1 }, ...timeout });
    await world.settle(jobs.addMany([1, 2].map((data) => ({ data, key: "big" }))));
    jobs.process(() => new Promise(() => {}), { concurrency: 2 });
  }
  await world.cluster.run(320_000);
  const found = async () => (await findings(world)).map(({ code, subject }) => [code, subject]);
  assertEquals(await found(), [["jobs_behind", "understaffed"]]);
  // Simulating the whole hour would take too long.
  const { threshold } = FINDINGS.jobs_key_held;
  FINDINGS.jobs_key_held.threshold = 300;
  const later = await found().finally(() => FINDINGS.jobs_key_held.threshold = threshold);
  assertEquals(later.filter(([code]) => code !== "jobs_behind"), [["jobs_key_held", "hung"]]);
});
