/**
 * A consumer that stops after a few messages would read only the partition that responds first, in
 * every run. With the option `oldestFirst`, it therefore compares the partitions before it chooses.
 */

import type { Clock } from "../../base/time/clock.ts";
import type { ConsumedPartition } from "./consumed_partition.ts";

/** A partition without messages does not respond until it has some, so the wait needs a limit. */
const FIRST_WAIT_MS = 500;

export class OldestFirst {
  private state: "new" | "waiting" | "started" = "new";

  /** `wake` makes the consumer choose again. */
  constructor(private readonly clock: Pick<Clock, "after">, private readonly wake: () => void) {}

  /** Returns the partition to deliver from, or undefined if the consumer must wait. */
  choose(
    ready: ReadonlySet<ConsumedPartition>,
    owned: Iterable<ConsumedPartition>,
  ): ConsumedPartition | undefined {
    if (ready.size === 0 || !this.mayStart(owned)) return undefined;
    // The consumer drops a partition without messages from the set when it is chosen.
    const timeOf = (one: ConsumedPartition) => one.hasMessages ? one.nextTimestampMs : -Infinity;
    return [...ready].reduce((oldest, next) => timeOf(next) < timeOf(oldest) ? next : oldest);
  }

  private mayStart(owned: Iterable<ConsumedPartition>): boolean {
    if (this.state === "started") return true;
    if ([...owned].every((one) => one.hasMessages || one.atEnd || one.isPaused)) {
      this.state = "started";
      return true;
    }
    if (this.state === "waiting") return false;
    this.state = "waiting";
    this.clock.after(FIRST_WAIT_MS, () => {
      this.state = "started";
      this.wake();
    });
    return false;
  }
}
