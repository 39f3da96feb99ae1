/** PURE. This module defines the metrics of the key-value store. */

import { type MetricFamily, singleSampleFamily } from "../../base/metrics.ts";
import type { KvMachine } from "./machine.ts";

export function storeMetrics({ usage, revision, requestsSeen }: KvMachine): MetricFamily[] {
  const gauge = (name: string, help: string, value: number) =>
    singleSampleFamily("gauge", `trilog_store_${name}`, help, value);
  const requestsHelp = "Write requests that the key-value store has applied or refused.";
  return [
    gauge("keys", "Keys in the key-value store.", usage.keys),
    gauge("bytes", "Size of the store's keys and values, with their overhead.", usage.sizeBytes),
    gauge("limit_bytes", "Size above which the store refuses writes.", usage.limitBytes),
    gauge("revision", "Revision of the store's latest change.", revision),
    singleSampleFamily("counter", "trilog_store_requests_total", requestsHelp, requestsSeen),
  ];
}
