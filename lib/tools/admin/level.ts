/** Shows a cluster's level, or raises it. */

import { type LevelState, missingText } from "../../consensus/node/level_service.ts";
import { levelMethod } from "../../queue/manager/cluster_level.ts";
import type { Invocation } from "../cli/command.ts";
import { printResult } from "../cli/terminal.ts";
import { roundedDuration } from "../cli/units.ts";
import { type Ask, ofFirstReleases } from "../operations/managers_client.ts";

const DEADLINE_MS = 4_000;

export async function showLevel(
  { flags, ...output }: Invocation<{ readonly raise: boolean }>,
  ask: Ask,
): Promise<void> {
  const request = { raise: flags.raise, deadlineMs: DEADLINE_MS };
  const state = await ask(levelMethod, request, DEADLINE_MS, DEADLINE_MS).catch(ofFirstReleases);
  await printResult(output, state, levelText(state));
}

function levelText({ level, next, missing, inMs, obstacle }: LevelState): string {
  if (next === null) return `level ${level}; no server knows a higher one`;
  if (obstacle !== null) {
    const blocked = `level ${level}; level ${next} is blocked: ${obstacle}`;
    return [blocked, ...missing.map(missingText)].join("\n");
  }
  if (inMs !== null) {
    return `level ${level}; all servers know level ${next}: it is raised in ` +
      `${roundedDuration(inMs)}, or now with --raise`;
  }
  return [`level ${level}; for level ${next} are missing:`, ...missing.map(missingText)].join("\n");
}
