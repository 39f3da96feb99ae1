/**
 * This module calls an application's rebalance listeners (`onAssigned`, `onRevoked` and `onLost`),
 * one at a time.
 */

import type { Clock } from "../../base/time/clock.ts";
import { resolvesWithin } from "../../base/async/retry.ts";
import type { ApplicationCalls } from "../application_calls.ts";
import type { ConsumerOptions, PartitionListener, TopicPartition } from "./consumer_options.ts";

export class RebalanceListeners {
  /** Resolves when all calls so far have finished. It is null if no call is pending. */
  private calls: Promise<void> | null = null;
  private readonly lostPartitions: TopicPartition[] = [];

  /**
   * `onThrown` receives the exceptions of listeners. `timeoutMs` limits the wait for `onRevoked`
   * and `onLost`, so that a listener that never resolves cannot block the consumer.
   */
  constructor(
    private readonly listeners: Pick<ConsumerOptions, "onAssigned" | "onRevoked" | "onLost">,
    private readonly onThrown: (thrown: unknown) => void,
    private readonly clock: Clock,
    private readonly timeoutMs: number,
    private readonly applicationCalls: ApplicationCalls,
  ) {}

  /**
   * Calls `onAssigned`. Returns a promise for its completion, or null if there is nothing to call.
   */
  assigned(partitions: readonly TopicPartition[]): Promise<void> | null {
    return this.call(this.listeners.onAssigned, partitions, Infinity);
  }

  /**
   * Calls `onRevoked`. Returns a promise for its completion, or null if there is nothing to call.
   */
  revoked(partitions: readonly TopicPartition[]): Promise<void> | null {
    return this.call(this.listeners.onRevoked, partitions);
  }

  /**
   * Calls `onRevoked` when the consumer stops. The time limit includes the wait for earlier calls.
   */
  async revokeOnStop(partitions: readonly TopicPartition[]): Promise<void> {
    const pending = this.revoked(partitions) ?? this.calls;
    if (pending !== null) await resolvesWithin(this.clock, this.timeoutMs, pending);
  }

  /**
   * Reports a lost partition. Partitions that are lost at the same time are reported in one call.
   */
  lost({ topic, partition }: TopicPartition): void {
    if (this.listeners.onLost === undefined) return;
    this.lostPartitions.push({ topic, partition });
    if (this.lostPartitions.length > 1) return;
    queueMicrotask(() => void this.call(this.listeners.onLost, this.lostPartitions.splice(0)));
  }

  private call(
    listener: PartitionListener | undefined,
    partitions: readonly TopicPartition[],
    timeoutMs: number = this.timeoutMs,
  ): Promise<void> | null {
    if (listener === undefined || partitions.length === 0) return null;
    const call: Promise<void> = this.callAfterPrevious(listener, partitions, timeoutMs).then(() => {
      if (this.calls === call) this.calls = null;
    });
    this.calls = call;
    return call;
  }

  private async callAfterPrevious(
    listener: PartitionListener,
    partitions: readonly TopicPartition[],
    timeoutMs: number,
  ): Promise<void> {
    await this.calls;
    const ended = this.applicationCalls.run(() => listener(partitions)).catch(this.onThrown);
    await (timeoutMs === Infinity ? ended : resolvesWithin(this.clock, timeoutMs, ended));
  }
}
