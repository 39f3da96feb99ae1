/** PURE. These findings concern a lone server that has started on a copy of its data directory. */

import type { FindingDefinitions } from "../../../consensus/diagnosis/definition.ts";
import { COPY_CONSEQUENCES, COPY_RISKS } from "../../../protocol/cluster/copy_consequences.ts";

const DAY_SECONDS = 86_400;

function expressionFor(state: string): string[] {
  return [
    `min by (job, server) (trilog_since_copy_start_seconds{state="${state}"}) < ${DAY_SECONDS}`,
  ];
}

export const COPY_FINDINGS = {
  started_on_copy: {
    level: "warning",
    meaning: "A server has made a copy of its data directory consistent within the last day.",
    threshold: DAY_SECONDS,
    alert: {
      name: "TrilogServerStartedOnCopy",
      expression: expressionFor("recovered"),
      duration: null,
      severity: "warning",
      summary: "Server {{ $labels.server }} has started on a copy",
      description: `${COPY_CONSEQUENCES}.`,
    },
  },
  copy_suspected: {
    level: "warning",
    meaning:
      "Within the last day, a server has started on what looks like a copy, and has only warned.",
    threshold: DAY_SECONDS,
    alert: {
      name: "TrilogServerMayRunOnCopy",
      expression: expressionFor("suspected"),
      duration: null,
      severity: "warning",
      summary: "Server {{ $labels.server }} may run on a torn copy",
      description: `If its data is a copy of a running server's, ${COPY_RISKS}. Stop the server, ` +
        "and run `trilog recover DIRECTORY --accept-loss`.",
    },
  },
} as const satisfies FindingDefinitions;
