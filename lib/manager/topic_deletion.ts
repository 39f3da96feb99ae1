/**
 * This module delays the deletion of a topic until the dead letters of its jobs have been copied,
 * because a letter is read from that topic.
 */

import type { Clock } from "../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../base/errors.ts";
import type { Logger } from "../base/logging/logger.ts";
import type { CoordinatorAccess } from "../client/connection/coordinators.ts";
import { flushDeadLetters } from "../client/jobs/dead_letters.ts";
import {
  COORDINATOR_PARTITIONS,
  leavesTimeToRetry,
  requireTopicDeletable,
  type UnsentLetters,
} from "../protocol/mod.ts";
import { sentence } from "../base/text/sentence.ts";
import { topicNoun } from "../protocol/nouns.ts";

/** This is longer than a flush, and shorter than one attempt of a request to the managers. */
const COORDINATOR_MS = 2_000;
/**
 * No coordinator is skipped after a shorter silence than this. A frozen leader uses up a whole
 * request, so this needs two of them. They fit into the deadline of Kafka's DeleteTopics.
 */
const SILENCE_MS = 3_000;
/** A silence is forgotten unless a request has confirmed it within this time. */
const SILENCE_MEMORY_MS = 3_000;

interface Silence {
  readonly sinceMs: number;
  readonly confirmedMs: number;
  readonly reason: string;
}

export interface TopicDeletion {
  readonly topic: string;
  /** The timeout of the caller's request. */
  readonly timeoutMs: number;
  readonly mayConsume: (topic: string) => boolean;
  readonly isOnFullDisk: () => Promise<boolean>;
  /** Whether a coordinator partition has lost all its replicas, and with them its dead jobs. */
  readonly isLost: (partition: number) => boolean;
}

export class TopicDeletionGuard {
  /** The coordinator partitions whose last request has failed. */
  private readonly silences = new Map<number, Silence>();
  /** The time of the last response of each coordinator partition. */
  private readonly responsesMs = new Map<number, number>();

  constructor(
    private readonly coordinators: CoordinatorAccess,
    private readonly clock: Clock,
    private readonly logger: Logger,
  ) {}

  /**
   * Throws if letters are still unsent after a short wait. A coordinator that stays silent is
   * skipped only if it is lost, or if the topic is on a full disk, whose space it may need. Such
   * a topic does not wait for stalled letters either. Returns whether no coordinator was skipped.
   */
  async awaitDeadLetters(deletion: TopicDeletion): Promise<boolean> {
    const { topic, timeoutMs, isLost } = deletion;
    // A second inquiry could use up the caller's time, and could contradict the first.
    let inquiry: Promise<boolean> | undefined;
    const isOnFullDisk = () => inquiry ??= deletion.isOnFullDisk();
    const skipped: Silence[] = [];
    let mayReturn = false;
    const lists = await Promise.all(
      Array.from({ length: COORDINATOR_PARTITIONS }, async (_, partition) => {
        const known = this.silenceOf(partition);
        const request = this.flush(partition, topic);
        // The request is sent even if it is not awaited, so that a recovery is noticed.
        const result = known !== null && isLasting(known) ? known : await request;
        if (!("reason" in result)) return result;
        skipped.push(result);
        mayReturn ||= !isLost(partition);
        return [];
      }),
    );
    const unsent = lists.flat();
    // A write that a full disk has already accepted waits for space instead of failing.
    const lacksSpace = unsent.some(({ state }) => state === "stalled") && await isOnFullDisk();
    requireLettersSent(deletion, unsent.filter(({ state }) => !lacksSpace || state !== "stalled"));
    if (!skipped.every(isLasting)) throw silenceError(topic, true);
    if (mayReturn && !await isOnFullDisk()) {
      throw silenceError(topic, leavesTimeToRetry(timeoutMs));
    }
    for (const { group, count, reason } of unsent) {
      const fields = { topic, group, count, reason };
      this.logger.warn("Deleting a topic with dead jobs that have no dead letter", fields);
    }
    if (skipped.length === 0) return true;
    const fields = { topic, reason: skipped[0].reason };
    this.logger.warn("Deleting a topic although some of its dead letters may be unsent", fields);
    return false;
  }

  private async flush(
    partition: number,
    topic: string,
  ): Promise<readonly UnsentLetters[] | Silence> {
    const sinceMs = this.silenceOf(partition)?.sinceMs ?? this.clock.monotonicMs();
    try {
      const unsent = await flushDeadLetters(this.coordinators, partition, topic, COORDINATOR_MS);
      this.silences.delete(partition);
      this.responsesMs.set(partition, this.clock.monotonicMs());
      return unsent;
    } catch (thrown) {
      // Another request may have got a response meanwhile.
      const respondedMs = this.responsesMs.get(partition) ?? -Infinity;
      const silence = {
        sinceMs: Math.max(sinceMs, respondedMs),
        confirmedMs: this.clock.monotonicMs(),
        reason: toTrilogError(thrown).message,
      };
      this.silences.set(partition, silence);
      return silence;
    }
  }

  private silenceOf(partition: number): Silence | null {
    const silence = this.silences.get(partition);
    if (silence === undefined) return null;
    return this.clock.monotonicMs() - silence.confirmedMs < SILENCE_MEMORY_MS ? silence : null;
  }
}

function silenceError(topic: string, retryable: boolean): TrilogError {
  const reason = "a coordinator has not said whether it has dead letters to copy";
  const advice = "Try again, or run `trilog explain` to see what the coordinator needs";
  const message = sentence`Cannot delete ${topicNoun(topic)}: ${reason}. ${advice}`;
  return new TrilogError("unavailable", message, { retryable });
}

function isLasting({ sinceMs, confirmedMs }: Silence): boolean {
  return confirmedMs - sinceMs >= SILENCE_MS;
}

/**
 * The caller cannot discard the dead jobs of a group that has topics which it may not consume. Such
 * a group delays the deletion only while the caller has time left, and is not named.
 */
function requireLettersSent(
  { topic, timeoutMs, mayConsume }: TopicDeletion,
  unsent: readonly UnsentLetters[],
): void {
  const manageable = unsent.filter(({ topics }) => topics.every(mayConsume));
  requireTopicDeletable(sentence`delete ${topicNoun(topic)}`, manageable, timeoutMs);
  const mayArrive = unsent.some(({ state }) => state === "sending" || state === "stalled");
  if (!mayArrive || !leavesTimeToRetry(timeoutMs)) return;
  const reason = "its dead letters are still being copied. Try again";
  throw new TrilogError("unavailable", sentence`Cannot delete ${topicNoun(topic)}: ${reason}`);
}
