/**
 * A server probes the brokers at which its long polls wait, and records the probes in the
 * `FailureDetector`. Without them, a broker that hangs would be noticed only when a poll is overdue.
 * One probe covers all polls at a broker, so the cost does not depend on their number.
 */

import type { Clock } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { FailureDetector } from "../../consensus/net/failure_detector.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import { callMethod } from "../../protocol/calls.ts";
import { leadersMethod } from "../../protocol/mod.ts";

const PROBE_INTERVAL_MS = 700;
/** If nothing arrives on a connection for this long, the RPC client closes it and fails its calls. */
const PROBE_TIMEOUT_MS = 4_000;

interface ProbedBroker {
  polls: number;
  probedAtMs: number;
  isProbing: boolean;
}

export class BrokerProbes {
  private readonly brokers = new Map<string, ProbedBroker>();

  constructor(
    private readonly clock: Clock,
    private readonly caller: Caller,
    private readonly detector: FailureDetector,
  ) {}

  /** Counts a long poll at a broker. Call the returned function when the poll has ended. */
  add(address: string): () => void {
    const broker = this.brokers.get(address) ??
      { polls: 0, probedAtMs: this.clock.monotonicMs(), isProbing: false };
    this.brokers.set(address, broker);
    broker.polls += 1;
    return () => {
      broker.polls -= 1;
      if (broker.polls > 0) return;
      this.brokers.delete(address);
      this.detector.clearProbes(address);
    };
  }

  /** Sends the probes that are due. */
  send(nowMs: number): void {
    for (const [address, broker] of this.brokers) {
      if (broker.isProbing || nowMs - broker.probedAtMs < PROBE_INTERVAL_MS) continue;
      broker.probedAtMs = nowMs;
      this.detector.recordProbe(address, nowMs);
      void this.probe(address, broker);
    }
  }

  private async probe(address: string, broker: ProbedBroker): Promise<void> {
    broker.isProbing = true;
    let isAnswered = true;
    try {
      await callMethod(this.caller, address, leadersMethod, { groups: [] }, PROBE_TIMEOUT_MS);
    } catch (thrown) {
      isAnswered = toTrilogError(thrown).answered;
    }
    // If all polls have ended meanwhile, the recorded probes are those of later polls.
    if (isAnswered && this.brokers.get(address) === broker) this.detector.clearProbes(address);
    broker.isProbing = false;
  }
}
