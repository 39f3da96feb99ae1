/**
 * These tests check the alert rules and the dashboard against the declared metrics.
 * tests/integration/packaging/prometheus_test.ts evaluates them.
 */

import { assertEquals } from "@std/assert";
import { labelledMetric } from "../../lib/base/metric_catalog.ts";
import { metricsMethod } from "../../lib/protocol/mod.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { ALERT_CASES } from "./alert_cases.ts";
import { allAlerts } from "../../tools/reference/alerts.ts";
import { dashboardQueries, unknownNames } from "../../tools/reference/queries.ts";

Deno.test("every metric and label of the alert rules and of the dashboard exists", () => {
  const alerts = allAlerts().map(({ name, expression, summary }) => ({
    name,
    expression: expression.join(" "),
    template: summary,
  }));
  const unknown = [...alerts, ...dashboardQueries()]
    .flatMap((query) => unknownNames(query).map((name) => `${query.name}: ${name}`));
  assertEquals(unknown, []);
});

Deno.test("a misspelt metric or label is found", () => {
  const check = (expression: string, template = "") => unknownNames({ expression, template });
  assertEquals(check('sum by (state) (trilog_jobs{topic=~"a"})', "{{state}}"), []);
  assertEquals(check("trilog_job"), ["trilog_job"]);
  assertEquals(check("trilog_commit_seconds"), ["trilog_commit_seconds"]);
  assertEquals(check('trilog_up{topic!="a"}'), ["trilog_up topic"]);
  assertEquals(check("sum by (job, queue) (trilog_jobs)"), ["trilog_jobs queue"]);
  assertEquals(check("trilog_jobs unless on (topic) trilog_up", "{{state}}"), ["trilog_up topic"]);
  assertEquals(check("trilog_up", "{{ $labels.group }}"), ["trilog_up group"]);
});

Deno.test("every alert has a case in which it fires and one in which it stays silent", () => {
  const covered = Object.keys(ALERT_CASES).filter((name) => ALERT_CASES[name].silent.length > 0);
  assertEquals(covered.sort(), allAlerts().map(({ name }) => name).sort());
});

Deno.test("a series gets the labels of its declaration", () => {
  const { type, samples } = labelledMetric("trilog_jobs", [[["senders", "mail", "dead"], 3]]);
  const labels = ["group", "senders", "topic", "mail", "state", "dead"];
  assertEquals([type, samples], ["gauge", [{ suffix: "", labels, value: 3 }]]);
});

Deno.test("a manager that has lost its majority reports that it has no leader", async () => {
  const cluster = await VirtualCluster.start(1, { brokers: 1 });
  const [survivor, ...others] = cluster.deployment.managers;
  const hasLeader = async () => {
    const { families } = await cluster.settle(
      cluster.program.client.askServer(survivor.address, metricsMethod, { asker: "test" }, 5_000),
    );
    return families.find(({ name }) => name === "trilog_manager_has_leader")!.samples[0].value;
  };
  assertEquals(await hasLeader(), 1);
  for (const manager of others) manager.stop("kill");
  await cluster.run(5_000);
  assertEquals(await hasLeader(), 0);
});
