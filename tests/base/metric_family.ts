/** This module builds metric families that the catalog of metrics does not declare. */

import type { MetricFamily } from "../../lib/base/metrics.ts";

/** Returns a metric family with one sample and no labels. */
export function singleSampleFamily(
  type: "counter" | "gauge",
  name: string,
  help: string,
  value: number,
): MetricFamily {
  return { name, type, help, samples: [{ suffix: "", labels: [], value }] };
}
