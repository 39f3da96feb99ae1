/** These tests check in which order a filling disk stops its writers, and when its margin begins. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { readContacts, readStatus } from "../../lib/monitor/explain/collect_evidence.ts";
import { evidenceOf } from "../../lib/monitor/explain/evidence.ts";
import { explainServerMetrics } from "../../lib/monitor/explain/findings/diagnoses.ts";
import { allJobReports } from "../../lib/monitor/explain/reports/job_reports.ts";
import { parseDuration, parseSize } from "../../lib/base/text/units.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const [KIB, MIB] = [2 ** 10, 2 ** 20];
const MARGIN = 4 * MIB;

async function start(brokers: number, { hasGroup = true, ...more } = {}) {
  const sizes = { segmentBytes: 256 * KIB, journalBytes: 0, diskMarginBytes: MARGIN };
  const cluster = await VirtualCluster.start(1, {
    managers: 1,
    brokers,
    retentionEveryMs: 500,
    ...sizes,
    ...more,
  });
  const { program: { client }, deployment: { brokers: machines } } = cluster;
  await cluster.settle(client.createTopic("logs"));
  if (hasGroup) await cluster.settle(client.queue("mail").add(0));
  await cluster.run(3_000);
  const producer = client.producer({ deliveryMs: 3_000, lingerMs: 0 });
  const send = async (topic: string, bytes = 1) => {
    for (let left = bytes; left > 0; left -= 32 * KIB) {
      await cluster.settle(producer.send(topic, { value: new Uint8Array(32 * KIB) }));
    }
  };
  const leave = async (bytes: number, filled = machines) => {
    for (const { disk } of filled) disk.fill(Math.floor(bytes));
    await cluster.run(1_500);
  };
  const findings = async (code: string) =>
    explainServerMetrics(await cluster.settle(readEvidence(client))).filter((one) =>
      one.code === code
    );
  const finding = async (code: string) => (await findings(code))[0];
  return { cluster, client, machines, send, leave, finding, findings };
}

async function readEvidence(client) {
  const [status] = await readStatus(client.managers.request.bind(client.managers));
  const contacts = await readContacts(status, client.askServer.bind(client));
  return evidenceOf(status, { contacts, jobs: allJobReports(contacts.values()) });
}

function limitIn({ command }) {
  const [, kind, value] = /--retention-(\w+) (\S+)/.exec(command);
  return kind === "time"
    ? { retentionMs: parseDuration(value) }
    : { retentionBytes: parseSize(value) };
}

for (const brokers of [1, 3]) {
  Deno.test(`a runaway stream leaves half the margin to jobs and keys on ${brokers}, also after a restart`, async () => {
    const { cluster, client, machines, send, leave, finding } = await start(brokers);
    await leave(MARGIN + MIB);
    await assertRejects(() => send("logs", 2 * MIB), Error, "margin for jobs and keys");
    for (const machine of machines) cluster.deployment.crash(machine, "kill", 100);
    await cluster.run(8_000);
    await send("mail", MARGIN / 2);
    await cluster.settle(client.kv.set("key", "value"));
    await assertRejects(() => send("logs"), Error, "margin for jobs and keys");
    assertMatch((await finding("disk_refuses_data")).text, /still accepts jobs/);
    await assertRejects(() => send("mail", MIB), Error, "margin for finishing jobs");
  });
}

Deno.test("brokers without a replica of the group's coordinator accept its jobs", async () => {
  const { cluster, client, send, leave } = await start(5);
  await cluster.settle(client.createTopic("wide", { partitions: 5 }));
  await cluster.settle(client.jobs("wide").configure({ topics: ["wide"] }));
  await leave(0.7 * MARGIN);
  await assertRejects(() => send("logs"), Error, "margin");
  const producer = client.producer({ deliveryMs: 1_000 });
  for (const partition of [0, 1, 2, 3, 4]) {
    await cluster.settle(producer.send("wide", { value: new Uint8Array(1), partition }));
  }
});

Deno.test("a follower lags on a stream only while the others commit without it", async () => {
  const { cluster, client, machines, send, leave } = await start(3);
  const logOf = (machine) => machine.broker.servedReplica("logs", 0).replica;
  const small = machines.find((machine) => logOf(machine).isLeader);
  await leave(MARGIN, [small]);
  await send("logs", 2 * MIB);
  await leave(0.95 * MARGIN, machines.filter((machine) => machine !== small));
  await send("mail");
  assert(logOf(small).diskFull && small.disk.freeBytes() > 0.9 * MARGIN);
  const leader = machines.find((machine) => logOf(machine).isLeader);
  cluster.deployment.crash(
    machines.find((one) => one !== small && one !== leader),
    "kill",
    600_000,
  );
  await cluster.settle(client.alterTopic("logs", { retentionBytes: 256 * KIB }));
  await cluster.until("the trim commits", () => logOf(leader).store.bytes() < MIB);
});

Deno.test("a pipeline drains the backlog that has filled the disk", async () => {
  const { cluster, client, leave } = await start(1);
  const [flow, next] = [client.workflow("flow"), client.queue("next")];
  let received = 0;
  next.process(() => void (received += 1));
  for (let at = 0; at < 100; at += 1) await cluster.settle(flow.add("x".repeat(30_000)));
  await leave(0.49 * MARGIN);
  flow.process((job) => job.step("send", (step) => void step.send(next, job.data)), {
    concurrency: 10,
  });
  await cluster.until("all jobs have passed", () => received === 100);
});

Deno.test("in the last quarter, sending steps wait, explain says so, and dead letters pass", async () => {
  const { cluster, client, machines: [{ broker }], leave, finding } = await start(1);
  const [flow, doomed] = [
    client.workflow("flow"),
    client.queue("doomed", { retries: 0, deadLetters: "logs" }),
  ];
  await cluster.settle(Promise.all([flow.add(1), doomed.add(1)]));
  await leave(0.2 * MARGIN);
  const steps = [];
  flow.process(async (job) => {
    steps.push(await job.step("plain", () => "plain"));
    steps.push(await job.step("send", (step) => (step.send(client.queue("mail"), 1), "send")));
  }, { onError() {} });
  doomed.process(() => Promise.reject(new Error("it broke")), { onError() {} });
  await cluster.run(4_000);
  assertEquals([steps, broker.servedReplica("logs", 0).machine.endOffset], [["plain"], 1]);
  assertMatch((await finding("disk_refuses_data")).advice, /more data than they free/);
  await leave(0.4 * MARGIN);
  await cluster.until("the step is stored", () => steps.length === 2);
});

Deno.test("a first key refuses no stream, and the margin begins once twice as much is free", async () => {
  const { cluster, client, send, leave, finding } = await start(1, { hasGroup: false });
  await leave(0.9 * MARGIN);
  assertEquals(await finding("disk_margin_missing"), undefined);
  await cluster.settle(client.kv.set("key", "value"));
  await cluster.run(2_000);
  await send("logs");
  assert(await finding("disk_margin_missing"));
  await leave(2.1 * MARGIN);
  await leave(0.9 * MARGIN);
  await assertRejects(() => send("logs"), Error, "margin");
  await cluster.settle(client.kv.delete("key"));
  await cluster.run(61_000);
  await send("logs");
});

Deno.test("there is no margin with a size of 0", async () => {
  const { send, leave } = await start(1, { diskMarginBytes: 0 });
  await leave(0.2 * MARGIN);
  await send("logs");
});

Deno.test("a broker that stores only one job finishes it after another program has filled its disk", async () => {
  const { cluster, client, leave } = await start(1, { hasGroup: false });
  await leave(100 * MIB);
  const job = await cluster.settle(client.queue("mail").add(1));
  await cluster.run(1_000);
  await leave(0);
  client.queue("mail").process(() => "sent");
  assertEquals(await cluster.settle(job.result()), "sent");
});

Deno.test("the printed remedy frees space, however few segments the topic has", async () => {
  for (const segmentBytes of [MIB, 4.5 * MIB, 8 * MIB]) {
    const { cluster, client, send, leave, finding } = await start(1, { segmentBytes });
    await send("logs", 5 * MIB);
    await leave(0.9 * MARGIN);
    const limit = limitIn(await finding("disk_refuses_data"));
    await cluster.settle(client.alterTopic("logs", limit));
    await cluster.run(15_000);
    await send("logs");
  }
});

Deno.test("the printed remedy frees space on followers whose segments end after the leader's", async () => {
  const { cluster, client, machines, send, leave, finding } = await start(3, {
    segmentBytes: 3.25 * MIB,
  });
  await send("logs", 3 * MIB);
  machines.flatMap(({ broker }) => [...broker.hosting.served()])
    .find(({ topic, replica }) => topic === "logs" && replica.isLeader).replica.store.roll();
  await send("logs", 2 * MIB);
  await leave(0.9 * MARGIN);
  await cluster.settle(client.alterTopic("logs", limitIn(await finding("disk_refuses_data"))));
  await cluster.run(15_000);
  await send("logs");
});

/** Lets `logs` grow by 7 MiB beside a larger `archive`, until little more than the margin is left. */
async function startBesideArchive(brokers: number, diskMarginBytes = MARGIN) {
  const started = await start(brokers, { diskMarginBytes });
  const { cluster, client, send, leave } = started;
  const grow = async (topic: string, mebibytes: number) => {
    for (let round = 0; round < mebibytes; round += 1) {
      await send(topic, MIB);
      await cluster.run(1_500);
    }
  };
  await cluster.settle(client.createTopic("archive"));
  await send("archive", 12 * MIB);
  await leave(diskMarginBytes + 11 * MIB);
  await grow("logs", 7);
  return { ...started, grow };
}

Deno.test("the printed remedy limits the topic that has filled the disk, also after jobs have used the margin", async () => {
  const margin = 20 * MIB;
  const { cluster, send, leave, finding, grow } = await startBesideArchive(1, margin);
  await assertRejects(() => send("logs", 5 * MIB), Error, "margin");
  await cluster.run(30_000);
  await leave(0.95 * margin);
  await grow("mail", 8);
  const { fact, command } = await finding("disk_refuses_data");
  assertMatch(fact, /largest topics are archive .* but logs has taken/);
  assertMatch(command, /topic alter logs --retention-bytes/);
});

Deno.test("the topic that has filled a disk stays named after a limit has freed space", async () => {
  const { cluster, client, machines } = await startBesideArchive(1);
  await cluster.settle(client.alterTopic("logs", { retentionBytes: 2.5 * MIB }));
  await cluster.run(15_000);
  const { contacts } = await cluster.settle(readEvidence(client));
  assert(machines[0].broker.servedReplica("logs", 0).replica.store.bytes() < 3.5 * MIB);
  // The topic is named instead of the larger archive, but is no longer offered for deletion.
  const { enlargedTopic, growingTopic } = contacts.get(machines[0].name).disk;
  assertEquals([enlargedTopic, growingTopic], ["logs", undefined]);
});

Deno.test("the printed remedy spares the topic that was written last if another file has filled the disk", async () => {
  const { send, leave, finding, grow } = await startBesideArchive(1);
  await leave(200 * MIB);
  await send("archive", 12 * MIB);
  await grow("logs", 9);
  await leave(0.9 * MARGIN);
  assertMatch((await finding("disk_refuses_data")).command, /topic describe archive/);
});

Deno.test("a restarted broker still names the topic that has filled its disk", async () => {
  const { cluster, machines, send, leave, findings } = await startBesideArchive(1);
  await assertRejects(() => send("logs", 5 * MIB), Error, "margin");
  await leave(0.9 * MARGIN);
  cluster.deployment.crash(machines[0], "kill", 100);
  await cluster.run(8_000);
  assertMatch((await findings("disk_refuses_data"))[0].command, /topic alter logs/);
});

Deno.test("a broker that has caught up on a runaway topic gets the remedy of the other full disks", async () => {
  const { cluster, machines, send, leave, findings } = await start(3);
  cluster.deployment.crash(machines[0], "kill", 60_000);
  await cluster.run(8_000);
  await send("logs", 7 * MIB);
  await cluster.run(60_000);
  await leave(0.9 * MARGIN);
  assertEquals(machines[0].broker.space.decisions.current.grower, null);
  const commands = (await findings("disk_refuses_data")).map(({ command }) => command);
  assertEquals(
    commands.map((command) => /topic alter (\w+)/.exec(command)[1]),
    Array(3).fill("logs"),
  );
});

Deno.test("the rebuilt replicas of a dead server are not growth", async () => {
  const { cluster, machines, send, leave, findings } = await start(4, {
    maintenance: { replaceAfterMs: 20_000, rebalancing: false },
  });
  const logOf = (machine) => machine.broker.servedReplica("logs", 0)?.replica;
  const spare = machines.find((machine) => logOf(machine) === undefined);
  await send("logs", 7 * MIB);
  cluster.deployment.crash(machines.find(logOf), "kill", 3_600_000);
  await cluster.run(20_000);
  await cluster.until("the replica is rebuilt", () => logOf(spare)?.store.bytes() > 7 * MIB);
  await cluster.run(5_000);
  await leave(0.9 * MARGIN, [spare]);
  const [{ advice, command }] = await findings("disk_refuses_data");
  assertMatch(`${advice} ${command}`, /^(?!.*--retention).*topic describe logs/);
});

Deno.test("explain says when a growing topic will have filled the disk", async () => {
  const { cluster, send, leave, finding } = await start(1, { hasGroup: false });
  await leave(10 * MIB);
  for (let minute = 0; minute < 16; minute += 1) {
    await send("logs");
    await cluster.run(60_000);
  }
  assertMatch((await finding("disk_filling")).text, /will be full in 4h .* topic logs/);
});

Deno.test("a topic that has filled the disk once is forecast when it grows again", async () => {
  const { cluster, client, send, leave, finding } = await start(1, { hasGroup: false });
  await send("logs", 5 * MIB);
  await cluster.run(300_000);
  await leave(0);
  await assertRejects(() => send("logs"), Error, "full");
  await cluster.settle(client.alterTopic("logs", { retentionBytes: 256 * KIB }));
  await cluster.run(15_000);
  await cluster.settle(client.alterTopic("logs", { retentionBytes: 0 }));
  for (let minute = 0; minute < 21; minute += 1) {
    await send("logs");
    await cluster.run(60_000);
  }
  assertMatch((await finding("disk_filling"))?.text, /topic logs/);
});

Deno.test("a refused history does not fill the margin with finished jobs", async () => {
  const { cluster, client, machines: [{ broker }], leave } = await start(1);
  const queue = client.queue("kept", { history: true });
  queue.process(() => {});
  await cluster.settle(queue.add(0));
  await leave(MARGIN);
  await cluster.settle(queue.add(1));
  await cluster.run(12_000);
  for (let job = 0; job < 50; job += 1) {
    await cluster.settle(queue.add("x".repeat(64 * KIB)));
    await cluster.run(250);
    assert(broker.space.disk.freeBytes() > 0.7 * MARGIN);
  }
});
