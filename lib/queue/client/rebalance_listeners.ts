/** Calls a program's listeners to partitions that come and go, one call at a time. */

import type { Clock } from "../../base/clock.ts";
import { deferred } from "../../base/deferred.ts";
import type { ConsumerOptions, PartitionListener, TopicPartition } from "./consumer_options.ts";

export class RebalanceListeners {
  /** Resolves when all calls so far have ended; null when none is under way. */
  private calls: Promise<void> | null = null;
  private lostPlaces: TopicPartition[] = [];

  /**
   * `onThrown`: takes what a listener throws. `longestMs`: what follows does not wait longer for a
   * listener to partitions that go; else one that never resolves would end the consumer's work.
   */
  constructor(
    private readonly listeners: Pick<ConsumerOptions, "onAssigned" | "onRevoked" | "onLost">,
    private readonly onThrown: (thrown: unknown) => void,
    private readonly clock: Clock,
    private readonly longestMs: number,
  ) {}

  /** Resolves when the program has heard of it; null where there is nothing to wait for. */
  assigned(places: readonly TopicPartition[]): Promise<void> | null {
    return this.call(this.listeners.onAssigned, places, Infinity);
  }

  /** The same for partitions that are to be given up. */
  revoked(places: readonly TopicPartition[]): Promise<void> | null {
    return this.call(this.listeners.onRevoked, places);
  }

  /** The same at the end of the consumer; does not wait longer for earlier calls either. */
  async revokedAtLast(places: readonly TopicPartition[]): Promise<void> {
    const heard = this.revoked(places) ?? this.calls;
    if (heard !== null) await this.atMost(this.longestMs, heard);
  }

  /** A partition is gone; those of one turn are reported together. */
  lost({ topic, partition }: TopicPartition): void {
    if (this.listeners.onLost === undefined) return;
    this.lostPlaces.push({ topic, partition });
    if (this.lostPlaces.length > 1) return;
    queueMicrotask(() => {
      const places = this.lostPlaces;
      this.lostPlaces = [];
      void this.call(this.listeners.onLost, places);
    });
  }

  private call(
    listener: PartitionListener | undefined,
    places: readonly TopicPartition[],
    longestMs: number = this.longestMs,
  ): Promise<void> | null {
    if (listener === undefined || places.length === 0) return null;
    const call = this.callAfter(this.calls, () => this.run(listener, places), longestMs);
    this.calls = call;
    call.then(() => {
      if (this.calls === call) this.calls = null;
    });
    return call;
  }

  private async callAfter(
    before: Promise<void> | null,
    run: () => Promise<void>,
    longestMs: number,
  ): Promise<void> {
    await before;
    await (longestMs === Infinity ? run() : this.atMost(longestMs, run()));
  }

  private async run(
    listener: PartitionListener,
    places: readonly TopicPartition[],
  ): Promise<void> {
    try {
      await listener(places);
    } catch (thrown) {
      this.onThrown(thrown);
    }
  }

  /** Resolves with `work`, which does not reject, or after so many milliseconds. */
  private async atMost(longestMs: number, work: Promise<void>): Promise<void> {
    const { promise, resolve } = deferred<void>();
    const timer = this.clock.after(longestMs, resolve);
    void work.then(resolve);
    await promise;
    timer.cancel();
  }
}
