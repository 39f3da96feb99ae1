/** PURE. When the large values of steps fill a disk, the remedy names the queues that keep them. */

import { listed } from "../../../base/text/listed.ts";
import { argumentWord } from "../../../base/text/shell_words.ts";
import { roundedSize } from "../../../base/text/units.ts";
import type { Evidence } from "../evidence.ts";
import { clientCommand } from "./commands.ts";

const MAX_NAMED_QUEUES = 3;

/** The command only lists jobs, because cancelling one discards work that a retry would keep. */
export function largeValueContents(
  storedBytes: number,
  { status, jobs }: Evidence,
): { readonly fact: string; readonly advice: string; readonly command: string | null } {
  const fact = `it holds ${roundedSize(storedBytes)} of the large values of steps`;
  const queues = (jobs?.steps ?? []).filter(({ largeValueBytes }) => largeValueBytes > 0)
    .sort((left, right) => right.largeValueBytes - left.largeValueBytes).slice(0, MAX_NAMED_QUEUES);
  if (queues.length === 0) {
    const advice =
      "Free some disk space. The values of ended jobs are deleted within a few minutes";
    return { fact, advice, command: null };
  }
  const sizes = queues.map(({ group, largeValueBytes, deadLargeValueBytes: deadBytes }) => {
    const dead = deadBytes > 0 ? `, with ${roundedSize(deadBytes)} in dead jobs` : "";
    return `${group} (${roundedSize(largeValueBytes)}${dead})`;
  });
  const [{ group, largeValueBytes, deadLargeValueBytes }] = queues;
  const isMostlyDead = 2 * deadLargeValueBytes > largeValueBytes;
  return {
    fact: `${fact}, above all for the jobs of ${listed(sizes)}`,
    advice:
      `Free some disk space, or finish or cancel ${isMostlyDead ? "the dead jobs" : "jobs"} ` +
      `of ${group}, which deletes their values. To see them`,
    command: clientCommand(
      status,
      `job list ${argumentWord(group)}${isMostlyDead ? " --state dead" : ""}`,
    ),
  };
}
