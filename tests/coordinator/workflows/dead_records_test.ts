/** These tests let jobs with steps die, and check that everybody is warned long before a queue stops. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { statusLines, statusObject } from "../../../lib/cli/shared/cluster_view.ts";
import { readContacts, readStatus } from "../../../lib/monitor/explain/collect_evidence.ts";
import { MAX_QUEUES } from "../../../lib/coordinator/jobs/job_metrics.ts";
import { stepFamilies } from "../../../lib/coordinator/workflows/step_metrics.ts";
import { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import { readFindings } from "../../../lib/verify/sim/mix/findings.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

/** The share has room for the steps of about 40 jobs. */
async function start(names, seed = 1) {
  const memory = { budgets: [8 * 2 ** 20], shares: ["job_records"] };
  const cluster = await VirtualCluster.start(seed, { managers: 1, brokers: 1, memory });
  const lines = [];
  const warn = (line) => lines.push(line);
  const { client } = new ClientProcess(cluster.deployment, "app", cluster.random.fork(), { warn });
  const queues = names.map((name) => client.queue(name, { steps: true, retries: 0 }));
  for (const queue of queues) {
    queue.process(async (job) => {
      await job.step("load", () => "x".repeat(4_000));
      if (job.data === "sleeps") await job.sleep("a day", 86_400_000);
      throw new Error("it broke");
    }, { concurrency: 1, onError() {} });
  }
  const add = async (count, data) => {
    const jobs = new Array(count).fill({ data });
    await cluster.settle(Promise.all(queues.map((queue) => queue.addMany(jobs))));
    await cluster.run(16_000);
  };
  const codes = async () =>
    (await cluster.settle(readFindings({ client }))).map(({ code }) => code)
      .filter((code) => code.includes("_records_"));
  return { cluster, client, queues, lines, add, codes };
}

// The seed decides whether the records grow between two measurements of the limits.
const FOUR_QUEUES = [1, 4, 6, 7, 8, 9].map((seed) => [["a", "b", "c", "d"], seed]);

for (const [names, seed] of [[["a"], 1], ...FOUR_QUEUES]) {
  Deno.test(`the dead jobs of queues ${names} cause one warning each, halfway to the stop (seed ${seed})`, async () => {
    const { lines, add, codes } = await start(names, seed);
    await add(12 / names.length, "dies");
    assertEquals([await codes(), lines], [[], []]);
    await add(4 / names.length, "dies");
    assertEquals(await codes(), names.map(() => "dead_records_large"));
    await add(12 / names.length, "dies");
    assertEquals(await codes(), names.map(() => "dead_records_large"));
    assertEquals(lines.length, names.length);
    assertMatch(lines[0], /use 5\d % of the memory that queue (\w) .* job cancel \1 --state dead/);
  });
}

Deno.test("the status warns and stays healthy, and a dead-letter topic ends the warning", async () => {
  const { cluster, client, queues: [queue], add, codes } = await start(["a"]);
  await add(20, "dies");
  const [status] = await cluster.settle(readStatus(client.managers.request.bind(client.managers)));
  const contacts = await cluster.settle(readContacts(status, client.askServer.bind(client)));
  const lines = statusLines(status, false, Infinity, null, contacts);
  assert(lines[0].startsWith("HEALTHY"));
  assertMatch(lines.join("\n"), /WARNING: Dead jobs use .* queue a [^]*job cancel a/);
  assertEquals(statusObject(status, false, null, contacts).warnings[0].code, "dead_records_large");
  await cluster.settle(client.createTopic("a.dead"));
  await cluster.settle(queue.configure({ deadLetters: "a.dead", keepDeadMs: 1_000 }));
  await cluster.run(10_000);
  assertEquals(await codes(), []);
});

Deno.test("one dead job is not blamed for the room that living ones hold", async () => {
  const { lines, add, codes } = await start(["a"]);
  await add(1, "dies");
  await add(35, "sleeps");
  assertEquals([await codes(), lines], [["job_records_large"], []]);
});

Deno.test("a queue whose dead jobs fill its room has metrics, however many queues precede it", () => {
  const partitionWith = (name, bytes) => {
    const table = { listIn: () => [{ from: 0, to: 1 }] };
    const group = { name, settings: { steps: true }, sharePartitions: [{ number: 1, table }] };
    const records = { bytes, of: () => ({}), within: () => [{ bytes, steps: [] }] };
    const outbox = { dropped: new Map(), groupBytes: new Map() };
    const sizes = { maxRecordsBytes: 100, projectedRecordsBytes: 100 };
    return {
      machine: {
        list: () => [group],
        group: () => group,
        sharePartitionsOf: () => [],
        results: { of: () => undefined },
        records,
        outbox,
      },
      limits: { ...sizes, total: () => bytes, pressureOn: () => null },
      failures: new Map(),
      postponedJobs: { countOf: () => 0, awaitingVersion: () => ({ postponed: 0 }) },
    };
  };
  const idle = Array.from({ length: MAX_QUEUES }, (_, at) => partitionWith(`idle-${at}`, 0));
  const families = stepFamilies([...idle, partitionWith("last", 50)], 0);
  assert(families.some(({ name }) => name === "trilog_jobs_dead_records_ratio"));
});
