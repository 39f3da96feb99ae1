/** MACHINE. A group with steps stores the ids and outcomes of its jobs even if it keeps no values. */

import type { WorkSettings } from "../../../protocol/jobs/work.ts";

/** Such a group then finds its finished jobs for as long as a queue with the default settings. */
const OUTCOME_LIFETIME_MS = 3_600_000;

export function keepsValues({ keepResultsMs }: Pick<WorkSettings, "keepResultsMs">): boolean {
  return (keepResultsMs ?? 0) > 0;
}

/** Returns how long a group keeps a result, with or without its value. */
export function resultLifetimeMs(settings: Pick<WorkSettings, "keepResultsMs" | "steps">): number {
  return settings.keepResultsMs || (settings.steps ? OUTCOME_LIFETIME_MS : 0);
}
