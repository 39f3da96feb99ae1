/**
 * This module detects that a client's cluster is gone and another cluster runs at the same
 * addresses, for example after a restore from a backup. Without this check, consumers and workers
 * would retry forever and appear to be idle.
 */

import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";

/** How long to wait for managers that do not respond at all, because they may be restarting. */
const RESTART_GRACE_MS = 30_000;

export class ClusterLoss {
  /**
   * The addresses at which another cluster has responded since the client's cluster last responded.
   */
  private readonly foreignAddresses = new Set<string>();
  private foreignSinceMs = 0;

  constructor(
    private readonly clock: Pick<Clock, "monotonicMs">,
    private readonly managerAddresses: () => readonly string[],
  ) {}

  /** Records the outcome of a call to a manager. `error` is null if the call succeeded. */
  recordOutcome(address: string, error: TrilogError | null): void {
    if (error?.code === "wrong_cluster") {
      if (this.foreignAddresses.size === 0) this.foreignSinceMs = this.clock.monotonicMs();
      this.foreignAddresses.add(address);
    } else if (error === null || error.answered) this.foreignAddresses.clear();
  }

  /** The managers' addresses at which another cluster has responded. */
  get foreign(): readonly string[] {
    return [...this.foreignAddresses].sort();
  }

  /** Whether another cluster has responded at the address of every manager. */
  get areAllForeign(): boolean {
    return this.managerAddresses().every((address) => this.foreignAddresses.has(address));
  }

  /**
   * Returns the fatal error for a failed call to a broker, or null while the client's cluster may
   * still exist.
   */
  errorAfter(failure: TrilogError): TrilogError | null {
    const isBrokerOfThisCluster = failure.answered && failure.code !== "wrong_cluster";
    if (isBrokerOfThisCluster || this.foreignAddresses.size === 0) return null;
    if (!this.areAllForeign && this.clock.monotonicMs() - this.foreignSinceMs < RESTART_GRACE_MS) {
      return null;
    }
    const reason = `another cluster now runs at ${listed(this.foreign)}, for example ` +
      "one restored from a backup. Restart this program to use the new cluster";
    return new TrilogError("wrong_cluster", `Cannot reach the cluster of this client: ${reason}`);
  }
}
