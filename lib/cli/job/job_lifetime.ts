/** This module describes the version, the restarts and the clean-up of a job for `trilog job show`. */

import { counted, groupedNumber } from "../../base/text/units.ts";
import type { ShownLifetime } from "../../protocol/mod.ts";

/** Returns the title and the text of each line. A line without a text is not shown. */
export function lifetimeFields(lifetime: ShownLifetime): [string, string | null][] {
  const { restarts, isCancelling, isCleanedUp, endMessages } = lifetime;
  const receivers = Map.groupBy(
    endMessages,
    ({ topic, ifDead }) => ifDead ? `${topic}, or at its death` : topic,
  );
  return [
    ["version", versionText(lifetime)],
    ["restarts", restarts > 0 ? groupedNumber(restarts) : null],
    ["cancel", isCancelling ? "pending, until its handler and its children have ended" : null],
    ["clean-up", isCleanedUp ? "sent at its death, so the job cannot be retried" : null],
    ...[...receivers].map(([receiver, { length }]): [string, string] => [
      "at end",
      `${counted(length, "message")} to ${receiver}`,
    ]),
  ];
}

function versionText({ version, highestVersion }: ShownLifetime): string | null {
  if (highestVersion === 0) return null;
  if (version === highestVersion) return String(version);
  return `${version ?? "that of its next worker"}; needs a worker with ${highestVersion} or higher`;
}
