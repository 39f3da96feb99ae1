/** This module finds the entries of a log that were written between a jump and its time step. */

import { binarySearch } from "../../../base/collections/binary_search.ts";
import { TrilogError } from "../../../base/errors.ts";
import { precedesStep, type TimeStep } from "../../../base/time/time_step.ts";
import { type Entry, EntryKind, type Index } from "../../raft/types.ts";
import type { LogStore } from "../../storage/store.ts";

/** The parts of a replica that give access to its log. */
interface Log {
  readonly store: Pick<LogStore, "firstIndex">;
  readonly appliedIndex: Index;
  readCommitted(from: Index, maxBytes: number): Entry[];
}

const PAGE_BYTES = 256 * 1024;

/** Returns an index that is not after the first backdated entry. It is 0 if the log cannot tell. */
export function firstBackdatedIndex(log: Log, { fromMs }: TimeStep): Index {
  try {
    const index = firstIndexWhere(log, (timeMs) => timeMs >= fromMs);
    return index > log.store.firstIndex() ? index : 0;
  } catch (thrown) {
    // An entry is corrupt, or the process has no file descriptor left.
    if (thrown instanceof TrilogError) return 0;
    throw thrown;
  }
}

/**
 * Yields the backdated commands that are applied and still in the log. Yields none if the log has
 * not made the step. Throws like `Replica.readCommitted`.
 */
export function* backdatedCommands(log: Log, step: TimeStep): Generator<Entry, void, void> {
  const end = firstIndexWhere(log, (timeMs) => !precedesStep(timeMs, step));
  let index = firstIndexWhere(log, (timeMs) => timeMs >= step.fromMs);
  if (index >= end || timestampAt(log, end) - timestampAt(log, end - 1) < step.stepMs / 2) return;
  while (index < end) {
    const entries = log.readCommitted(Math.max(index, log.store.firstIndex()), PAGE_BYTES);
    yield* entries.filter((entry) => entry.index < end && entry.kind === EntryKind.command);
    index = (entries.at(-1)?.index ?? end) + 1;
  }
}

function firstIndexWhere(log: Log, isReached: (timeMs: number) => boolean): Index {
  const [first, end] = [log.store.firstIndex(), log.appliedIndex + 1];
  return binarySearch(first, end, (index) => isReached(timestampAt(log, index)));
}

function timestampAt(log: Log, index: Index): number {
  return index > log.appliedIndex ? Infinity : log.readCommitted(index, 0).at(0)?.timeMs ?? 0;
}
