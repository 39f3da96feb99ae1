/**
 * While the client has a long poll, it asks two servers which others they have stopped hearing, and
 * records their reports in the `FailureDetector`. These servers are its witnesses. There are two,
 * because one of two survives any single failure.
 */

import { toTrilogError } from "../../base/errors.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import { type FailureDetector, UNRESPONSIVE_MS } from "../../consensus/net/failure_detector.ts";
import type { Caller, RpcClient } from "../../consensus/net/rpc_client.ts";
import { callMethod, type Calls } from "../../protocol/calls.ts";
import { leadersMethod, silentServersMethod } from "../../protocol/mod.ts";

const WITNESSES = 2;
/**
 * A gateway may forget a connection after an idle minute. The client's own long polls prevent that
 * at the servers where they wait.
 */
const WAIT_MS = { alone: 55_000, besidePolls: 240_000 };
const GRACE_MS = 10_000;
/** Witnesses are added and dropped this late, so that a short wait costs nothing. */
const REVIEW_MS = 300;
/** How long a server is not asked after a failure, and after a refusal. */
const PAUSE_MS = { failed: 2_000, refused: 60_000 };
/** The test at a report is too short to close the connection of a server that is only slow. */
const CONNECTION_TESTS = {
  report: { count: 1, timeoutMs: UNRESPONSIVE_MS / 2 },
  return: { count: 8, timeoutMs: UNRESPONSIVE_MS },
};

export interface WitnessedPolls {
  /** The servers at which long polls wait, and the other replicas of their partitions. */
  servers(): { readonly polled: ReadonlySet<string>; readonly others: ReadonlySet<string> };
  /** Called when a witness has added a server to its report. */
  onReport(): void;
}

interface Witness {
  readonly dropped: AbortController;
  report: readonly string[];
}

export class Witnesses {
  private readonly active = new Map<string, Witness>();
  private readonly pausedUntilMs = new Map<string, number>();
  private timer: Timer | null = null;
  private hasRecentPoll = false;

  constructor(
    private readonly clock: Clock,
    private readonly caller: Caller & Partial<Pick<RpcClient, "isConnected">>,
    private readonly detector: FailureDetector,
    private readonly polls: WitnessedPolls,
  ) {}

  /** Call it when a long poll begins or ends. */
  recordPoll(): void {
    this.hasRecentPoll = true;
    this.reviewSoon();
  }

  close(): void {
    this.timer?.cancel();
    for (const address of this.active.keys()) this.drop(address);
  }

  private reviewSoon(): void {
    this.timer ??= this.clock.after(REVIEW_MS, () => {
      this.timer = null;
      this.review();
      this.hasRecentPoll = false;
    });
  }

  private review(): void {
    const { polled, others } = this.polls.servers();
    if (polled.size === 0) {
      // A busy worker is often between two polls.
      return this.hasRecentPoll && this.active.size > 0 ? this.reviewSoon() : this.close();
    }
    const { detector } = this;
    for (const address of this.active.keys()) if (detector.isReported(address)) this.drop(address);
    const nowMs = this.clock.monotonicMs();
    for (const address of [...polled, ...others]) {
      if (this.active.size >= WITNESSES) return;
      const isPaused = nowMs < (this.pausedUntilMs.get(address) ?? nowMs);
      if (isPaused || this.active.has(address) || detector.isReported(address)) continue;
      void this.ask(address);
    }
  }

  private drop(address: string): void {
    this.active.get(address)?.dropped.abort();
    this.active.delete(address);
    this.forgetUnreported();
  }

  /** Returns the servers that were reported, and that no witness reports any longer. */
  private forgetUnreported(): string[] {
    return this.detector.retainReports([...this.active.values()].flatMap(({ report }) => report));
  }

  private async ask(address: string): Promise<void> {
    const witness: Witness = { dropped: new AbortController(), report: [] };
    const { signal } = witness.dropped;
    const calls: Calls = {
      call: (to, name, params, options) =>
        this.caller.call(to, name, params, { ...options, signal }),
    };
    this.active.set(address, witness);
    try {
      while (!signal.aborted) {
        const maxWaitMs =
          WAIT_MS[this.polls.servers().polled.has(address) ? "besidePolls" : "alone"];
        const request = { known: witness.report, maxWaitMs };
        const timeoutMs = maxWaitMs + GRACE_MS;
        const { silent } = await callMethod(
          calls,
          address,
          silentServersMethod,
          request,
          timeoutMs,
        );
        if (!signal.aborted) this.recordReport(witness, silent);
      }
    } catch (thrown) {
      if (signal.aborted) return;
      const pauseMs = toTrilogError(thrown).retryable ? PAUSE_MS.failed : PAUSE_MS.refused;
      this.pausedUntilMs.set(address, this.clock.monotonicMs() + pauseMs);
      this.drop(address);
      this.reviewSoon();
    }
  }

  private recordReport(witness: Witness, report: readonly string[]): void {
    const added = report.filter((address) => !witness.report.includes(address));
    witness.report = report;
    for (const address of this.forgetUnreported()) void this.testConnection(address, "return");
    for (const address of added) {
      if (!this.detector.isReported(address)) void this.testConnection(address, "report");
      this.detector.recordReport(address, this.clock.monotonicMs());
    }
    if (added.length > 0) this.polls.onReport();
    this.reviewSoon();
  }

  /**
   * TCP may wait for many seconds before it resends to a server that has returned. The RPC client
   * replaces such a connection some seconds after a call has timed out on it. A request is
   * therefore sent as soon as the server is reported silent, so that the dead connection times out
   * during the outage instead of after it.
   */
  private async testConnection(address: string, occasion: "report" | "return"): Promise<void> {
    const { count, timeoutMs } = CONNECTION_TESTS[occasion];
    for (let test = 0; test < count && this.caller.isConnected?.(address); test += 1) {
      try {
        await callMethod(this.caller, address, leadersMethod, { groups: [] }, timeoutMs);
        return;
      } catch (thrown) {
        if (toTrilogError(thrown).code !== "deadline_exceeded") return;
      }
    }
  }
}
