/**
 * This module copies the results of work groups to their histories during one term as leader. It works
 * beside the dispatch rounds, which never wait for it. A pass reads the messages of the next results,
 * appends their entries, and then advances the stored cursor, so a pass that fails is repeated.
 */

import { logFailure } from "../../../base/logging/failure_log.ts";
import { cachedByVersion } from "../../../base/collections/cached.ts";
import { sleep } from "../../../base/time/clock.ts";
import { type ErrorCode, toTrilogError } from "../../../base/errors.ts";
import { resolvesWithin, unwrapDiskFull } from "../../../base/async/retry.ts";
import type { LogMs } from "../../../base/time/time_kinds.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import {
  encodeEntry,
  encodeGap,
  type GapReason,
  type HistoryMessage,
} from "../../../protocol/jobs/job_history.ts";
import { MIN_HISTORY_RESULTS_MS } from "../../../protocol/jobs/work_features.ts";
import type { CoordinatorCommand } from "../../commands.ts";
import { type CoordinatorLeadership, leaderLimitsOf } from "../../leadership.ts";
import type { MessageSource } from "../message_source.ts";
import type { GroupResults } from "../results/group_results.ts";
import type { WorkGroup } from "../table/work_group.ts";
import { entryFor, type FinishedJob, hasRun, needsMessage } from "./history_entries.ts";
import { type HistoryTransport, HistoryWriter } from "./history_writer.ts";
import { readMessages } from "./message_reads.ts";
import { MIN_CHECK_INTERVAL_MS } from "../check_timer.ts";
import { MAX_HISTORY_DEFERRAL_MS } from "../../../protocol/jobs/history_appends.ts";
import { hasRoomToDefer, type TableUsage } from "./deferral.ts";
import type { WorkSettings } from "../../../protocol/jobs/work.ts";

export interface HistoryCopierOptions extends
  Pick<
    CoordinatorLeadership,
    "clock" | "logger" | "marks" | "machine" | "leaderLimits" | "isOver" | "logTimeMs" | "time"
  > {
  readonly messages: MessageSource;
  readonly historyTransport: HistoryTransport;
  readonly run: (command: CoordinatorCommand) => Promise<unknown>;
}

/** A history whose last pass has failed. */
export interface HistoryFailure {
  readonly code: ErrorCode;
  /** The monotonic time at which the first of the failed passes began. */
  readonly sinceMs: number;
}

interface Copying {
  pass: Promise<void> | null;
  /** The monotonic time before which no pass begins. */
  nextPassMs: number;
  /** The monotonic time until which a few results may wait, or null if the next pass is not deferred. */
  deferredUntilMs: number | null;
  /** Whether a reader has asked for the entries since the present pass began. */
  isRequested: boolean;
  /** The number of results in the next pass. It adapts to the size of their messages. */
  passLength: number;
  failure: HistoryFailure | null;
  isWarned: boolean;
}

const PASS_INTERVAL_MS = 250;
const PASS_LENGTH = { first: 256, longest: 8_192 };
const MAX_CONCURRENT_PASSES = 8;
/** The delay after a failure is a quarter of the time since the first one, up to this limit. */
const MAX_RETRY_DELAY_MS = 4_000;
/** On a full disk the limit is lower, because each failed pass releases messages. */
const MAX_FULL_DISK_DELAY_MS = 1_000;
/** Failures count as a stall once they have lasted this long, which a change of leader does not. */
const STALL_MS = 30_000;
/** How long a flush waits. It is well below the timeout of one attempt of a request. */
const FLUSH_MS = 1_000;
const FLUSH_POLL_MS = 20;

export class HistoryCopier {
  /** A group that is deleted and created again gets new results, and so starts afresh. */
  private readonly copyings = new WeakMap<GroupResults, Copying>();
  /** The passes in progress, apart from those of failing histories, which could stall all others. */
  private passCount = 0;
  private readonly unfinished = cachedByVersion(
    () => this.options.machine.revision,
    () => this.options.machine.results.withUnfinishedHistories(),
  );
  private readonly resultsBytes = cachedByVersion(
    () => this.options.machine.revision,
    () => this.options.machine.results.bytes,
  );

  constructor(private readonly options: HistoryCopierOptions) {}

  check(): void {
    const { clock, isOver } = this.options;
    if (this.unfinished().length === 0 || isOver()) return;
    const nowMs = clock.monotonicMs();
    const due = this.unfinished()
      .map(([name, results]) => ({ name, results, copying: this.copyingOf(results) }))
      .filter(({ results, copying }) => copying.pass === null && this.dueMsOf(results) <= nowMs)
      .sort((left, right) => left.copying.nextPassMs - right.copying.nextPassMs);
    for (const { name, results, copying } of due) {
      const weight = Number(copying.failure === null);
      if (this.passCount + weight > MAX_CONCURRENT_PASSES) continue;
      this.passCount += weight;
      copying.pass = this.runPass(this.options.machine.group(name)!, results, copying).then(() => {
        this.passCount -= weight;
        copying.pass = null;
        this.check();
      });
    }
  }

  dueInMs(nowMs: number): number {
    let dueMs = Infinity;
    for (const [, results] of this.unfinished()) {
      dueMs = Math.min(dueMs, this.dueMsOf(results));
    }
    return Math.max(MIN_CHECK_INTERVAL_MS, dueMs - nowMs);
  }

  /**
   * Waits briefly for the entries of the jobs that have finished, before their results or messages
   * are deleted, or before a stop. It never prevents that deletion, which then leaves a gap.
   */
  async flush(groups: Iterable<string>, timeoutMs: number = FLUSH_MS): Promise<void> {
    const { machine, clock, isOver } = this.options;
    const awaited = [...new Set(groups)].flatMap((name) => {
      const results = machine.results.of(name);
      return results?.cursor ? [{ results, end: results.nextSequence }] : [];
    });
    const endMs = clock.monotonicMs() + timeoutMs;
    while (!isOver() && clock.monotonicMs() < endMs) {
      const behind = awaited.filter(({ results, end }) =>
        (results.oldestUncopied?.sequence ?? end) < end && !this.copyingOf(results).failure
      );
      if (behind.length === 0) return;
      const copyings = behind.map(({ results }) => this.copyingOf(results));
      for (const copying of copyings) {
        copying.nextPassMs = 0;
        copying.deferredUntilMs &&= 0;
      }
      this.check();
      const pass = copyings.find(({ pass }) => pass !== null)?.pass;
      await (pass ? resolvesWithin(clock, FLUSH_POLL_MS, pass) : sleep(clock, FLUSH_POLL_MS));
    }
  }

  /** Like {@link flush}, but only for the entries that are deferred. The others are on their way. */
  flushDeferred(groups: readonly string[]): Promise<void> {
    return this.flush(groups.filter((group) => this.isDeferred(group)));
  }

  /** Ends the deferrals of the groups that consume a topic or have it as their history. */
  endDeferrals(topic: string): Promise<void> {
    const { machine } = this.options;
    const groups = machine.allGroups().filter(({ settings: { history }, sharePartitions }) =>
      history &&
      (history.topic === topic || sharePartitions.values().some((one) => one.topic === topic))
    ).map(({ name }) => name).toArray();
    const flushed = this.flushDeferred(groups);
    for (const results of groups.flatMap((group) => machine.results.of(group) ?? [])) {
      const copying = this.copyingOf(results);
      copying.deferredUntilMs &&= 0;
      copying.isRequested = true;
    }
    return flushed;
  }

  /** The deferred entries belong to the history as it was when their jobs finished. */
  beforeChange(group: string, { history }: WorkSettings): Promise<void> | null {
    const before = this.options.machine.group(group)?.settings.history;
    if (!before || (before.topic === history?.topic && before.inputs === history.inputs)) {
      return null;
    }
    return this.endDeferrals(before.topic);
  }

  isDeferred(group: string): boolean {
    const results = this.options.machine.results.of(group);
    return results !== undefined && this.copyingOf(results).deferredUntilMs !== null;
  }

  /** Returns why the last pass of a group has failed, or null if it has not. */
  failureOf(group: string): HistoryFailure | null {
    const results = this.options.machine.results.of(group);
    return results?.hasUnfinishedHistory ? this.copyingOf(results).failure : null;
  }

  private usage(): TableUsage {
    const resultsShare = this.resultsBytes() / leaderLimitsOf(this.options).resultsBytes;
    return { resultsShare, detailsShare: this.options.machine.details.pool.usedShare };
  }

  private dueMsOf(results: GroupResults): number {
    const { nextPassMs, deferredUntilMs } = this.copyingOf(results);
    const mayWait = deferredUntilMs !== null && hasRoomToDefer(results, this.usage());
    return mayWait ? Math.max(nextPassMs, deferredUntilMs) : nextPassMs;
  }

  private copyingOf(results: GroupResults): Copying {
    return this.copyings.getOrInsertComputed(results, () => ({
      pass: null,
      nextPassMs: 0,
      deferredUntilMs: null,
      isRequested: false,
      passLength: PASS_LENGTH.first,
      failure: null,
      isWarned: false,
    }));
  }

  private async runPass(group: WorkGroup, results: GroupResults, copying: Copying): Promise<void> {
    const { clock, logger } = this.options;
    const startMs = clock.monotonicMs();
    const end = results.nextSequence;
    copying.isRequested = false;
    try {
      const { hasMore, mayDefer } = await this.copyNext(group, results, copying);
      Object.assign(copying, { failure: null, isWarned: false });
      // A reader that has come during the pass may have withdrawn the permission of its append.
      const isDeferred = mayDefer && !hasMore && !copying.isRequested;
      copying.deferredUntilMs = isDeferred ? startMs + MAX_HISTORY_DEFERRAL_MS : null;
      copying.nextPassMs = hasMore ? clock.monotonicMs() : startMs + PASS_INTERVAL_MS;
    } catch (thrown) {
      const { code, message: reason } = unwrapDiskFull(toTrilogError(thrown));
      const sinceMs = copying.failure?.sinceMs ?? startMs;
      const failingMs = clock.monotonicMs() - sinceMs;
      copying.failure = { code, sinceMs };
      copying.deferredUntilMs = null;
      const maxDelayMs = code === "disk_full" ? MAX_FULL_DISK_DELAY_MS : MAX_RETRY_DELAY_MS;
      copying.nextPassMs = clock.monotonicMs() +
        Math.min(maxDelayMs, Math.max(PASS_INTERVAL_MS, failingMs / 4));
      if (failingMs >= STALL_MS && !copying.isWarned) {
        copying.isWarned = true;
        logger.warn("Cannot copy finished jobs to their history", { group: group.name, reason });
      }
      // A skip that fails is repeated after the next failed pass.
      await this.skipAfter(code, failingMs, group, results, end).catch(
        logFailure(logger, "cannot skip jobs that their history refuses", { group: group.name }),
      );
    }
  }

  /** Copies the next results and the unwritten gap. `hasMore` says whether it has left results behind. */
  private async copyNext(group: WorkGroup, results: GroupResults, copying: Copying) {
    const { machine, messages, historyTransport, time, logTimeMs } = this.options;
    const { topic, inputs } = group.settings.history!;
    const { gap } = results.cursor!;
    const uncopied = results.uncopied(copying.passLength + 1);
    const jobs = uncopied.slice(0, copying.passLength).map((result): FinishedJob => ({
      result,
      owner: machine.sharePartition(result.sharePartition)!,
      details: machine.details.of(group.name, result.sequence),
      hasRun: hasRun(group, result, machine.details),
    }));
    const writer = await HistoryWriter.open(historyTransport, topic, group.name, {
      // Retries would keep finished jobs on a disk whose margin is meant for new ones.
      isSingleAttempt: copying.failure?.code === "disk_full" || undefined,
      wasDeferred: copying.deferredUntilMs !== null,
    });
    const found = await readMessages(messages, jobs, leaderLimitsOf(this.options).windowBytes);
    copying.passLength = nextPassLength(copying.passLength, jobs.length, found.length);
    const released = await this.releasedJobs(group.name, results, jobs, found);
    const nowMs = logTimeMs();
    const dateOf = (timeMs: LogMs) => time.toDate(timeMs, nowMs);
    if (gap?.reason === "restored") await writer.appendRestoreGap(dateOf(gap.toMs));
    else if (gap !== null) {
      const toMs = dateOf(gap.toMs);
      const fromMs = Math.min(dateOf(gap.fromMs), toMs);
      await writer.append([encodeGap({ group: group.name, fromMs, toMs, reason: gap.reason })]);
    }
    await writer.append(encodedEntries(jobs, found, released, inputs, dateOf));
    const next = (jobs[found.length - 1]?.result.sequence ?? -1) + 1;
    if (gap !== null || found.length > 0) {
      await this.advance(results, { kind: "advance_history", group: group.name, next, gap });
    }
    const topics = new Set(group.sharePartitions.values().map(({ topic }) => topic));
    const mayDefer = writer.mayDefer &&
      (await Promise.all([...topics].map(historyTransport.keepsMessages))).every(Boolean) &&
      machine.group(group.name)?.settings.history?.topic === topic;
    return { hasMore: found.length < uncopied.length, mayDefer };
  }

  /**
   * Returns the jobs whose messages are missing because their results were copied or given up during
   * the pass. Each has an entry or lies in a gap, and a copy without its input could hide that entry.
   */
  private async releasedJobs(
    group: string,
    results: GroupResults,
    jobs: readonly FinishedJob[],
    found: readonly (BatchRecord | null)[],
  ): Promise<ReadonlySet<FinishedJob>> {
    const missing = jobs.filter((job, at) => found[at] === null && needsMessage(job));
    if (missing.length === 0) return new Set();
    // This command changes nothing, but it fails if another leader may have moved the cursor.
    await this.advance(results, { kind: "advance_history", group, next: 0, gap: null });
    const uncopied = new Set(results.uncopied(jobs.length).map(({ sequence }) => sequence));
    return new Set(missing.filter(({ result }) => !uncopied.has(result.sequence)));
  }

  /**
   * Gives up results after a failed pass, so that retention may delete their messages. `end` is the
   * sequence number of the first result that is newer than the pass.
   */
  private async skipAfter(
    code: ErrorCode,
    failingMs: number,
    { name, settings }: WorkGroup,
    results: GroupResults,
    end: number,
  ): Promise<void> {
    const { historyTransport, logTimeMs, marks } = this.options;
    const skip = async (next: number, reason: GapReason) => {
      if ((results.oldestUncopied?.sequence ?? next) >= next) return;
      marks?.reach("history_skipped");
      await this.advance(results, { kind: "skip_history", group: name, next, reason });
    };
    if (results.oldestUncopied === null) return;
    if (code === "disk_full") return await skip(end, "disk_full");
    if (code === "no_such_topic" && await historyTransport.isDeleted(settings.history!.topic)) {
      return await skip(end, "deleted");
    }
    if (failingMs < STALL_MS) return;
    const cutoffMs = logTimeMs() - MIN_HISTORY_RESULTS_MS;
    const first = results.uncopied().find(({ endedAtMs }) => endedAtMs > cutoffMs);
    await skip(first?.sequence ?? results.nextSequence, "stalled");
  }

  /** Moves a cursor, unless its group has been replaced by one with other sequence numbers. */
  private async advance(results: GroupResults, command: CoordinatorCommand & { group: string }) {
    if (this.options.machine.results.of(command.group) === results) await this.options.run(command);
  }
}

/** A pass grows while the messages of a full one fit into memory, and shrinks when they do not. */
function nextPassLength(length: number, jobCount: number, readCount: number): number {
  if (readCount < jobCount) return Math.max(readCount, Math.ceil(jobCount / 4));
  return jobCount < length ? length : Math.min(2 * length, PASS_LENGTH.longest);
}

/** Encodes lazily, so that each append gives the dispatch rounds a turn. */
function* encodedEntries(
  jobs: readonly FinishedJob[],
  found: readonly (BatchRecord | null)[],
  released: ReadonlySet<FinishedJob>,
  keepsInputs: boolean,
  dateOf: (timeMs: LogMs) => number,
): Generator<HistoryMessage, void, void> {
  for (let at = 0; at < found.length; at += 1) {
    if (released.has(jobs[at])) continue;
    yield encodeEntry(entryFor(jobs[at], found[at], keepsInputs, dateOf));
  }
}
