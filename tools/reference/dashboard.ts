/**
 * This module generates the Grafana dashboard. Prometheus may scrape several managers, each of which
 * reports the whole cluster, so every query keeps only trilog's own labels before it adds series up.
 * Removing `instance` would not be enough, because a target may have other labels, such as `pod`.
 */

import { type MetricName, METRICS } from "../../lib/base/metric_catalog.ts";

interface Panel {
  readonly title: string;
  readonly description: string;
  /** One of Grafana's unit ids. */
  readonly unit?: string;
  /** Maps each legend to its query. */
  readonly queries: Readonly<Record<string, string>>;
}

/** A panel with a single number, which is red if it is above 0 and `isProblem` is set. */
interface Stat extends Panel {
  readonly isProblem?: true;
}

const DATA_SOURCE = { type: "prometheus", uid: "${datasource}" };
const GRID_COLUMNS = 24;
const [STAT_HEIGHT, GRAPH_HEIGHT, GRAPHS_PER_ROW] = [4, 8, 3];
const TOPIC = 'topic=~"$topic"';
const GROUP = 'group=~"$group"';
const QUEUE = `${GROUP}, ${TOPIC}`;

function selector(name: string, filter: string): string {
  return `${name}{job="$job"${filter === "" ? "" : `, ${filter}`}}`;
}

function withoutDuplicates(name: MetricName, query: string, ...extraLabels: string[]): string {
  const labels = new Set(["server", "role", ...METRICS[name].labels, ...extraLabels]);
  return `max by (${[...labels].join(", ")}) (${query})`;
}

function gauge(name: MetricName, filter = ""): string {
  return withoutDuplicates(name, selector(name, filter));
}

function rate(name: MetricName, filter = ""): string {
  return withoutDuplicates(name, `rate(${selector(name, filter)}[$__rate_interval])`);
}

function p99(name: MetricName): string {
  const buckets = `rate(${selector(`${name}_bucket`, "")}[$__rate_interval])`;
  return `histogram_quantile(0.99, sum by (server, le) (${
    withoutDuplicates(name, buckets, "le")
  }))`;
}

/** Returns the queries of a gauge that holds percentiles, which cannot be added up across groups. */
function percentiles(name: MetricName): Panel["queries"] {
  return { "{{group}} p{{percentile}}": `max by (group, percentile) (${gauge(name, GROUP)})` };
}

function partitions(state: "leaderless" | "underreplicated"): string {
  const internal = gauge(`trilog_internal_partitions_${state}`);
  return `max(${gauge(`trilog_partitions_${state}`)} + ${internal})`;
}

const STATS: readonly Stat[] = [
  {
    title: "Servers up",
    description: "Servers that answer.",
    queries: { up: `sum(${gauge("trilog_up")})` },
  },
  {
    title: "Servers down",
    description: "Servers that do not answer. Run `trilog explain`.",
    queries: { down: `sum(1 - ${gauge("trilog_up")})` },
    isProblem: true,
  },
  {
    title: "Managers without a leader",
    description: "Managers that know no leader. If none knows one, they have lost their majority.",
    queries: { managers: `sum(1 - ${gauge("trilog_manager_has_leader")})` },
    isProblem: true,
  },
  {
    title: "Leaderless partitions",
    description: "Partitions that can be neither read nor written, including internal ones.",
    queries: { partitions: partitions("leaderless") },
    isProblem: true,
  },
  {
    title: "Under-replicated partitions",
    description: "Partitions with a replica on a dead broker, including internal ones.",
    queries: { partitions: partitions("underreplicated") },
    isProblem: true,
  },
  {
    title: "Dead jobs",
    description: "Jobs that were rejected or have used up their retries.",
    queries: { jobs: `sum(${gauge("trilog_jobs", `state="dead", ${QUEUE}`)}) or vector(0)` },
    isProblem: true,
  },
];

const JOB_GRAPHS: readonly Panel[] = [
  {
    title: "Jobs by state",
    description: "Unfinished jobs. Unscanned jobs are part of a backlog that is not read yet.",
    queries: { "{{state}}": `sum by (state) (${gauge("trilog_jobs", QUEUE)})` },
  },
  {
    title: "Wait of the oldest ready job",
    description: "How long a job that could start has been waiting for a worker.",
    unit: "s",
    queries: {
      "{{group}} in {{topic}}": `max by (group, topic) (${
        gauge("trilog_jobs_oldest_ready_seconds", QUEUE)
      })`,
    },
  },
  {
    title: "Workers",
    description: "The connected workers of each work group.",
    queries: { "{{group}}": `max by (group) (${gauge("trilog_jobs_workers", QUEUE)})` },
  },
  {
    title: "Completed jobs",
    description: "Jobs that workers complete per second.",
    unit: "ops",
    queries: { "{{group}}": `sum by (group) (${rate("trilog_jobs_completed_total", QUEUE)})` },
  },
  {
    title: "Failed attempts",
    description: "Attempts per second that fail, time out or lose their lease.",
    unit: "ops",
    queries: {
      "{{group}}": `sum by (group) (${rate("trilog_jobs_failed_attempts_total", QUEUE)})`,
    },
  },
  {
    title: "Jobs that did not run",
    description: "Jobs per second that expire, are cancelled, or are deleted by retention (lost).",
    unit: "ops",
    queries: {
      expired: `sum(${rate("trilog_jobs_expired_total", QUEUE)})`,
      cancelled: `sum(${rate("trilog_jobs_cancelled_total", QUEUE)})`,
      lost: `sum(${rate("trilog_jobs_lost_total", QUEUE)})`,
    },
  },
  {
    title: "Waiting time",
    description: "Percentiles of the time from ready to delivered, for each group's recent jobs.",
    unit: "s",
    queries: percentiles("trilog_jobs_waiting_seconds"),
  },
  {
    title: "Running time",
    description:
      "Percentiles of the duration of each group's recent attempts that completed a job.",
    unit: "s",
    queries: percentiles("trilog_jobs_running_seconds"),
  },
  {
    title: "Evicted results",
    description: "Results per second that are deleted early because the table of results is full.",
    unit: "ops",
    queries: {
      "{{group}}": `sum by (group) (${rate("trilog_jobs_evicted_results_total", GROUP)})`,
    },
  },
  {
    title: "Records of jobs",
    description: "The stored steps and signals of unfinished jobs.",
    unit: "bytes",
    queries: { "{{group}}": `max by (group) (${gauge("trilog_jobs_records_bytes", GROUP)})` },
  },
  {
    title: "Use of the limit of records",
    description: "Groups share the limit of their internal partition, and are held back from 75 %.",
    unit: "percentunit",
    queries: { "{{group}}": `max by (group) (${gauge("trilog_jobs_records_used_ratio", GROUP)})` },
  },
  {
    title: "Coordinator's outbox",
    description: "The messages, children and outcomes of jobs that are not sent yet.",
    unit: "bytes",
    queries: { "{{group}}": `max by (group) (${gauge("trilog_jobs_outbox_bytes", GROUP)})` },
  },
];

const MESSAGE_GRAPHS: readonly Panel[] = [
  {
    title: "Produced messages",
    description: "Messages per second that each server acknowledges, in all topics.",
    unit: "ops",
    queries: { "{{server}}": `sum by (server) (${rate("trilog_produced_messages_total")})` },
  },
  {
    title: "Throughput",
    description: "Bytes per second of the batches that are produced and fetched, in all topics.",
    unit: "binBps",
    queries: {
      produced: `sum(${rate("trilog_produced_bytes_total")})`,
      fetched: `sum(${rate("trilog_fetched_bytes_total")})`,
    },
  },
  {
    title: "Refused and retried batches",
    description: "Both rise briefly when a leader changes.",
    unit: "ops",
    queries: {
      refused: `sum(${rate("trilog_refused_batches_total")})`,
      "already stored": `sum(${rate("trilog_duplicate_batches_total")})`,
    },
  },
  {
    title: "Consumer lag",
    description: "Messages that each consumer group has not committed yet.",
    queries: { "{{group}}": `sum by (group) (${gauge("trilog_group_lag", QUEUE)})` },
  },
  {
    title: "Consumer lag in time",
    description: "The age of the oldest message that each consumer group has not committed.",
    unit: "s",
    queries: { "{{group}}": `max by (group) (${gauge("trilog_group_lag_seconds", QUEUE)})` },
  },
  {
    title: "Largest topics",
    description: "The size of one replica of each topic.",
    unit: "bytes",
    queries: {
      "{{topic}}": `topk(10, sum by (topic) (${gauge("trilog_partition_bytes", TOPIC)}))`,
    },
  },
];

const SERVER_GRAPHS: readonly Panel[] = [
  {
    title: "Commit latency, 99th percentile",
    description: "The time from a write's arrival until a majority has it on disk.",
    unit: "s",
    queries: { "{{server}}": p99("trilog_commit_seconds") },
  },
  {
    title: "Disk sync, 99th percentile",
    description: "A slow disk raises the commit latency.",
    unit: "s",
    queries: { "{{server}}": p99("trilog_disk_sync_seconds") },
  },
  {
    title: "Free disk space",
    description: "A server refuses writes when its disk is full.",
    unit: "bytes",
    queries: { "{{server}}": `min by (server) (${gauge("trilog_disk_free_bytes")})` },
  },
  {
    title: "Leaders",
    description: "The Raft groups that each server leads. They should be spread evenly.",
    queries: { "{{server}}": `sum by (server) (${gauge("trilog_groups_led")})` },
  },
  {
    title: "Leader changes",
    description: "Elections won per second. They follow restarts, failures and new topics.",
    unit: "ops",
    queries: { "{{server}}": `sum by (server) (${rate("trilog_leader_changes_total")})` },
  },
  {
    title: "Connections",
    description: "The open connections of each server.",
    queries: { "{{server}}": `sum by (server) (${gauge("trilog_connections")})` },
  },
  {
    title: "Network",
    description: "The traffic of each server, including replication.",
    unit: "binBps",
    queries: {
      "{{server}} received": `sum by (server) (${rate("trilog_received_bytes_total")})`,
      "{{server}} sent": `sum by (server) (${rate("trilog_sent_bytes_total")})`,
    },
  },
  {
    title: "HTTP requests",
    description: "Requests per second to the servers that Prometheus scrapes.",
    unit: "reqps",
    queries: { "{{status}}": `sum by (status) (${rate("trilog_http_requests_total")})` },
  },
  {
    title: "Key-value store",
    description: "The share of the store's size limit that is in use.",
    unit: "percentunit",
    queries: { used: `max(${gauge("trilog_store_bytes")} / ${gauge("trilog_store_limit_bytes")})` },
  },
];

const ROWS = { Jobs: JOB_GRAPHS, Messages: MESSAGE_GRAPHS, Servers: SERVER_GRAPHS };

function panelJson({ title, description, queries }: Panel, isInstant: boolean) {
  const targets = Object.entries(queries).map(([legendFormat, expr], at) => ({
    refId: String.fromCharCode(65 + at),
    datasource: DATA_SOURCE,
    expr,
    legendFormat,
    instant: isInstant,
    range: !isInstant,
  }));
  return { title, description, datasource: DATA_SOURCE, targets };
}

function statJson(stat: Stat, at: number) {
  const width = GRID_COLUMNS / STATS.length;
  const problem = stat.isProblem ? [{ color: "red", value: 1 }] : [];
  const thresholds = { mode: "absolute", steps: [{ color: "green", value: null }, ...problem] };
  return {
    type: "stat",
    // An instant query shows no old value when all servers have stopped answering.
    ...panelJson(stat, true),
    gridPos: { x: at * width, y: 0, w: width, h: STAT_HEIGHT },
    fieldConfig: { defaults: { color: { mode: "thresholds" }, thresholds }, overrides: [] },
    options: { graphMode: "none", reduceOptions: { calcs: ["lastNotNull"] } },
  };
}

function panelsJson(): object[] {
  const panels: object[] = STATS.map(statJson);
  const width = GRID_COLUMNS / GRAPHS_PER_ROW;
  let top = STAT_HEIGHT;
  for (const [title, graphs] of Object.entries(ROWS)) {
    const gridPos = { x: 0, y: top, w: GRID_COLUMNS, h: 1 };
    panels.push({ type: "row", title, gridPos, collapsed: false, panels: [] });
    panels.push(...graphs.map((graph, at) => ({
      type: "timeseries",
      ...panelJson(graph, false),
      gridPos: {
        x: at % GRAPHS_PER_ROW * width,
        y: top + 1 + Math.floor(at / GRAPHS_PER_ROW) * GRAPH_HEIGHT,
        w: width,
        h: GRAPH_HEIGHT,
      },
      fieldConfig: { defaults: { unit: graph.unit ?? "short", min: 0 }, overrides: [] },
    })));
    top += 1 + Math.ceil(graphs.length / GRAPHS_PER_ROW) * GRAPH_HEIGHT;
  }
  return panels.map((panel, at) => ({ id: at + 1, ...panel }));
}

function variablesJson(): object[] {
  const ofQuery = { type: "query", datasource: DATA_SOURCE, refresh: 2, sort: 1 };
  const filter = (name: string, label: string, series: string) => ({
    name,
    label,
    ...ofQuery,
    query: `label_values(${series}, ${name})`,
    multi: true,
    includeAll: true,
    allValue: ".*",
    current: { text: "All", value: "$__all" },
  });
  return [
    { name: "datasource", label: "Data source", type: "datasource", query: "prometheus" },
    { name: "job", label: "Cluster", ...ofQuery, query: "label_values(trilog_up, job)" },
    filter("topic", "Topic", selector("trilog_partition_bytes", "")),
    filter("group", "Group", '{__name__=~"trilog_group_lag|trilog_jobs_workers", job="$job"}'),
  ];
}

export function dashboardJson(): string {
  const dashboard = {
    uid: "trilog",
    title: "trilog",
    description: "The health, jobs, messages and servers of a trilog cluster.",
    tags: ["trilog"],
    schemaVersion: 39,
    editable: true,
    graphTooltip: 1,
    refresh: "30s",
    time: { from: "now-1h", to: "now" },
    templating: { list: variablesJson() },
    panels: panelsJson(),
  };
  return `${JSON.stringify(dashboard, null, 2)}\n`;
}
