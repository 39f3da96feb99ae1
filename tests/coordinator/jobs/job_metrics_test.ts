/** These tests check the limit on the metrics of job queues, and the documents that name them. */

import { assertEquals } from "@std/assert";
import { labelOf } from "../../../lib/base/metrics.ts";
import { jobCounts } from "../../../lib/coordinator/jobs/job_counts.ts";
import { type CoordinatedGroup, JobMetrics } from "../../../lib/coordinator/jobs/job_metrics.ts";
import { DEFAULT_WORK_SETTINGS } from "../../../lib/coordinator/jobs/work_rules.ts";
import { WorkTable } from "../../../lib/coordinator/jobs/table/work_table.ts";
import { VirtualClock } from "../../support/virtual_time.ts";

/** Returns a group with one partition of each topic. In a topic named `bad`, jobs die and are lost. */
function groupOf(name: string, ...topics: string[]): CoordinatedGroup {
  const sharePartitions = topics.map((topic, number) => {
    const table = WorkTable.beginAt(0);
    for (const [kind, from] of [["lease", 0], ["reject", 0], ["lose", 1]] as const) {
      const change = { kind, from, to: from + 1, delivery: 1, untilMs: 0 };
      if (topic === "bad") table.apply(change, { index: 1, timeMs: 1_000, level: 3 });
    }
    return { number, group: name, topic, partition: 0, raftGroupId: topic, table, endOffset: 2 };
  });
  const group = {
    ...{ name, createdAtMs: 0, formerLeaseMs: 0 },
    settings: { ...DEFAULT_WORK_SETTINGS, deadLetters: "dead" },
    deletedTopics: null,
    sharePartitions: new Map(sharePartitions.map((one) => [one.raftGroupId, one])),
  };
  const partitions = sharePartitions.map((one) => ({
    ...one,
    isFull: false,
    counts: jobCounts([one], 3_000, 0),
  }));
  const counts = { counts: jobCounts(sharePartitions, 3_000, 0), partitions };
  return { group, workers: 1, logTimeMs: 3_000, counts, sinceRequestMs: 0, letters: [] };
}

Deno.test("above the limit, the queues that need attention are still reported", () => {
  const groups = [groupOf("a", "good"), groupOf("b", "good"), groupOf("c", "good", "bad")];
  const families = new JobMetrics(new VirtualClock()).families(groups, 2);
  const valuesOf = (metric: string) =>
    families.find(({ name }) => name === metric)!.samples.map(({ labels, value }) =>
      `${labelOf(labels, "group")} ${labelOf(labels, "topic")} ${value}`
    );
  assertEquals(valuesOf("trilog_jobs_lost_total"), ["c bad 1", "a good 0"]);
  assertEquals(valuesOf("trilog_jobs_since_death_seconds"), ["c bad 2"]);
});

Deno.test("the reference lists every metric of jobs, and the guide names no other", () => {
  const namesIn = (page: string) => {
    const text = Deno.readTextFileSync(new URL(`../../../docs/${page}`, import.meta.url));
    return new Set(text.match(/trilog_jobs\w*/g));
  };
  const ofLeaders = ["retention_used_ratio", "without_group", "without_group_seconds"];
  const exported = new Set([
    ...new JobMetrics(new VirtualClock()).families([groupOf("g", "bad")]).map(({ name }) => name),
    ...ofLeaders.map((name) => `trilog_jobs_${name}`),
  ]);
  const listed = namesIn("reference/metrics.md");
  assertEquals(exported.difference(listed), new Set());
  assertEquals(namesIn("jobs/retries.md").difference(listed), new Set());
});
