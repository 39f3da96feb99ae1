/** These tests evaluate the alert rules and the dashboard's queries with Prometheus's promtool. */

import { assert, assertEquals } from "@std/assert";
import { basename, join } from "@std/path";
import { METRICS } from "../../../lib/base/metric_catalog.ts";
import {
  eventually,
  freeAddress,
  type Harness,
  ROOT,
  skippedIf,
} from "../../../tools/harness/harness.ts";
import { execute, findProgram } from "../../../tools/harness/programs.ts";
import {
  ALERT_CASES,
  DEFAULT_LABELS,
  MINUTES,
  type Situation,
} from "../../reference/alert_cases.ts";
import { allAlerts, RULES_FILE } from "../../../tools/reference/alerts.ts";
import { PROMETHEUS_CONFIGURATION } from "../../../tools/reference/metrics.ts";
import { dashboardQueries, labelsOf } from "../../../tools/reference/queries.ts";
import { IS_FULL_SWEEP } from "../../runner/sweeps.ts";

const promtool = findProgram("promtool");
const { test } = skippedIf(promtool === null);
const RULES = join(ROOT, RULES_FILE);

async function assertAccepted(...args: string[]): Promise<void> {
  const { success, printed } = await execute([promtool!, ...args], { timeoutMs: 120_000 });
  assert(success, printed);
}

/** Runs `promtool test rules`, which reads JSON because that is a subset of YAML. */
async function assertTestsPass(harness: Harness, ruleFiles: string[], tests: object[]) {
  const path = harness.temporaryPath("tests.json");
  const file = { rule_files: ruleFiles, evaluation_interval: "1m", tests };
  Deno.writeTextFileSync(path, JSON.stringify(file));
  await assertAccepted("test", "rules", path);
}

/**
 * Returns the input of a test, with all the labels that servers give each series. Prometheus scrapes
 * two managers, so a series arrives twice unless it names its `instance`. Each target also has a
 * label `pod`, as in Kubernetes. A label without another value gets the one that the alert should have.
 */
function inputOf(situation: Situation, ofAlert = ""): object[] {
  const expected = labelsIn(ofAlert);
  return Object.entries(situation).flatMap(([series, values]) => {
    const [name] = series.split("{");
    const given = labelsIn(series);
    const labels = labelsOf(name);
    assert(labels !== null && given.keys().every((key) => labels.includes(key)), series);
    return (given.has("instance") ? [given.get("instance")] : ["a", "b"]).map((instance) => {
      const valueOf = (label: string) =>
        label === "instance"
          ? instance
          : given.get(label) ?? DEFAULT_LABELS[label] ?? expected.get(label) ?? "0";
      const pairs = labels.map((label) => `${label}="${valueOf(label)}"`);
      return { series: `${name}{${pairs.join(",")},pod="${instance}"}`, values };
    });
  });
}

function labelsIn(text: string): Map<string, string> {
  return new Map([...text.matchAll(/(\w+)="(.*?)"/g)].map(([, key, value]) => [key, value]));
}

function check(expr: string, samples: readonly { labels: string; value: number }[]): object {
  return { expr, eval_time: `${MINUTES}m`, exp_samples: samples };
}

test("promtool accepts the rules, and the configuration in docs/reference/metrics.md", async (harness) => {
  await assertAccepted("check", "rules", RULES);
  const directory = harness.temporaryDirectory();
  Deno.copyFileSync(RULES, join(directory, basename(RULES)));
  Deno.writeTextFileSync(join(directory, "prometheus.yml"), PROMETHEUS_CONFIGURATION);
  await assertAccepted("check", "config", join(directory, "prometheus.yml"));
});

/** Returns a file with only one rule of `RULES`, because promtool evaluates all rules in each case. */
function fileWithRule(harness: Harness, name: string): string {
  const parts = Deno.readTextFileSync(RULES).split(/^(?= +- (?:alert|name): )/m);
  const rule = parts.find((part) => part.trimStart().startsWith(`- alert: ${name}\n`));
  const path = harness.temporaryPath("rule.yml");
  Deno.writeTextFileSync(path, `groups:\n  - name: trilog\n    rules:\n${rule}`);
  return path;
}

test("each alert fires once for its problem, and otherwise stays silent", async (harness) => {
  for (const { name, severity, summary } of allAlerts()) {
    const { fires, alsoFires = [], labels, silent } = ALERT_CASES[name];
    for (const label of summary.match(/(?<=\$labels\.)\w+/g) ?? []) {
      assert(`job=,${labels}`.includes(`${label}=`), `the summary of ${name} needs ${label}`);
    }
    const firing = `alertname="${name}",alertstate="firing"`;
    const alert = `ALERTS{${firing},severity="${severity}",job="trilog",${labels}}`;
    const tests = [fires, ...alsoFires, ...silent].map((situation, at) => ({
      name: `${name} ${silent.includes(situation) ? "is silent" : "fires"} in case ${at}`,
      interval: "1m",
      input_series: inputOf(situation, labels),
      promql_expr_test: [
        check(`ALERTS{${firing}}`, silent.includes(situation) ? [] : [{ labels: alert, value: 1 }]),
      ],
    }));
    await assertTestsPass(harness, [IS_FULL_SWEEP ? RULES : fileWithRule(harness, name)], tests);
  }
});

test("each query of the dashboard has a result, which a second target does not change", async (harness) => {
  const series = Object.entries(METRICS).flatMap(([name, { type }]) =>
    type === "histogram" ? ["1", "+Inf"].map((le) => `${name}_bucket{le="${le}"}`) : [name]
  );
  // The cluster `trilog` is scraped at two managers, and the cluster `single` at one.
  const ofSingle = (one: string) => `${one}{job="single",instance="a"}`.replace("}{", ",");
  const values = `2+60x${MINUTES}`;
  const situation = [...series, ...series.map(ofSingle)].map((one) => [one, values]);
  const checks = dashboardQueries().filter(({ expression }) => expression.includes("("))
    .map(({ expression }) => {
      const forJob = (job: string) =>
        expression.replaceAll("$job", job).replaceAll(/\$(topic|group)\b/g, ".*")
          .replaceAll("$__rate_interval", "5m");
      const isEqual = `sum(${forJob("trilog")}) == bool sum(${forJob("single")})`;
      return check(isEqual, [{ labels: "{}", value: 1 }]);
    });
  assert(checks.length > 20);
  const input = inputOf(Object.fromEntries(situation));
  await assertTestsPass(harness, [], [
    { interval: "1m", input_series: input, promql_expr_test: checks },
  ]);
});

test("a real server's metrics pass promtool's checks and match their declarations", async (harness) => {
  const address = freeAddress();
  harness.start("server", "--listen", address, "--data", harness.temporaryPath("data"));
  const get = async (path: string, init?: RequestInit) => {
    const response = await fetch(`http://${address}${path}`, init);
    const text = await response.text();
    assert(response.ok, text);
    return text;
  };
  const send = (method: string, path: string, body: object) =>
    eventually(path, () => get(path, { method, body: JSON.stringify(body) }));
  await eventually("the server", () => get("/health/ready"));
  await send("POST", "/topics", { name: "mail", retention_seconds: 3_600 });
  await send("POST", "/topics/mail/messages", { text: "hello" });
  await send("PUT", "/groups/senders", { topics: ["mail"] });
  await send("PUT", "/kv/mode", { value: "on" });
  const text = await eventually("the metrics of jobs", async () => {
    const text = await get("/metrics");
    assert(/^trilog_jobs\{.*state="dead"/m.test(text) && text.includes("trilog_store_keys"));
    return text;
  });
  const { code, stderr } = await harness.runWith(promtool!, ["check", "metrics"], text);
  assertEquals(code, 0, stderr);
  for (const [line, name, pairs] of text.matchAll(/^(\w+)\{(.*)\} /gm)) {
    const labels = ["job", "instance", ...pairs.match(/\w+(?==")/g)!];
    assertEquals(labels, labelsOf(name), line);
  }
});
