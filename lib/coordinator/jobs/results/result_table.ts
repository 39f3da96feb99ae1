/**
 * MACHINE. This module stores the results of all work groups of one coordinator partition. A result
 * is deleted after its group's `keepResultsMs`. If the table is full before that, the largest group
 * loses its oldest results.
 */

import { batched } from "../../../base/collections/batched.ts";
import * as t from "../../../base/encoding/codec.ts";
import { JOB_HISTORY_LEVEL } from "../../../base/stored_levels.ts";
import { mixOf } from "../../../base/encoding/mix.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { StateReader } from "../../../consensus/multiraft/snapshots/state_stream.ts";
import { cursorAt, historyCursor, unrecordedJobs } from "../history/history_cursor.ts";
import { isOlderThan, type RetentionTime } from "../retention_time.ts";
import { bytesOfId, bytesOfResult, GroupResults, storedResult } from "./group_results.ts";
import { openId } from "./result_batch.ts";
import type { ServerLimits } from "../../../base/server_limits.ts";

const FRAME_BYTES = 64 * 1024;

const storedGroup = t.record({
  group: t.name,
  nextSequence: t.whole,
  evictedCount: t.whole,
  lastEvictionMs: t.whole,
  cursor: t.since(JOB_HISTORY_LEVEL, t.nullable(historyCursor), null),
  unrecorded: t.since(JOB_HISTORY_LEVEL, t.nullable(unrecordedJobs), null),
});
const storedResults = t.list(storedResult);
const storedIds = t.list(openId);

export class ResultTable {
  /** The groups that keep results. */
  private readonly groups = new Map<string, GroupResults>();

  get isEmpty(): boolean {
    return this.groups.size === 0;
  }

  get bytes(): number {
    let bytes = 0;
    this.groups.forEach((group) => bytes += group.bytes);
    return bytes;
  }

  get idBytes(): number {
    let bytes = 0;
    this.groups.forEach((group) => bytes += group.idBytes);
    return bytes;
  }

  /**
   * Returns whether the scan records the ids of jobs. It stops at three quarters of their limit, so
   * that a long backlog leaves room for the ids of the jobs that are delivered.
   */
  hasRoomForScannedIds({ openIdsBytes }: ServerLimits): boolean {
    return this.idBytes < openIdsBytes * 3 / 4;
  }

  /** Returns the results of a group, or undefined if the group keeps none. */
  of(group: string): GroupResults | undefined {
    return this.groups.get(group);
  }

  /** Starts or stops keeping the results of a group. Stopping deletes them. */
  setKept(group: string, isKept: boolean): void {
    if (!isKept) this.groups.delete(group);
    else if (!this.groups.has(group)) this.groups.set(group, new GroupResults());
  }

  /**
   * Starts a history with the next result of a group, continues it in another topic, or ends it.
   * `hasEndings` says whether any job of the group may have finished so far.
   */
  changeHistory(group: string, hasHistory: boolean, hasEndings: boolean, timeMs: number): void {
    const results = this.groups.get(group);
    if (results === undefined) return;
    const { cursor, nextSequence, unrecorded } = results;
    const from = cursor?.next ?? unrecorded?.to ?? 0;
    if (hasEndings) {
      results.unrecorded = { from, to: cursor?.next ?? nextSequence, untilMs: timeMs };
    }
    results.cursor = hasHistory ? cursor ?? cursorAt(nextSequence) : null;
  }

  /** Returns the groups for whose histories entries or a gap wait, sorted by name. */
  withUnfinishedHistories(): [string, GroupResults][] {
    return this.groups.entries().filter(([, results]) => results.hasUnfinishedHistory).toArray()
      .sort(([left], [right]) => left < right ? -1 : 1);
  }

  /** Returns the log time before which no result expires. */
  earliestExpiryMs(keepMsOf: (group: string) => number): number {
    return this.groups.entries().reduce(
      (earliestMs, [name, { oldest }]) =>
        Math.min(earliestMs, (oldest?.endedAtMs ?? Infinity) + keepMsOf(name)),
      Infinity,
    );
  }

  /** Returns whether {@link expire} would delete any result that no history needs. */
  hasExpired(time: RetentionTime, keepMsOf: (group: string) => number): boolean {
    return this.groups.entries().some(([name, { oldest, isOldestUncopied }]) =>
      oldest !== null && !isOldestUncopied && isOlderThan(oldest.endedAtMs, keepMsOf(name), time)
    );
  }

  /**
   * With `keepsUncopied`, a result outlasts its time until it has its entry. The servers may have been
   * down for that long while the entry was deferred. The copier gives it up if the history is stalled.
   */
  expire(time: RetentionTime, keepMsOf: (group: string) => number, keepsUncopied: boolean): void {
    for (const [name, group] of this.groups) {
      const keepMs = keepMsOf(name);
      while (group.oldest !== null && isOlderThan(group.oldest.endedAtMs, keepMs, time)) {
        if (keepsUncopied && group.isOldestUncopied) break;
        group.removeOldest("stalled");
      }
    }
  }

  /** Evicts results until the table fits. Those that have expired do not count as evicted. */
  evict(timeMs: number, keepMsOf: (group: string) => number, maxBytes: number): void {
    while (this.bytes > maxBytes) {
      const [name, group] = this.largest();
      const { count, endedAtMs } = group.oldest!;
      if (endedAtMs + keepMsOf(name) > timeMs) group.countEviction(count, timeMs);
      group.removeOldest("evicted");
    }
  }

  /** The name decides a tie, because the order of the map differs after a restore. */
  private largest(): [string, GroupResults] {
    let [largestName, largest]: [string, GroupResults | null] = ["", null];
    for (const [name, group] of this.groups) {
      const excess = group.bytes - (largest?.bytes ?? -1);
      if (excess > 0 || (excess === 0 && name < largestName)) {
        [largestName, largest] = [name, group];
      }
    }
    return [largestName, largest!];
  }

  /** Returns a checksum, which is 0 for an empty table. */
  checksum(): number {
    return this.groups.values().reduce(
      (sum, { nextSequence, bytes, idBytes, cursor }) => {
        const copied = cursor ? mixOf(cursor.next, cursor.skippedJobs, cursor.gap?.toMs ?? 0) : 0;
        return (sum + mixOf(nextSequence, bytes, idBytes) + copied) >>> 0;
      },
      0,
    );
  }

  /** Returns the frames of a snapshot. They are encoded lazily, but show the table as it is now. */
  freeze(): Iterable<Packable> {
    const groups = [...this.groups.keys()].sort().map((group) => {
      const stored = this.groups.get(group)!;
      const { nextSequence, evictedCount, lastEvictionMs, cursor, unrecorded } = stored;
      const header = storedGroup.encode({
        group,
        nextSequence,
        evictedCount,
        lastEvictionMs,
        cursor,
        unrecorded,
      });
      return { header, results: stored.list(), ids: stored.listIds() };
    });
    return (function* () {
      for (const { header, results, ids } of groups) {
        yield header;
        for (const batch of batched(results, bytesOfResult, FRAME_BYTES)) {
          yield storedResults.encode(batch);
        }
        yield null;
        for (const batch of batched(ids, bytesOfId, FRAME_BYTES)) yield storedIds.encode(batch);
        yield null;
      }
      yield null;
    })();
  }

  /** Reads the frames of {@link freeze}, one in each step. Throws `malformed`. */
  static *load(reader: StateReader): Generator<void, ResultTable, void> {
    const table = new ResultTable();
    for (const header of reader.list()) {
      const { group: name, ...counters } = storedGroup.decode(header, "results of a group");
      const group = new GroupResults();
      table.groups.set(name, group);
      for (const frame of reader.list()) {
        for (const result of storedResults.decode(frame, "results")) group.add(result);
        yield;
      }
      for (const frame of reader.list()) {
        for (const one of storedIds.decode(frame, "ids of jobs")) group.addId(one);
        yield;
      }
      Object.assign(group, counters);
    }
    return table;
  }
}
