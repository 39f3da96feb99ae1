/** These tests fill a topic in each way that has no bound by default, and read the remedy. */

import { assertEquals, assertMatch } from "@std/assert";
import { readContacts, readStatus } from "../../../lib/monitor/explain/collect_evidence.ts";
import { explainDisks } from "../../../lib/monitor/explain/findings/disk_findings.ts";
import { evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { allJobReports } from "../../../lib/monitor/explain/reports/job_reports.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

const MIB = 2 ** 20;
const CASES = [
  [
    "plain",
    /4 dead jobs/,
    "topic create plain.dead --retention-bytes 2MiB && " +
    "group set plain --dead-letters plain.dead --keep-dead 1h",
  ],
  ["plain", /4 dead jobs/, "job cancel plain --state dead --topic plain", { isFull: true }],
  ["flows", /4 dead jobs/, "job cancel flows --state dead --topic flows"],
  ["letters", /the dead letters of flows/, "topic alter letters --retention-bytes 4MiB"],
  ["ends", /the outcomes of flows/, "topic alter ends --retention-bytes 4MiB"],
  ["kept", /stay when they are finished/, "topic alter kept --until-done on"],
  ["waiting", /1 unfinished job/, "explain waiting"],
  ["stream", /stream \(16MiB$/, "topic alter stream --retention-bytes 4MiB"],
  ["stream", /stream \(16MiB$/, "topic describe stream", { hasGrown: false }],
  ["plain", /4 dead jobs/, "topic describe plain", { hasGrown: false }],
  ["flows", /4 dead jobs/, "topic describe flows", { hasGrown: false }],
  ["kept", /stay when they are finished/, "topic describe kept", { hasGrown: false }],
  ["waiting", /1 unfinished job/, "explain waiting", { hasGrown: false }],
  ["stream", /hold only 16/, undefined, { freeMib: 900 }],
  ["plain", /hold only 1/, undefined, { sizeMib: 1, freeMib: 0, isFull: true }],
  ["plain", /plain \(60MiB$/, "explain plain", { sizeMib: 60, isFull: true }],
  ["unclaimed", /no group has started/, "explain unclaimed"],
  ["waiting", /waiting \(8MiB$/, "topic describe waiting", { coordinator: null }],
  ["waiting", /waiting \(8MiB$/, "topic describe waiting", { coordinator: "silent" }],
];

Deno.test("a filling disk is explained by its largest topic, with a complete command", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const { client } = cluster.program;
  await cluster.settle(
    Promise.all([cluster.createTopic("kept"), cluster.createTopic("stream", 2)]),
  );
  const flows = { steps: true, deadLetters: "letters", outcomes: "ends" };
  for (const [name, settings] of Object.entries({ plain: {}, kept: {}, flows })) {
    const queue = client.queue(name, { ...settings, retries: 0 });
    queue.process(() => Promise.reject(new Error("it broke")), { onError() {} });
    await cluster.settle(queue.addMany([1, 2, 3, 4].map((data) => ({ data }))));
  }
  await cluster.settle(client.queue("waiting").add(1));
  await cluster.settle(client.createTopic("unclaimed", { untilDone: true }));
  await cluster.settle(client.enqueue("unclaimed", 1));
  await cluster.run(5_000);
  const [status] = await cluster.settle(readStatus(client.managers.request.bind(client.managers)));
  const reported = await cluster.settle(readContacts(status, client.askServer.bind(client)));
  const contact = reported.get("b1");
  for (const [topic, holds, expected, state = {}] of CASES) {
    const { sizeMib = 8, freeMib = 4, isFull = false, hasGrown = true, coordinator } = state;
    const isReported = coordinator === undefined;
    const partitions = status.partitions.map((one) => {
      if (one.topic === topic) return { ...one, sizeBytes: sizeMib * MIB };
      return isReported ? one : { ...one, leader: coordinator };
    });
    const disk = { ...contact.disk, isFull, growingTopic: hasGrown ? topic : undefined };
    const contacts = new Map([["b1", { ...contact, disk, freeBytes: freeMib * MIB }]]);
    const observed = { contacts, jobs: allJobReports(isReported ? [contact] : []) };
    const [{ fact, advice, command }] = explainDisks(
      evidenceOf({ ...status, partitions }, observed),
    );
    if (expected?.includes("--retention-bytes 4MiB")) assertMatch(advice, /DURATION --bootstrap/);
    assertMatch(fact.split(")")[0], holds);
    assertEquals(command?.replaceAll(/trilog | --bootstrap \S+/g, ""), expected);
  }
});

Deno.test("a disk that large values fill is explained by the queue whose jobs keep them", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const { client } = cluster.program;
  const agents = client.workflow("agents", { version: 1, retries: 0 });
  agents.process(async (job) => {
    await job.step("page", () => "x".repeat(job.data * MIB - 2));
    if (job.data === 1) await job.waitFor("go");
    throw new Error("it broke");
  }, { onError() {} });
  await cluster.settle(agents.addMany([1, 4].map((data) => ({ data }))));
  await cluster.run(10_000);
  const [status] = await cluster.settle(readStatus(client.managers.request.bind(client.managers)));
  const reported = await cluster.settle(readContacts(status, client.askServer.bind(client)));
  const contact = reported.get("b1");
  const full = { ...contact, disk: { ...contact.disk, isFull: true }, freeBytes: 0 };
  const observed = { contacts: new Map([["b1", full]]), jobs: allJobReports([contact]) };
  const [{ fact, command }] = explainDisks(evidenceOf(status, observed));
  assertMatch(
    fact,
    /large values of steps, above all for the jobs of agents \(5MiB, with 4MiB in dead/,
  );
  assertMatch(command, /^trilog job list agents --state dead/);
});
