/**
 * The status of a parent counts its children. The parent's record does not show which repairable
 * children are dead, so their groups are asked, at most once a second for each parent that is being watched.
 */

import type { Clock } from "../../../base/time/clock.ts";
import type { Client } from "../../../client/client.ts";
import type { ChildCounts } from "../../../protocol/jobs/job_results.ts";
import { type GroupJob, isRepairable } from "../../../protocol/jobs/parent_link.ts";
import { noticesForChildren } from "../children.ts";
import { isOpen, type JobRecord, type StoredStep } from "../job_record.ts";
import { readChildStates } from "./child_states.ts";

/** A watch of a parent reads the counts at this interval, so that 1,000 children cause few events. */
export const CHILD_POLL_MS = 250;
const CACHE_MS = 1_000;

export function latestChildrenOf(record: JobRecord | undefined): StoredStep | undefined {
  return record?.steps.findLast(({ children }) => children !== null);
}

interface Counting {
  readonly clock: Clock;
  readonly client: Client;
  /** Identifies the leader's term, whose requests share their lookups. */
  readonly coordinator: object;
}

/** The positions of the dead children, by the token of their wait. */
const lookups = new WeakMap<object, { sinceMs: number; dead: Map<string, Promise<Set<number>>> }>();

export async function countChildren(
  counting: Counting,
  parent: GroupJob,
  wait: StoredStep,
): Promise<ChildCounts> {
  const unreported = isOpen(wait) && isRepairable(wait)
    ? await deadOf(counting, parent, wait)
    : null;
  const counts = { total: wait.children!.length, done: 0, dead: 0 };
  for (const [index, { isSent, ending }] of wait.children!.entries()) {
    const state = isSent ? ending?.state : undefined;
    if (state === "done") counts.done += 1;
    else if (state !== undefined || unreported?.has(index)) counts.dead += 1;
  }
  return counts;
}

function deadOf({ clock, client, coordinator }: Counting, parent: GroupJob, wait: StoredStep) {
  const nowMs = clock.monotonicMs();
  if (nowMs - (lookups.get(coordinator)?.sinceMs ?? -Infinity) >= CACHE_MS) {
    lookups.set(coordinator, { sinceMs: nowMs, dead: new Map() });
  }
  return lookups.get(coordinator)!.dead.getOrInsertComputed(wait.token!, async () => {
    const states = await readChildStates(client, noticesForChildren("check", parent, [wait]));
    const dead = states.entries().filter(([, { state }]) => state === "dead");
    return new Set(dead.map(([{ link }]) => link.index));
  });
}
