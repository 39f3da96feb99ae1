/**
 * Notices that a client's cluster is gone and another one runs at its addresses, as after a restore
 * from a backup. Without this, consumers and workers would retry for ever and appear to be idle.
 */

import type { Clock } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/listed.ts";

/** If some managers are merely silent, they may be restarting, and get this long to return. */
const SILENCE_MS = 30_000;

export class ClusterLoss {
  /** The addresses at which another cluster has responded since the own one last did. */
  private readonly foreign = new Set<string>();
  private foreignSinceMs = 0;

  constructor(
    private readonly clock: Pick<Clock, "monotonicMs">,
    private readonly managerAddresses: () => readonly string[],
  ) {}

  /** Records the outcome of a call to a manager; a null error is a response. */
  note(address: string, error: TrilogError | null): void {
    if (error?.code === "wrong_cluster") {
      if (this.foreign.size === 0) this.foreignSinceMs = this.clock.monotonicMs();
      this.foreign.add(address);
    } else if (error === null || error.answered) this.foreign.clear();
  }

  /** The final error for a failed call to a broker; null while the own cluster may still exist. */
  errorAfter(failure: TrilogError): TrilogError | null {
    const isOwnBroker = failure.answered && failure.code !== "wrong_cluster";
    if (isOwnBroker || this.foreign.size === 0) return null;
    const areAllForeign = this.managerAddresses().every((address) => this.foreign.has(address));
    if (!areAllForeign && this.clock.monotonicMs() - this.foreignSinceMs < SILENCE_MS) return null;
    const reason = `another cluster now runs at ${listed([...this.foreign].sort())}, for example ` +
      "one restored from a backup. Restart this program to use the new cluster";
    return new TrilogError("wrong_cluster", `Cannot reach the cluster of this client: ${reason}`);
  }
}
