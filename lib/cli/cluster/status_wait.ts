/**
 * This module implements `cluster status --wait`. It polls until the cluster can survive the
 * failure of any one server. The *evidence* is the state that the managers and brokers reported in
 * one poll.
 */

import { unlessAborted } from "../../base/async/abort.ts";
import { type Clock, sleep } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import { roundedDuration } from "../../base/text/units.ts";
import type { Evidence } from "../../monitor/explain/evidence.ts";
import { faultToleranceOf } from "../../monitor/explain/reports/fault_tolerance.ts";

const POLL_MS = 300;
const ONE_MANAGER_ADVICE = "--wait returns only when any one of three servers may fail. If no " +
  "others will join, press Ctrl-C, and repeat `trilog cluster status` without --wait until it " +
  "succeeds";

export interface WaitOptions {
  readonly clock: Clock;
  /** Reads the state of the cluster. Rejects if no manager responds. */
  readonly read: () => Promise<Evidence>;
  /** Called with the reason for waiting, each time that reason changes. */
  readonly report: (reason: string) => void;
  /** Called at most once, with advice for a wait that may never end. */
  readonly advise: (advice: string) => void;
  /** The time limit, or undefined to wait indefinitely. */
  readonly timeoutMs: number | undefined;
  readonly signal: AbortSignal;
}

/**
 * The result of waiting. For `timed_out`, `evidence` is null if no manager responded to the last
 * poll.
 */
export type WaitResult =
  | { readonly kind: "tolerant"; readonly evidence: Evidence }
  | { readonly kind: "timed_out"; readonly evidence: Evidence | null; readonly message: string }
  | { readonly kind: "interrupted" };

/**
 * Waits until the cluster is fault tolerant. Rejects only on errors that are not retryable, such as
 * a wrong token.
 */
export async function waitForFaultTolerance(options: WaitOptions): Promise<WaitResult> {
  const { clock, report, advise, timeoutMs, signal } = options;
  const expired = new AbortController();
  const timer = timeoutMs === undefined ? null : clock.after(timeoutMs, () => expired.abort());
  const stop = AbortSignal.any([signal, expired.signal]);
  const startMs = clock.monotonicMs();
  let lastPoll: Poll = { evidence: null, reason: "the cluster has not answered yet" };
  let reportedReason: string | null = null;
  let hasAdvised = false;
  try {
    while (!stop.aborted) {
      const pollResult = await unlessAborted(poll(options, clock.monotonicMs() - startMs), stop);
      if (pollResult === null) break;
      if (pollResult.reason === null) return { kind: "tolerant", evidence: pollResult.evidence! };
      lastPoll = pollResult;
      // The reason is computed again without requiring heartbeats that are newer than the start of
      // the wait. Every wait begins without such heartbeats, so their absence is not worth
      // reporting.
      const persistentReason = pollResult.evidence === null
        ? pollResult.reason
        : faultToleranceOf(pollResult.evidence).reason;
      if (persistentReason !== null && persistentReason !== reportedReason) {
        report(reportedReason = persistentReason);
      }
      // The wait goes on, because scripts start it before the other servers have joined.
      if (!hasAdvised && pollResult.evidence?.status.managers.length === 1) {
        hasAdvised = true;
        advise(ONE_MANAGER_ADVICE);
      }
      await unlessAborted(sleep(clock, POLL_MS), stop);
    }
  } finally {
    timer?.cancel();
  }
  if (signal.aborted) return { kind: "interrupted" };
  const message =
    `Cannot confirm within ${roundedDuration(timeoutMs!)} that any one server may fail: ` +
    `${lastPoll.reason}. Run \`trilog explain\` for advice`;
  return { kind: "timed_out", evidence: lastPoll.evidence, message };
}

interface Poll {
  readonly evidence: Evidence | null;
  readonly reason: string | null;
}

/**
 * Polls once. Only heartbeats received since the wait began are counted, because a server may have
 * stopped just before the wait began.
 */
async function poll({ read }: WaitOptions, waitedMs: number): Promise<Poll> {
  try {
    const evidence = await read();
    return { evidence, reason: faultToleranceOf(evidence, waitedMs).reason };
  } catch (thrown) {
    if (!toTrilogError(thrown).retryable) throw thrown;
    return { evidence: null, reason: "no manager answers" };
  }
}
