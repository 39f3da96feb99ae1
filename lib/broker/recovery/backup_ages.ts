/** This module measures the ages of a partition's messages for a backup. No age is ever too high. */

import { type Clock, yieldToEventLoop } from "../../base/time/clock.ts";
import { type AgeBound, MAX_AGE_BOUNDS } from "../../base/time/message_ages.ts";
import { ageOf } from "../../partition/retention_plan.ts";
import { restoredTimes, type TimeBound } from "../retention/restored_ages.ts";
import type { ServedPartition } from "../served_partition.ts";

const BYTES_PER_TURN = 1024 * 1024;

/** Returns the ages of the messages before `end`, or null if the clock cannot be trusted. */
export async function measureAges(
  partition: ServedPartition,
  end: number,
  clock: Clock,
): Promise<AgeBound[] | null> {
  const { replica } = partition;
  if (replica.time.isStartInDoubt) return null;
  const [nowMs, wallMs] = [replica.logTimeMs(), clock.wallMs()];
  const times = [
    ...restoredTimes(partition),
    ...thinned(compactedTimes(partition)),
    ...await sampledTimes(partition, end, clock),
  ];
  const candidates = times
    .map(({ to, newestMs }) => ({
      to: Math.min(to, end),
      ageMs: Math.max(0, Math.floor(ageOf(newestMs, nowMs, wallMs))),
    }))
    .sort((left, right) => right.to - left.to || right.ageMs - left.ageMs);
  // A bound says nothing new if another one gives more messages at least the same age.
  const bounds: AgeBound[] = [];
  for (const one of candidates) if (one.ageMs > (bounds.at(-1)?.ageMs ?? -1)) bounds.push(one);
  return thinned(bounds.reverse());
}

function compactedTimes({ machine, replica }: ServedPartition): TimeBound[] {
  let newestMs = 0;
  return Array.from(machine.compactedBatches, (batch) => {
    newestMs = Math.max(newestMs, replica.time.settledSteps.corrected(batch.newestMs));
    return { to: batch.to, newestMs };
  });
}

/** The samples are spaced by entries, because offsets can have gaps of any size. */
async function sampledTimes(
  partition: ServedPartition,
  end: number,
  clock: Clock,
): Promise<TimeBound[]> {
  const { machine, replica } = partition;
  const first = machine.locate(machine.offsetFrom(0));
  if (first === null || first.baseOffset >= end) return [];
  const lastIndex = machine.locate(end - 1)?.index ?? replica.appliedIndex;
  const times: TimeBound[] = [];
  let bytes = 0;
  for (const at of evenPositions(lastIndex - first.index + 1)) {
    const index = first.index + at;
    const to = machine.offsetFrom(index + 1);
    // Retention or compaction may have passed the entry during a pause.
    if (to <= machine.offsetFrom(0) || index < replica.store.firstIndex()) continue;
    const entry = replica.readCommitted(index, 0).at(0);
    if (entry === undefined) continue;
    times.push({ to, newestMs: replica.time.settledSteps.corrected(entry.timeMs) });
    bytes += entry.data.length;
    if (bytes < BYTES_PER_TURN) continue;
    bytes = 0;
    await yieldToEventLoop(clock);
    partition.requireLeader("back up");
  }
  return times;
}

function thinned<Bound>(bounds: readonly Bound[]): Bound[] {
  return evenPositions(bounds.length).map((at) => bounds[at]);
}

/** Returns evenly spaced positions among `count` items, including the last one. */
function evenPositions(count: number): number[] {
  const length = Math.min(count, MAX_AGE_BOUNDS);
  return Array.from({ length }, (_, at) => Math.ceil((at + 1) * count / length) - 1);
}
