/**
 * One pass of the scrubber over one log. Corrupt entries are repaired from other members (repair.ts).
 * An only replica restores them from the journal, or else saves its state in a new checkpoint, which
 * makes them unnecessary for a start.
 */

import { toTrilogError, type TrilogError } from "../../../base/errors.ts";
import type { Index, SnapshotMeta } from "../../raft/types.ts";
import { isDiskFull, unlessFull } from "../../storage/disks/disk.ts";
import { isCorrupt } from "../../storage/recovery/corrupt_file.ts";
import type { Replica } from "../replica.ts";
import type { ReplicaContext } from "../replica_context.ts";

/** Work that yields the number of bytes that it has read since the last time. */
export type Steps = Generator<number, void, void>;
/** The cost that ends the scrubber's step. */
export const WHOLE_STEP = Infinity;

interface LogScrubLimits {
  /** The number of bytes that are read at a time. */
  readonly rangeBytes: number;
  /** The number of steps for which the pass waits for a repair or a checkpoint. */
  readonly maxWaitSteps: number;
}

export class LogScrub {
  constructor(
    private readonly replica: Replica,
    private readonly context: Pick<ReplicaContext<Replica>, "clock" | "logger">,
    private readonly limits: LogScrubLimits,
  ) {}

  *allFiles(): Steps {
    yield* this.entries();
    if (this.replica.repair.isOnlyReplica) {
      yield* this.newestSegment();
      yield* this.checkpoints();
    }
    yield* this.historyFiles();
  }

  /** Unlike the reads of entries, this covers the header and the votes. */
  *newestSegment(): Steps {
    const { store, repair } = this.replica;
    let error = yield* corruptionIn(store.checkNewestSegment());
    const mayBeMended = (damage: TrilogError) =>
      unlessFull(() => repair.restoreFromJournal(damage), () => false);
    if (error !== null && mayBeMended(error)) {
      error = yield* corruptionIn(store.checkNewestSegment());
    }
    if (error !== null) yield* this.rescue(store.lastIndex(), error, false);
  }

  private *entries(): Steps {
    const { store, checkpoints, corruptIndexes } = this.replica;
    // The end is fixed in advance, because a busy log grows faster than it is read.
    const last = store.lastIndex();
    for (let next = 0, waitedSteps = 0; waitedSteps <= this.limits.maxWaitSteps;) {
      const from = Math.max(next, store.firstIndex());
      if (from > Math.min(last, store.lastIndex())) return;
      try {
        next = from + this.readRange(from);
        waitedSteps = next === from ? waitedSteps + 1 : 0;
        for (const index of corruptIndexes) {
          if (index >= from && index < next) corruptIndexes.delete(index);
        }
      } catch (thrown) {
        if (!isCorrupt(thrown)) throw thrown;
        yield* this.rescue(from, thrown, from <= checkpoints.newestIndex);
        next = store.segmentStarts().find(({ first }) => first > from)?.first ?? Infinity;
      }
      if (next <= last) yield WHOLE_STEP;
    }
  }

  /** Returns the number of intact entries, which is 0 during a repair or without a file descriptor. */
  private readRange(from: Index): number {
    const { repair } = this.replica;
    if (repair.isInProgress) return 0;
    return unlessFull(() => repair.read(from, this.limits.rangeBytes)?.length ?? 0, () => 0);
  }

  /** A start needs the newest checkpoint, or else the base and the log after it. */
  private *checkpoints(): Steps {
    const { checkpoints, store, repair } = this.replica;
    const stored = checkpoints.list();
    for (const meta of stored.filter((_, at) => at === 0 || at === stored.length - 1)) {
      const error = yield* corruptionIn(this.readCheckpoint(meta));
      if (error === null) continue;
      if (checkpoints.removeCorrupt(meta)) repair.mendedAtMs = this.context.clock.monotonicMs();
      else yield* this.rescue(store.firstIndex(), error, meta !== stored.at(-1));
    }
  }

  /** The file is opened for each range, because a trim may remove it between two steps. */
  private *readCheckpoint({ last }: SnapshotMeta): Steps {
    const readAt = (offset: number) => {
      using reader = this.replica.store.openSnapshot(last.index);
      // The minifier of the lab's page inlines a `using` variable that is read only once, and the
      // file would then stay open.
      if (reader === null) return 0;
      return reader.read(offset, this.limits.rangeBytes).length;
    };
    for (let offset = 0, bytes; (bytes = readAt(offset)) > 0; offset += bytes) yield bytes;
  }

  /** A history file can be rebuilt only while a certain checkpoint is intact. */
  private *historyFiles(): Steps {
    const { group, machine, corruptIndexes } = this.replica;
    const files = [...machine.history?.references ?? []];
    while (files.length > 0) {
      const file = files.pop()!;
      try {
        machine.history!.verify(file);
      } catch (thrown) {
        const { code, message: reason } = toTrilogError(thrown);
        if (code === "disk_full") files.push(file);
        else if (code !== "corrupt") throw thrown;
        else {
          corruptIndexes.add(file.index);
          const text = "a history file is corrupt, and its checkpoint cannot rebuild it";
          this.context.logger.error(text, { group, reason });
        }
      }
      if (files.length > 0) yield WHOLE_STEP;
    }
  }

  /**
   * Reports damage at `index`, and saves the state unless an intact checkpoint already follows the
   * damage. A log that holds only a state then deletes the damaged files.
   */
  private *rescue(index: Index, { message: reason }: TrilogError, isCovered: boolean): Steps {
    const { replica, context: { clock, logger } } = this;
    const { group, checkpoints, corruptIndexes } = replica;
    corruptIndexes.add(index);
    const fields = { group, from: index, reason };
    logger.error("a log is corrupt, and no other replica can repair it", fields);
    if (!isCovered) {
      yield* this.finishCheckpoint();
      if (replica.rollForCheckpoint()) yield* this.finishCheckpoint();
    }
    if (!checkpoints.trimIfCovered(index)) return;
    replica.repair.mendedAtMs = clock.monotonicMs();
    logger.warn("a checkpoint of the state in memory replaces the corrupt log", { group });
  }

  /** A checkpoint that omits details is better than a log that cannot be replayed. */
  private *finishCheckpoint(): Steps {
    const { checkpoints } = this.replica;
    for (let steps = 0; checkpoints.isUnfinished && steps < this.limits.maxWaitSteps; steps += 1) {
      checkpoints.endWait();
      yield WHOLE_STEP;
    }
  }
}

/** Returns the corruption that a check finds. The next pass repeats a check that found no descriptor. */
function* corruptionIn(check: Steps): Generator<number, TrilogError | null, void> {
  try {
    yield* check;
  } catch (thrown) {
    if (isCorrupt(thrown)) return thrown;
    if (!isDiskFull(thrown)) throw thrown;
  }
  return null;
}
