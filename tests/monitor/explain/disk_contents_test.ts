/** These tests fill a topic in each way that has no bound by default, and read the remedy. */

import { assertEquals, assertMatch } from "@std/assert";
import { readContacts, readStatus } from "../../../lib/monitor/explain/collect_evidence.ts";
import { explainDisks } from "../../../lib/monitor/explain/disk_findings.ts";
import { evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { allJobReports } from "../../../lib/monitor/explain/job_reports.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

const MIB = 2 ** 20;
const CASES = [
  [
    "plain",
    /1 dead job/,
    "topic create plain.dead --retention-bytes 50MiB && " +
    "group set plain --dead-letters plain.dead --keep-dead 1h",
  ],
  ["plain", /1 dead job/, "job cancel plain --state dead", { isFull: true }],
  ["flows", /1 dead job/, "job cancel flows --state dead"],
  ["letters", /the dead letters of flows/, "topic alter letters --retention-bytes 400MiB"],
  ["ends", /the outcomes of flows/, "topic alter ends --retention-bytes 400MiB"],
  ["kept", /stay when they are finished/, "topic alter kept --until-done on"],
  ["waiting", /1 unfinished job/, "explain waiting"],
  ["stream", /stream \(1.56GiB$/, "topic alter stream --retention-bytes 400MiB"],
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
    await cluster.settle(queue.add(1));
  }
  await cluster.settle(client.queue("waiting").add(1));
  await cluster.run(5_000);
  const [status] = await cluster.settle(readStatus(client.managers.request.bind(client.managers)));
  const reported = await cluster.settle(readContacts(status, client.askServer.bind(client)));
  const contact = reported.get("b1");
  for (const [topic, holds, expected, state] of CASES) {
    const partitions = status.partitions
      .map((one) => one.topic === topic ? { ...one, sizeBytes: 800 * MIB } : one);
    const disk = { ...contact.disk, ...state };
    const contacts = new Map([["b1", { ...contact, disk, freeBytes: 100 * MIB }]]);
    const observed = { contacts, jobs: allJobReports([contact]) };
    const [{ fact, command }] = explainDisks(evidenceOf({ ...status, partitions }, observed));
    assertMatch(fact.split(")")[0], holds);
    assertEquals(command.replaceAll(/trilog | --bootstrap \S+/g, ""), expected);
  }
});
