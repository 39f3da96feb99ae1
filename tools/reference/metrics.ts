/** This module generates the reference of the metrics, the alert rules and the findings. */

import { METRIC_SUBJECTS, type MetricDeclaration } from "../../lib/base/metric_catalog.ts";
import { LATENCY_BOUNDS_SECONDS } from "../../lib/base/metrics.ts";
import { groupedNumber } from "../../lib/base/text/units.ts";
import type { FindingDefinition } from "../../lib/consensus/diagnosis/definition.ts";
import { FINDINGS } from "../../lib/monitor/explain/catalog/mod.ts";
import { MAX_GROUP_SERIES } from "../../lib/broker/monitoring/broker_metrics.ts";
import { MAX_GROUPS, MAX_QUEUES } from "../../lib/coordinator/jobs/job_metrics.ts";
import { allAlerts, CATALOG_FOLDER, RULES_FILE } from "./alerts.ts";
import * as md from "./markdown.ts";

const SOURCE = "lib/base/metric_catalog.ts";

type Subject = keyof typeof METRIC_SUBJECTS;

/** The title of each subject, followed by the text that introduces its table. */
const SECTIONS: Readonly<Record<Subject, readonly [title: string, ...text: string[]]>> = {
  servers: [
    "Servers",
    "Every server reports these metrics about itself. A server that does not answer within five",
    "seconds has `trilog_up` 0 and no other metrics.",
  ],
  cluster: [
    "The cluster",
    "Every manager reports its own view of the whole cluster, so take the `max` of these metrics",
    "and not their sum. A broker counts as dead after `--time-to-dead` without a heartbeat. Only",
    "a majority of the managers can record that, so check `trilog_manager_has_leader` too.",
  ],
  raft: [
    "Replication",
    "Each partition is one Raft group, and the managers form another. In these metrics a group is",
    "a Raft group and not a consumer group. The labels `group` and `replica` are internal ids.",
  ],
  traffic: [
    "Producing and consuming",
    "Each broker counts the requests for the partitions that it leads. Add the brokers up to get",
    "the total of the cluster.",
  ],
  partitions: [
    "Partitions",
    "Only the leader of a partition reports these metrics, so a sum counts each partition once.",
    "The metrics of compaction appear after the first compaction.",
  ],
  consumerGroups: [
    "Consumer groups",
    "The leader of each partition reports these metrics, for at most",
    `${groupedNumber(MAX_GROUP_SERIES)} pairs of a group and a partition per broker. A partition`,
    "is included once a member of the group has started to read it. The last two metrics",
    "are absent unless the group will miss messages.",
  ],
  jobs: [
    "Jobs",
    "These metrics describe the jobs of one work group in one topic. The `state` is `ready`,",
    "`delayed`, `blocked`, `running`, `suspended`, `dead`, or `unscanned` for messages that the",
    "group has not read yet. The `limit` is `time` or `bytes`. The totals survive restarts, and start again when",
    `the group is reset. A broker reports at most ${groupedNumber(MAX_QUEUES)} pairs of a group`,
    "and a topic, and prefers those that need attention.",
    "Only groups with steps have the metrics of records and of the coordinator's outbox.",
  ],
  workGroups: [
    "Work groups",
    "These metrics are less detailed than those above. The",
    "`state` is `waiting`, `delayed`, `taken` (running) or `dead`, and a suspended job counts as",
    "delayed. A broker reports at most",
    `${groupedNumber(MAX_GROUPS)} groups.`,
  ],
  store: [
    "The key-value store",
    "The server that leads the cluster's store reports these metrics, once the store is in use.",
  ],
  http: [
    "The HTTP API",
    "The first two metrics cover only the server that you scrape. The `route` is a",
    "[route](http.md) such as `GET /topics/{topic}`, or `other`. The remaining metrics describe",
    "[registered producers and consumers](http.md#registered-producers-and-consumers).",
  ],
};

/** The configuration that the page recommends. */
export const PROMETHEUS_CONFIGURATION = `scrape_configs:
  - job_name: trilog
    scrape_interval: 15s
    static_configs:
      - targets: ["127.0.0.1:9001", "127.0.0.1:9002", "127.0.0.1:9003"]
rule_files:
  - prometheus-rules.yml`;

export function metricsPage(): string {
  const subjects = Object.keys(METRIC_SUBJECTS) as Subject[];
  const sections = subjects.flatMap((subject) => {
    const [title, ...introduction] = SECTIONS[subject];
    const rows = Object.entries<MetricDeclaration>(METRIC_SUBJECTS[subject])
      .map(([name, { type, labels, help }]) => [
        md.code(name),
        type,
        labels.map(md.code).join(", "),
        md.escaped(md.described(help, `the metric ${name}`, SOURCE)),
      ]);
    const table = md.table(["metric", "type", "labels", "meaning"], rows);
    return [`## ${title}`, md.paragraph(...introduction), table];
  });
  const titles = subjects.map((subject) => SECTIONS[subject][0]);
  return md.page("Metrics", `${SOURCE} and ${CATALOG_FOLDER}`, [
    "trilog serves its metrics in Prometheus's text format. With a running `trilog server`:",
    "<!-- run: terminal 'trilog server' -->",
    "<!-- eventually -->",
    md.codeBlock(
      "console",
      "$ curl -s http://127.0.0.1:9001/metrics | grep '^trilog_up'",
      'trilog_up{server="...",role="server"} 1',
    ),
    md.paragraph(
      "[Monitoring](../operations/monitoring.md) says what to watch, and",
      "[Concepts](../glossary.md) defines the terms.",
    ),
    md.contents([
      "Scrape with Prometheus",
      "Import the Grafana dashboard",
      "Alerts",
      "Findings",
      ...titles,
    ]),
    ...scrapingBlocks(),
    ...dashboardBlocks(),
    ...alertBlocks(),
    ...findingBlocks(),
    ...sections,
  ]);
}

function scrapingBlocks(): string[] {
  const [shortest, longest] = [LATENCY_BOUNDS_SECONDS[0], LATENCY_BOUNDS_SECONDS.at(-1)];
  return [
    "## Scrape with Prometheus",
    md.paragraph(
      `Copy [${RULES_FILE}](../../${RULES_FILE}) next to your \`prometheus.yml\`, and add these`,
      "lines to that file, with the addresses of your servers:",
    ),
    md.codeBlock("yaml", PROMETHEUS_CONFIGURATION),
    md.bullets(
      "**Targets.** `trilog server` serves `/metrics` on its one port. Separate managers serve " +
        "it on their `--http` address, which starts at port 9201 for `trilog up`. Brokers need " +
        "no target.",
      "**Every target reports the whole cluster.** List several, so that monitoring continues " +
        "when one fails. Each series then arrives once from each target, so remove the " +
        "duplicates before you add series up, as in " +
        "`sum(max by (topic, partition) (trilog_partition_bytes))`. The dashboard and the rules do " +
        "that, and also work with a single target.",
      "**Labels.** In addition to the labels below, every series has `server`, the name of the " +
        "server that it comes from, and `role`, which is `server`, `manager` or `broker`. The " +
        "series of a partition or group move to another `server` when its leader changes.",
      "**Several clusters.** Give each its own `job_name`, and start that name with `trilog`.",
      "**Logins.** If the cluster has a token, save the output of `trilog token client` in a " +
        "file and add `authorization: { credentials_file: FILE }` to the job. Alternatively, " +
        "use `basic_auth` with a user, who needs no grants. With TLS, add `scheme: https` and " +
        "`tls_config: { ca_file: ca.pem }`.",
      "**Types.** A counter starts at 0 when its server starts, unless its section says " +
        "otherwise. A histogram consists of the series `_bucket`, `_sum` and `_count`, with " +
        `buckets from ${shortest} to ${longest} seconds.`,
    ),
  ];
}

function dashboardBlocks(): string[] {
  const file = "deploy/grafana-dashboard.json";
  return [
    "## Import the Grafana dashboard",
    md.paragraph(
      "In Grafana, open **Dashboards**, choose **New** and **Import**, and upload",
      `[${file}](../../${file}). Then select your Prometheus data source and your cluster at the`,
      "top of the dashboard. It shows the health of the cluster, jobs, throughput, consumer lag,",
      "latency and disk space. Tests check its queries with Prometheus's `promtool`, but the",
      "import into Grafana is not run by a test.",
    ),
  ];
}

function findingBlocks(): string[] {
  const rows = Object.entries<FindingDefinition>(FINDINGS).map(([code, finding]) => [
    md.code(code),
    finding.level,
    finding.meaning,
    finding.alert === undefined ? "" : md.code(finding.alert.name),
  ]);
  return [
    "## Findings",
    md.paragraph(
      "A finding is one statement of `trilog explain` or of the dashboard. Its JSON has a `code`",
      "and a `level`. `explain` exits with 1 for the levels `suspect` and `trouble`. The level",
      "`warning` is an advance warning, which changes neither the state `HEALTHY` nor any exit",
      "status. An alert has the same condition as its finding, but waits before it fires.",
    ),
    md.table(["code", "level", "meaning", "alert"], rows),
  ];
}

function alertBlocks(): string[] {
  const rows = allAlerts().map(({ name, severity, duration, description }) => [
    md.code(name),
    severity,
    duration ?? "at once",
    description,
  ]);
  return [
    "## Alerts",
    md.paragraph(
      "The rule file defines these alerts. An alert fires when its condition has held for the time",
      "in the column _after_. The thresholds are starting points, so adjust them to your workload.",
    ),
    md.table(["alert", "severity", "after", "meaning and remedy"], rows),
  ];
}
