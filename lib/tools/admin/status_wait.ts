/** Implements `cluster status --wait`: polls the cluster until any one server may fail. */

import { unlessAborted } from "../../base/abort.ts";
import { type Clock, sleep } from "../../base/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import { roundedDuration } from "../cli/units.ts";
import type { Evidence } from "../explain/evidence.ts";
import { faultToleranceOf } from "../explain/fault_tolerance.ts";

const POLL_MS = 300;

export interface WaitOptions {
  readonly clock: Clock;
  /** Reads the state of the cluster; rejects if no manager answers. */
  readonly read: () => Promise<Evidence>;
  /** Receives what the command waits for, each time that changes. */
  readonly report: (reason: string) => void;
  /** Undefined: the command waits without a limit. */
  readonly timeoutMs: number | undefined;
  readonly signal: AbortSignal;
}

/** `timed_out` has no evidence if no manager answered the last poll. */
export type WaitResult =
  | { readonly kind: "tolerant"; readonly evidence: Evidence }
  | { readonly kind: "timed_out"; readonly evidence: Evidence | null; readonly message: string }
  | { readonly kind: "interrupted" };

/** Rejects only with errors that waiting cannot cure, such as a wrong token. */
export async function waitForFaultTolerance(options: WaitOptions): Promise<WaitResult> {
  const { clock, report, timeoutMs, signal } = options;
  const expired = new AbortController();
  const timer = timeoutMs === undefined ? null : clock.after(timeoutMs, () => expired.abort());
  const stop = AbortSignal.any([signal, expired.signal]);
  const startMs = clock.monotonicMs();
  let last: Poll = { evidence: null, reason: "the cluster has not answered yet" };
  let reported: string | null = null;
  try {
    while (!stop.aborted) {
      const found = await unlessAborted(poll(options, clock.monotonicMs() - startMs), stop);
      if (found === null) break;
      if (found.reason === null) return { kind: "tolerant", evidence: found.evidence! };
      last = found;
      // Every wait begins with a moment in which it only lacks fresh heartbeats.
      const lasting = found.evidence === null
        ? found.reason
        : faultToleranceOf(found.evidence).reason;
      if (lasting !== null && lasting !== reported) report(reported = lasting);
      await unlessAborted(sleep(clock, POLL_MS), stop);
    }
  } finally {
    timer?.cancel();
  }
  if (signal.aborted) return { kind: "interrupted" };
  const message = `Cannot confirm within ${roundedDuration(timeoutMs!)} that any one server ` +
    `may fail: ${last.reason}. \`trilog explain\` says what helps`;
  return { kind: "timed_out", evidence: last.evidence, message };
}

interface Poll {
  readonly evidence: Evidence | null;
  readonly reason: string | null;
}

/** Only heartbeats since the start of the wait count: a server may have ended just before it. */
async function poll({ read }: WaitOptions, waitedMs: number): Promise<Poll> {
  try {
    const evidence = await read();
    return { evidence, reason: faultToleranceOf(evidence, waitedMs).reason };
  } catch (thrown) {
    if (!toTrilogError(thrown).retryable) throw thrown;
    return { evidence: null, reason: "no manager answers" };
  }
}
