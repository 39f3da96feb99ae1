/** These tests check what wrong clocks do to expiry dates, job ids and the dates of gateways. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { reportsIn } from "../../../lib/monitor/explain/collect_evidence.ts";
import { evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import {
  explainClocks,
  explainSchedules,
} from "../../../lib/monitor/explain/findings/time_findings.ts";
import {
  callCoordinatorPartition,
  coordinatorPartitionOf,
} from "../../../lib/client/connection/coordinators.ts";
import { settingsOfWork } from "../../../lib/client/jobs/work_groups.ts";
import { COORDINATOR_TOPIC, metricsMethod, restoreJobsMethod } from "../../../lib/protocol/mod.ts";
import { STORE_PARTITION } from "../../../lib/protocol/store.ts";
import { restoreKeysMethod, saveKeysMethod } from "../../../lib/protocol/backups/store_backups.ts";
import { cluster as statusOf } from "../../manager/status_fixture.ts";
import { post } from "../../../lib/verify/sim/deployment/http.ts";
import type { Machine } from "../../../lib/verify/sim/deployment/machine.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

const HOUR_MS = 3_600_000;

async function startServers(count: number) {
  const growth = { initialMembers: count };
  const timing = { heartbeatMs: 250, electionTimeoutMs: 1_000 };
  const options = { ...timing, managers: 0, brokers: count, growth, isUpgraded: false };
  const cluster = await VirtualCluster.start(1, options);
  const { client } = cluster.program;
  await cluster.settle(client.createTopic("mail", { partitions: 1 }));
  return { cluster, client, server: cluster.deployment.machines[0] };
}

/** Returns the findings about time in the metrics of all servers. */
async function findingsOf(cluster: VirtualCluster): Promise<string[]> {
  const contacts = new Map();
  for (const { name, address } of cluster.deployment.machines) {
    const { families } = await cluster.settle(
      cluster.program.client.askServer(address, metricsMethod, { asker: "" }, 5_000),
    );
    contacts.set(name, { failure: null, ageMs: 0, ...reportsIn(name, families) });
  }
  const evidence = evidenceOf(statusOf({}), { contacts });
  return [...explainClocks(evidence), ...explainSchedules(evidence)]
    .map(({ level, text }) => `${level}: ${text}`);
}

function restart(machine: Machine, clockChangeMs: number): void {
  machine.stop("kill");
  machine.jumpClock(clockChangeMs);
  machine.start();
}

Deno.test("clocks: a single server neither runs nor discards a job whose expiry it has skipped", async () => {
  const { cluster, client, server } = await startServers(1);
  const ran: string[] = [];
  const counts = async () => (await cluster.settle(client.jobs("g").describe())).counts;
  await cluster.settle(client.enqueue("mail", "valid", { expiresInMs: HOUR_MS }));
  restart(server, 2 * HOUR_MS);
  await cluster.settle(client.enqueue("mail", "plain"));
  client.process("mail", { group: "g" }, (job) => void ran.push(job.text()));
  await cluster.until("the plain job runs", () => ran.length > 0);
  await cluster.run(1_000);
  const { delayed, expired } = await counts();
  assertEquals([ran, delayed, expired], [["plain"], 1, 0]);
  await cluster.run(50_000);
  restart(server, 0);
  await cluster.run(15_000);
  assertEquals([ran, (await counts()).expired], [["plain"], 0]);
  restart(server, -2 * HOUR_MS);
  await cluster.run(30_000);
  await cluster.until("the job runs", () => ran.length > 1);
  assertEquals(ran, ["plain", "valid"]);
});

Deno.test("clocks: in a log that is ahead, a delayed job keeps its id and shows its true date", async () => {
  const { cluster, client, server } = await startServers(1);
  const group = client.jobs("g");
  restart(server, 2 * HOUR_MS);
  const worker = client.process("mail", { group: "g" }, () => {});
  await cluster.settle(client.enqueue("mail", "advances the logs", { id: "first" }));
  await cluster.run(3_000);
  await cluster.settle(worker.stop());
  restart(server, -2 * HOUR_MS);
  const dueAtMs = server.clock.wallMs() + HOUR_MS;
  const options = { id: "reminder", delayMs: HOUR_MS, uniqueForMs: 1_000 };
  await cluster.settle(client.enqueue("mail", "later", options));
  await cluster.run(5_000);
  assertEquals((await cluster.settle(client.enqueue("mail", "again", options))).duplicate, true);
  const { jobs: [job] } = await cluster.settle(group.list({ state: "delayed" }));
  assert(Math.abs(job.readyAtMs! - dueAtMs) < 15_000, `${job.readyAtMs! - dueAtMs} ms`);
});

Deno.test("clocks: a clock that is behind adds nothing to a delay or to the lifetime of an id", async () => {
  const { cluster, client, server } = await startServers(1);
  const ran: string[] = [];
  const options = { id: "reminder", delayMs: 3_000, uniqueForMs: 1_000 };
  client.process("mail", { group: "g" }, (job) => void ran.push(job.text()));
  await cluster.settle(client.enqueue("mail", "plain"));
  await cluster.until("the plain job runs", () => ran.length > 0);
  restart(server, -9_000 * HOUR_MS);
  await cluster.settle(client.enqueue("mail", "delayed", options));
  await cluster.run(2_000);
  restart(server, 9_000 * HOUR_MS);
  await cluster.until("the delayed job runs", () => ran.includes("delayed"));
  await cluster.run(10_000);
  assertEquals((await cluster.settle(client.enqueue("mail", "again", options))).duplicate, false);
});

/** Leaves the logs of topic `mail`, of group `g` and of the store two hours ahead. */
async function advanceLogs({ cluster, client, server }: Awaited<ReturnType<typeof startServers>>) {
  restart(server, 2 * HOUR_MS);
  const worker = client.process("mail", { group: "g" }, () => {});
  await cluster.settle(client.enqueue("mail", "advances the logs"));
  await cluster.settle(client.kv.set("advances", "the log", { ttlMs: 1_000 }));
  await cluster.run(3_000);
  await cluster.settle(worker.stop());
  restart(server, -2 * HOUR_MS);
}

Deno.test("clocks: in a log that is ahead, a restart delays no waiting job and inflates no age", async () => {
  const world = await startServers(1);
  const { cluster, client, server } = world;
  await advanceLogs(world);
  const group = client.jobs("g");
  const dueAtMs = cluster.program.clock.wallMs() + 60_000;
  await cluster.settle(client.enqueue("mail", "ready"));
  await cluster.settle(client.enqueue("mail", "later", { delayMs: 60_000 }));
  await cluster.run(40_000);
  restart(server, 0);
  const { jobs: [job] } = await cluster.settle(group.list({ state: "delayed" }));
  assert(Math.abs(job.readyAtMs! - dueAtMs) < 15_000, `${job.readyAtMs! - dueAtMs} ms`);
  const { oldestReadyAgeMs } = (await cluster.settle(group.describe())).counts;
  assert(oldestReadyAgeMs! < 60_000, `${oldestReadyAgeMs} ms`);
});

Deno.test("clocks: backups hold dates, which a restore converts for a log that is ahead", async () => {
  const world = await startServers(1);
  const { cluster, client } = world;
  await advanceLogs(world);
  const dateMs = cluster.program.clock.wallMs() + HOUR_MS;
  const assertIsDate = (timeMs) => assert(Math.abs(timeMs - dateMs) < 30_000, `${timeMs - dateMs}`);
  const callStore = (method, request) =>
    cluster.settle(
      client.partitionRequest(COORDINATOR_TOPIC, STORE_PARTITION, method, request, {
        deadlineMs: 20_000,
      }),
    );
  const entries = [{ key: utf8("lock"), value: utf8("x"), revision: 1, expiresAtMs: dateMs }];
  for (
    const step of [
      { op: "begin", revision: 1, isResumed: false },
      { op: "load", first: 0, entries },
      { op: "finish", keys: 1, awaitsUsers: false },
    ]
  ) await callStore(restoreKeysMethod, { step: { ...step, restoreId: "r" } });
  const saved = await callStore(saveKeysMethod, { viewId: "v", first: 0 });
  assertIsDate(saved.entries[0]?.expiresAtMs);
  assertIsDate((await cluster.settle(client.kv.get("lock")))?.expiresAtMs);
  assertIsDate((await cluster.settle(client.kv.list())).entries[0].expiresAtMs);

  const settings = await cluster.settle(settingsOfWork(client, "g"));
  await cluster.settle(client.createTopic("restored", { partitions: 1 }));
  await cluster.settle(client.enqueue("restored", "later"));
  const jobs = [{ count: 1, state: "waiting", attempts: 0, timestampMs: dateMs, details: null }];
  const page = {
    topic: "restored",
    partition: 0,
    first: 0,
    finished: 0,
    lost: 0,
    jobs,
    totals: null,
  };
  await cluster.settle(
    callCoordinatorPartition(client, coordinatorPartitionOf("g"), restoreJobsMethod, {
      group: "g",
      settings,
      page,
    }, { deadlineMs: 20_000 }),
  );
  const listed = await cluster.settle(client.jobs("g").list({ state: "delayed" }));
  assertIsDate(listed.jobs[0]?.readyAtMs);
});

Deno.test("clocks: the gateways of a server with a wrong clock use the time of the others, and it is named", async () => {
  const { cluster, server } = await startServers(3);
  for (const changeMs of [2 * HOUR_MS, -4 * HOUR_MS]) {
    restart(server, changeMs);
    await cluster.run(2_000);
    for (const process of [server.server!, server.serverOf("metadata")!]) {
      const errorMs = process.calendar.wallMs() - cluster.program.clock.wallMs();
      assert(Math.abs(errorMs) < 7_000, `${errorMs} ms`);
    }
    const [finding, ...others] = await findingsOf(cluster);
    assertMatch(
      finding,
      changeMs > 0 ? /^warning: .* s1 is .* ahead/ : /^warning: .* s1 is .* behind/,
    );
    assertEquals(others, []);
  }
});

Deno.test("clocks: a gateway that has just started waits briefly for the clocks of the others", async () => {
  const { cluster, client, server } = await startServers(3);
  const send = (json: string) =>
    post(cluster.program.sockets, server.address, "/topics/mail/messages", {
      json,
      delay_seconds: 1,
    });
  const ran: string[] = [];
  client.process("mail", { group: "g" }, (job) => void ran.push(job.text()));
  await cluster.run(2_000);
  restart(server, 2 * HOUR_MS);
  const reconnect = cluster.deployment.links.isolate("s1", ["s2", "s3"]);
  const sending = send("early");
  await cluster.run(300);
  reconnect();
  assertEquals((await cluster.settle(sending)).status, 200);
  await cluster.until("the job runs", () => ran.length > 0);
  for (const machine of cluster.deployment.machines.slice(1)) machine.stop("kill");
  restart(server, -2 * HOUR_MS);
  const invalid = post(cluster.program.sockets, server.address, "/nothing", {});
  assertEquals((await cluster.settle(invalid)).status, 404);
});

Deno.test("clocks: a schedule whose ticks were all sent early is reported", async () => {
  const { cluster, client, server } = await startServers(1);
  const schedules = client.schedules("mail");
  await cluster.settle(schedules.set("n", { cron: "*/10 * * * * *", missed: "all" }));
  restart(server, HOUR_MS / 12);
  await cluster.run(5_000);
  assertEquals(await findingsOf(cluster), []);
  restart(server, -HOUR_MS / 12);
  await cluster.run(85_000);
  assertMatch((await cluster.settle(schedules.get("n")))!.problem!, /were already sent/);
  assertMatch(String(await findingsOf(cluster)), /^trouble: Schedule n of topic mail has not/);
});
