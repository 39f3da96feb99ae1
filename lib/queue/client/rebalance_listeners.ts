/** Calls a program's listeners to partitions that come and go, one call at a time. */

import type { Clock } from "../../base/clock.ts";
import { resolvesWithin } from "../../base/retry.ts";
import type { ConsumerOptions, PartitionListener, TopicPartition } from "./consumer_options.ts";

export class RebalanceListeners {
  /** Resolves when all calls so far have ended; null when none is under way. */
  private calls: Promise<void> | null = null;
  private readonly lostPlaces: TopicPartition[] = [];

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
    if (heard !== null) await resolvesWithin(this.clock, this.longestMs, heard);
  }

  /** A partition is gone; those of one turn are reported together. */
  lost({ topic, partition }: TopicPartition): void {
    if (this.listeners.onLost === undefined) return;
    this.lostPlaces.push({ topic, partition });
    if (this.lostPlaces.length > 1) return;
    queueMicrotask(() => void this.call(this.listeners.onLost, this.lostPlaces.splice(0)));
  }

  private call(
    listener: PartitionListener | undefined,
    places: readonly TopicPartition[],
    longestMs: number = this.longestMs,
  ): Promise<void> | null {
    if (listener === undefined || places.length === 0) return null;
    const call: Promise<void> = this.callInTurn(listener, places, longestMs).then(() => {
      if (this.calls === call) this.calls = null;
    });
    this.calls = call;
    return call;
  }

  private async callInTurn(
    listener: PartitionListener,
    places: readonly TopicPartition[],
    longestMs: number,
  ): Promise<void> {
    await this.calls;
    const run = async () => await listener(places);
    const ended = run().catch(this.onThrown);
    await (longestMs === Infinity ? ended : resolvesWithin(this.clock, longestMs, ended));
  }
}
