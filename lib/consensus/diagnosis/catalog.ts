/**
 * PURE. This module lists the findings about a single Raft group. The complete catalogue in
 * `monitor/explain/catalog` adds their descriptions and alerts.
 */

import type { Severity } from "./definition.ts";
import type { FindingOf } from "./finding.ts";

/** This is above the lag that a normal burst of traffic causes. */
export const BEHIND_ENTRIES = 100;

export const GROUP_SEVERITIES = {
  healthy: "fine",
  server_down: "trouble",
  server_unresponsive: "suspect",
  no_majority: "trouble",
  node_behind: "busy",
  node_not_joined: "trouble",
  no_leader: "suspect",
} as const satisfies Record<string, Severity>;

export type GroupFinding = FindingOf<keyof typeof GROUP_SEVERITIES>;
