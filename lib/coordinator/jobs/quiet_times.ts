/** MACHINE. This module bounds the due times that debouncing may have given to a group's jobs. */

import type { WorkSettings } from "../../protocol/jobs/work.ts";
import type { WorkGroup } from "./table/work_group.ts";
import { roundedDueTime } from "./work_rules.ts";

/** Due times are rounded up, and rounds use the former setting until its change is committed. */
const FORMER_QUIET_MARGIN_MS = 2_000;

/** Returns the value of `formerQuietEndMs` for a group that gets new settings. */
export function formerQuietEndOf(
  { settings, formerQuietEndMs }: WorkGroup,
  { debounce }: WorkSettings,
  timeMs: number,
): number {
  const quietMs = settings.debounce?.quietMs ?? 0;
  if (quietMs <= (debounce?.quietMs ?? 0)) return formerQuietEndMs;
  return Math.max(formerQuietEndMs, Math.ceil(timeMs) + quietMs + FORMER_QUIET_MARGIN_MS);
}

/** Returns the log time by which every job is due that waits for a quiet time now. */
export function latestQuietEndMs({ settings, formerQuietEndMs }: WorkGroup, nowMs: number): number {
  const { debounce } = settings;
  return Math.max(formerQuietEndMs, debounce ? roundedDueTime(nowMs, debounce.quietMs) : 0);
}
