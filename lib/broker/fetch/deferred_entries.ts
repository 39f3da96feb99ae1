/**
 * The leader of a history's partition lets coordinators defer their entries while it has no reader, and
 * makes them append those before it serves a read. `../../coordinator/jobs/history/DESIGN.md` has the
 * reasons.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { resolvesWithin } from "../../base/async/retry.ts";
import { DEFERRED_HISTORY_LEVEL } from "../../base/levels.ts";
import type { Clock } from "../../base/time/clock.ts";
import { NO_PRODUCER, readBatchHeader } from "../../protocol/batch/batch_header.ts";
import { recordsOf } from "../../protocol/batch/batch_reader.ts";
import { MAX_HISTORY_DEFERRAL_MS } from "../../protocol/jobs/history_appends.ts";
import { gapOf, summaryOf } from "../../protocol/jobs/job_history.ts";
import { COORDINATOR_PARTITIONS } from "../../protocol/jobs/work.ts";
import { TrilogError } from "../../base/errors.ts";

/** A read waits this long for a coordinator, whose own wait for the entries is shorter. */
const FLUSH_TIMEOUT_MS = 1_500;

/** The parts of a `ServedPartition` that this class uses. */
export interface HistoryPartition {
  readonly leaderSinceMs: number;
  readonly replica: { readonly isLeader: boolean; readonly raft: { readonly term: number } };
  clusterLevel(): number | null;
}

/** What a partition needs from its broker before coordinators may defer entries. */
export interface HistoryHost {
  flush(coordinator: number): Promise<unknown>;
  lastBatch(): Uint8Array | undefined;
}

export class DeferredEntries {
  host: HistoryHost | null = null;
  /** The coordinator partitions that may have deferred entries, or null if none may. */
  private coordinators: Set<number> | null = null;
  private wasReadSinceAppend = false;
  private flushing: Promise<unknown> | null = null;
  private checkedTerm = 0;

  constructor(private readonly partition: HistoryPartition, private readonly clock: Clock) {}

  /**
   * Is called when a coordinator appends, and returns whether it may defer its next entries. A reader
   * that follows the partition reads after every append, so it keeps them coming at once.
   */
  permit(coordinator: number): boolean {
    const mayDefer = !this.wasReadSinceAppend && this.host !== null;
    this.wasReadSinceAppend = false;
    if (mayDefer) (this.coordinators ??= new Set()).add(coordinator);
    return mayDefer;
  }

  /** Must precede every read for a client. Returns null if the read need not wait. It never rejects. */
  beforeRead(): Promise<unknown> | null {
    const { partition: { replica }, host } = this;
    if (!replica.isLeader || host === null) return null;
    this.wasReadSinceAppend = true;
    if (this.checkedTerm !== replica.raft.term) this.inheritPermissions(host);
    if (this.coordinators === null) return this.flushing;
    const flushes = [...this.coordinators].map((coordinator) =>
      host.flush(coordinator).catch(ignoreBecause("a history never holds up its readers"))
    );
    this.coordinators = null;
    const flushing: Promise<unknown> = this.flushing = resolvesWithin(
      this.clock,
      FLUSH_TIMEOUT_MS,
      Promise.all([this.flushing, ...flushes]),
    ).then(() => this.flushing === flushing && (this.flushing = null));
    return flushing;
  }

  /** A new leader does not know whom its predecessor has permitted, so it asks every coordinator once. */
  private inheritPermissions(host: HistoryHost): void {
    const { partition } = this;
    this.checkedTerm = partition.replica.raft.term;
    const haveExpired =
      this.clock.monotonicMs() - partition.leaderSinceMs > MAX_HISTORY_DEFERRAL_MS;
    const mayExist = (partition.clusterLevel() ?? 0) >= DEFERRED_HISTORY_LEVEL;
    if (haveExpired || !mayExist || !endsWithHistory(host)) return;
    this.coordinators = new Set(Array.from({ length: COORDINATOR_PARTITIONS }, (_, at) => at));
  }
}

function endsWithHistory(host: HistoryHost): boolean {
  try {
    const batch = host.lastBatch();
    if (batch === undefined) return false;
    const { producerId, compression } = readBatchHeader(batch);
    if (producerId !== NO_PRODUCER || compression !== "none") return false;
    return recordsOf(batch).take(1).some((record) => summaryOf(record) ?? gapOf(record));
  } catch (thrown) {
    // The read that follows reports a damaged batch, if it needs that one.
    if (thrown instanceof TrilogError) return false;
    throw thrown;
  }
}
