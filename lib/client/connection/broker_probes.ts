/**
 * This module checks that the brokers at which long polls wait are still responding. Without it,
 * a broker that hangs would be noticed only when a poll is overdue. One probe covers all polls at
 * a broker, so the cost does not depend on their number.
 */

import type { Clock } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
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
  /** The time of the first probe since the broker's last response, or null if there is none. */
  silentSinceMs: number | null;
}

export class BrokerProbes {
  private readonly brokers = new Map<string, ProbedBroker>();

  constructor(private readonly clock: Clock, private readonly caller: Caller) {}

  /** Counts a long poll at a broker. Call the returned function when the poll has ended. */
  add(address: string): () => void {
    const broker = this.brokers.get(address) ??
      { polls: 0, probedAtMs: this.clock.monotonicMs(), isProbing: false, silentSinceMs: null };
    this.brokers.set(address, broker);
    broker.polls += 1;
    return () => {
      broker.polls -= 1;
      if (broker.polls === 0) this.brokers.delete(address);
    };
  }

  /** Returns the time since which a broker has left probes unanswered, or `Infinity`. */
  silentSinceMs(address: string): number {
    return this.brokers.get(address)?.silentSinceMs ?? Infinity;
  }

  /** Whether every broker has answered its probes. */
  get areAnswered(): boolean {
    return [...this.brokers.values()].every(({ silentSinceMs }) => silentSinceMs === null);
  }

  /** Sends the probes that are due. */
  send(nowMs: number): void {
    for (const [address, broker] of this.brokers) {
      if (broker.isProbing || nowMs - broker.probedAtMs < PROBE_INTERVAL_MS) continue;
      broker.probedAtMs = nowMs;
      broker.silentSinceMs ??= nowMs;
      void this.probe(address, broker);
    }
  }

  private async probe(address: string, broker: ProbedBroker): Promise<void> {
    broker.isProbing = true;
    try {
      await callMethod(this.caller, address, leadersMethod, { groups: [] }, PROBE_TIMEOUT_MS);
      broker.silentSinceMs = null;
    } catch (thrown) {
      if (toTrilogError(thrown).answered) broker.silentSinceMs = null;
    }
    broker.isProbing = false;
  }
}
