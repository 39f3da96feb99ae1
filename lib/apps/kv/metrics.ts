/** PURE. This module collects the metrics of the key-value store. */

import { metric } from "../../base/metric_catalog.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import type { KvMachine } from "./machine.ts";

export function storeMetrics({ usage, revision, requestsSeen }: KvMachine): MetricFamily[] {
  return [
    metric("trilog_store_keys", usage.keys),
    metric("trilog_store_bytes", usage.sizeBytes),
    metric("trilog_store_limit_bytes", usage.limitBytes),
    metric("trilog_store_revision", revision),
    metric("trilog_store_requests_total", requestsSeen),
  ];
}
