/**
 * This module keeps the points (segment_index.ts) of the closed segments that were read last. All logs
 * of a process share one bound, so that their memory does not grow with the stored bytes.
 */

import { CorruptFileError } from "./recovery/corrupt_file.ts";
import { countOf } from "./record.ts";
import { recordsIn, type Segment } from "./segment.ts";
import { readIndexFile, type Run } from "./segment_index.ts";
import type { LogDirectory } from "./store.ts";

/** These take about 5 MiB, and cover 4 GiB of segments. */
const MAX_POINTS = 2 ** 18;
/** A run without its points takes as much memory as this many points. */
const RUN_OVERHEAD_POINTS = 16;

export class PositionCache {
  /** The cost of each run whose points were loaded, least recently used first. */
  private readonly costs = new Map<Run, number>();
  private totalCost = 0;
  private newest: Run | null = null;

  constructor(private readonly maxPoints: number = MAX_POINTS) {}

  /** Gives a run all its points, at least until the next call. `bytes` is the segment's length. */
  load(logDir: LogDirectory, segment: Segment, bytes: number, run: Run): void {
    const { costs } = this;
    if (run.hasAllPoints && (run === this.newest || !costs.has(run))) return;
    if (!run.hasAllPoints) restorePoints(logDir, segment, bytes, run);
    this.forget(run);
    const cost = run.pointIndexes.length + RUN_OVERHEAD_POINTS;
    for (const oldest of costs.keys()) {
      if (this.totalCost + cost <= this.maxPoints) break;
      this.forget(oldest);
      oldest.dropPoints();
    }
    costs.set(run, cost);
    this.totalCost += cost;
    this.newest = run;
  }

  private forget(run: Run): void {
    this.totalCost -= this.costs.get(run) ?? 0;
    this.costs.delete(run);
  }
}

function restorePoints(logDir: LogDirectory, segment: Segment, bytes: number, run: Run): void {
  const stored = readIndexFile(logDir, run.segment, bytes, "all")
    ?.find(({ pointPositions }) => pointPositions[0] === run.pointPositions[0]);
  if (stored === undefined) scanPoints(segment, run);
  else [run.pointIndexes, run.pointPositions] = [stored.pointIndexes, stored.pointPositions];
  run.hasAllPoints = true;
}

/** Corrupt bytes only leave points out. The read that meets them reports them. */
function scanPoints(segment: Segment, run: Run): void {
  const fromRun = { ...segment, headerEnd: run.pointPositions[0] };
  try {
    for (const record of recordsIn(fromRun, run.end, () => {})) {
      const isOfRun = countOf(record) > 0 && record.term === run.term && record.index > run.first;
      if (isOfRun) run.addPoint(record.index, record.position);
    }
  } catch (thrown) {
    if (!(thrown instanceof CorruptFileError)) throw thrown;
  }
}
