/** This module creates the log of a server, which never waits for its reader. */

import { createLogger, type Logger, type LoggerOptions } from "../../base/logging/logger.ts";
import { labelledMetric, metric } from "../../base/metric_catalog.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { LogQueue } from "../../terminal/log_queue.ts";

export interface ServerLog {
  readonly logger: Logger;
  metrics(): MetricFamily[];
}

/** `options.write` must pass each line to `queue`. */
export function serverLog(options: LoggerOptions, queue: LogQueue): ServerLog {
  let lastDropMs: number | null = null;
  queue.onDropped = () => lastDropMs = systemClock.monotonicMs();
  const logger = createLogger({
    ...options,
    write: (line, fields) =>
      queue.admit(
        fields.audit === true ? "audit" : "diagnostic",
        () => options.write(line, fields),
      ),
  });
  queue.onCaughtUp = ({ diagnostic, audit }) =>
    logger.error("log lines were dropped because stderr did not accept them", {
      lines: diagnostic + audit,
      auditRecords: audit,
    });
  const metrics = () => [
    labelledMetric("trilog_dropped_log_lines_total", [
      [["diagnostic"], queue.dropped.diagnostic],
      [["audit"], queue.dropped.audit],
    ]),
    ...lastDropMs === null ? [] : [
      metric("trilog_log_since_drop_seconds", (systemClock.monotonicMs() - lastDropMs) / 1_000),
    ],
  ];
  return { logger, metrics };
}
