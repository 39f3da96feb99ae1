/**
 * This module implements `trilog cluster level`, which shows or raises a cluster's feature level.
 */

import { HIGHEST_LEVEL } from "../../base/levels.ts";
import {
  describeBlockingServers,
  HOW_TO_SUPPORT_LEVEL,
  type LevelState,
} from "../../consensus/node/level_service.ts";
import { levelMethod } from "../../manager/cluster_level.ts";
import type { Invocation } from "../../terminal/command.ts";
import { printResult } from "../../terminal/terminal.ts";
import { roundedDuration } from "../../base/text/units.ts";
import type { ManagerCall } from "../shared/managers_client.ts";

const DEADLINE_MS = 4_000;

export async function showLevel(
  { flags, ...output }: Invocation<{ readonly raise: boolean }>,
  callManager: ManagerCall,
): Promise<void> {
  const request = { raise: flags.raise, deadlineMs: DEADLINE_MS };
  const state = await callManager(levelMethod, request, DEADLINE_MS, DEADLINE_MS);
  await printResult(output, state, levelText(state));
}

/**
 * Describes the feature level. `missing` lists the servers that delay the next level, and `inMs` is
 * the time until that level is enabled automatically.
 */
export function levelText(
  { level, next, missing, inMs }: LevelState,
): string {
  if (next === null) {
    const text = `level ${level}; no server supports a higher one`;
    if (level >= HIGHEST_LEVEL) return text;
    return `${text}\nfor level ${HIGHEST_LEVEL}, upgrade the servers, or restart them without --max-level`;
  }
  if (inMs !== null) {
    return `level ${level}; all servers support level ${next}: it is raised in ` +
      `${roundedDuration(inMs)}, or now with --raise`;
  }
  const advice = missing.some(({ connected }) => connected) ? [HOW_TO_SUPPORT_LEVEL] : [];
  const waiting = `level ${level}; level ${next} is waiting for:`;
  return [waiting, ...describeBlockingServers(missing), ...advice].join("\n");
}
