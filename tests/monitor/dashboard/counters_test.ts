/** These tests check the totals and percentiles that are derived from a server's metrics. */

import { assertEquals } from "@std/assert";
import { Histogram, histogramSamples, type MetricFamily } from "../../../lib/base/metrics.ts";
import { countersOf, percentileMs } from "../../../lib/monitor/dashboard/counters.ts";
import { gauge } from "./managers.ts";

function families(times: Histogram): MetricFamily[] {
  const commits = { ...gauge("trilog_commit_seconds", 0), samples: histogramSamples(times) };
  return [commits, gauge("trilog_produced_messages_total", 70)];
}

Deno.test("counters of a server are sums", () => {
  const { producedMessages, fetchedBytes } = countersOf(families(new Histogram()));
  assertEquals([producedMessages, fetchedBytes], [70, 0]);
});

Deno.test("a percentile covers the time between two samples, even across a restart", () => {
  const times = new Histogram();
  times.observeMs(2_000);
  const before = countersOf(families(times)).commits;
  assertEquals(percentileMs([{ before, now: before }], 0.99), null);
  for (let at = 0; at < 99; at += 1) times.observeMs(0.8);
  times.observeMs(90);
  const now = countersOf(families(times)).commits;
  assertEquals(percentileMs([{ before, now }], 0.99), 1);
  assertEquals(percentileMs([{ before, now }], 1), 100);
  const restarted = new Histogram();
  restarted.observeMs(0.4);
  const after = countersOf(families(restarted)).commits;
  assertEquals(percentileMs([{ before: now, now: after }], 0.99), 0.5);
});
