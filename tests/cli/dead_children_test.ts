/** This test checks what `trilog explain` says about the queue of a parent whose child is dead. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { withDeadChildren } from "../../lib/cli/explain/dead_children.ts";
import { PermanentError } from "../../lib/client/mod.ts";
import { readContacts, readStatus } from "../../lib/monitor/explain/collect_evidence.ts";
import { evidenceOf } from "../../lib/monitor/explain/evidence.ts";
import { explainJobs } from "../../lib/monitor/explain/findings/job_findings.ts";
import { allJobReports } from "../../lib/monitor/explain/reports/job_reports.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const ONE_SERVER = { managers: 1, brokers: 1, heartbeatMs: 200, electionTimeoutMs: 1_000 };

Deno.test("explain names a parent that waits for a repair, and no parent that was told", async () => {
  const cluster = await VirtualCluster.start(1, ONE_SERVER);
  const { client, clock } = cluster.program;
  const findings = async () => {
    await sleep(clock, 4_000);
    const ask = client.askServer.bind(client);
    const [status] = await readStatus(client.managers.request.bind(client.managers));
    const contacts = await readContacts(status, ask, 5_000);
    const jobs = await withDeadChildren(allJobReports(contacts.values()), "agents", status, ask);
    return explainJobs(evidenceOf(status, { contacts, jobs }), { topic: "agents" });
  };
  const [agents, tools] = ["agents", "tools"].map((name) => client.workflow(name, { version: 1 }));
  const workers = [
    agents.process(async (job) => {
      const [call] = await job.children("call", [tools.child(job.data)]);
      job.log(call.state);
      await job.waitFor("approved");
    }),
    tools.process((job) => {
      if (job.data === 0) throw new PermanentError("refused");
      return "x".repeat(job.data);
    }, { onError() {} }),
  ];
  await cluster.settle(agents.add(0));
  assertEquals(await cluster.settle(findings()), []);

  const parent = await cluster.settle(agents.add(100_000));
  const [{ code, text, command }] = await cluster.settle(findings());
  assertEquals(code, "children_dead");
  assertStringIncludes(text, `${parent.address} `);
  assertStringIncludes(command, "trilog job show tools tools/");
  await cluster.settle(Promise.all(workers.map((worker) => worker.stop())));
});
