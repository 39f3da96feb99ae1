/** These mutants affect what the dashboard shows about servers and queues. */

import type { Mutant } from "./mutant.ts";

const JOBS_PAGE = "tests/monitor/dashboard/jobs_page_test.ts";

export const dashboardMutants: readonly Mutant[] = [
  {
    name: "dead-server-is-two-findings",
    file: "lib/monitor/explain/server_findings.ts",
    find: "for (const finding of brokerFindings) merged.add(finding);",
    put: "",
    breaks: "The brokers of a dead server are reported as further problems.",
    killers: ["tests/monitor/explain/server_findings_test.ts"],
  },
  {
    name: "queue-without-worker-unnoticed",
    file: "lib/monitor/dashboard/page/queues/queue_health.js",
    find: "Map.groupBy(reported,",
    put: "Map.groupBy([],",
    breaks: "A queue whose jobs wait without a worker needs no attention.",
    killers: [JOBS_PAGE],
  },
  {
    name: "job-totals-of-silent-coordinator-forgotten",
    file: "lib/monitor/dashboard/job_activity.ts",
    find: "seenAt - totals.seenAt > MAX_ABSENCES",
    put: "seenAt - totals.seenAt > 0",
    breaks: "After a failover, the chart shows all jobs of a group's life in one minute.",
    killers: [JOBS_PAGE],
  },
  {
    name: "chart-draws-half-jobs",
    file: "lib/monitor/dashboard/page/queues/job_chart.js",
    find: "Math.round(count * (atMs - fromMs)",
    put: "(count * (atMs - fromMs)",
    breaks: "One completed job is drawn as two bars of a half.",
    killers: [JOBS_PAGE],
  },
  {
    name: "dashboard-reruns-later-jobs",
    file: "lib/monitor/dashboard/page/search/search_pages.js",
    find: "until: new Date(newestMs).toISOString(),",
    put: "",
    breaks: "Running all found jobs again includes those that have finished after the search.",
    killers: [JOBS_PAGE],
  },
  {
    name: "library-queue-told-to-run-shell-worker",
    file: "lib/monitor/explain/job_findings.ts",
    find: "if (group === topic) {",
    put: "if (false) {",
    breaks: "`explain` and the dashboard recommend `trilog work` for a queue of a Python program.",
    killers: ["tests/monitor/explain/job_findings_test.ts"],
  },
  {
    name: "eviction-reported-for-ever",
    file: "lib/monitor/explain/job_findings.ts",
    find: "sinceEvictionMs < FINDINGS.results_evicted.threshold * 1_000",
    put: "sinceEvictionMs < Infinity",
    breaks: "`explain` warns about evicted results after the alert has ended.",
    killers: ["tests/monitor/explain/alert_agreement_test.ts"],
  },
];
