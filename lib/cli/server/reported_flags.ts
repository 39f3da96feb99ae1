/**
 * This module reports the flags of a server as a metric, so that a diagnosis can print the command
 * that starts the server again. No flag contains a secret; secrets are in files.
 */

import { resolve } from "@std/path";
import { labelledMetric } from "../../base/metric_catalog.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import type { Context } from "../../terminal/command.ts";
import { flagName, type Flags } from "../../terminal/flags.ts";

/** The flags whose current values a diagnosis takes from other sources. */
const DERIVED_FLAGS = ["data", "id", "join", "managers", "peers", "rack"];

/** Returns the flags that were given on the command line or in the environment. */
export function flagsMetric(
  declared: Flags,
  values: Readonly<Record<string, unknown>>,
  rawFlags: Context["rawFlags"],
): MetricFamily {
  const series = Object.entries(declared).flatMap(([name, { type, env }]) => {
    const text = rawFlags[name] ?? (env === undefined ? undefined : values[name]);
    if (typeof text !== "string" || DERIVED_FLAGS.includes(name)) return [];
    // The server must come back at the port that the system has chosen.
    if (name === "listen" && text.endsWith(":0")) return [];
    const isFile = type === "path" && !(name === "tlsCa" && text === "system");
    const value = isFile ? resolve(text) : type === "boolean" ? String(values[name]) : text;
    return [[[flagName(name), value], 1] as const];
  });
  return labelledMetric("trilog_flag_info", series);
}
