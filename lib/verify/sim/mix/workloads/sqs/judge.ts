/** This module judges what the clients of the workload `sqs` have seen. */

import { COORDINATOR_TOPIC } from "../../../../../protocol/mod.ts";
import type { ExcuseName } from "../../excuses.ts";
import type { Call } from "../../history.ts";
import type { Message } from "../../messages.ts";
import type { MixWorld } from "../../world.ts";
import { mayBeCutOff, valuesBetween, valuesOf } from "./attributes.ts";
import type { Delivery, Records, Settings } from "./records.ts";

/** The allowance for the drift of the servers' clocks. */
const TOLERANCE_MS = 150;

/** The interval at which the retention periods of the leaders are sampled. */
export const WATCH_MS = 250;
/** The time after the start of a revocation within which a waiting poll may still get a message. */
const REVOCATION_MS = 2_000;

const mayHaveHappened = ({ outcome }: Pick<Call, "outcome">) => outcome !== "refused";
const nameOf = ({ message, id, queue }: Delivery) => `${message?.id ?? id} in ${queue}`;

export class SqsJudge {
  constructor(
    private readonly world: MixWorld,
    private readonly settings: Settings,
    private readonly records: Records,
  ) {}

  /** Returns the acknowledged messages that must still be delivered from one of the two queues. */
  undelivered(): Message[] {
    return this.records.sent.map(({ message }) => message).filter((message) =>
      message.call.outcome === "done" && !this.mayBeDeleted(message, Infinity) &&
      !this.world.judge.accepts(this.excuseForAbsence(message, this.world.nowMs))
    );
  }

  audit(mayBeHeldBack: boolean): void {
    for (const deliveries of this.records.byCopy()) {
      for (const [at, delivery] of deliveries.entries()) {
        for (const earlier of deliveries.slice(0, at)) this.checkPair(earlier, delivery);
        this.checkReceiveCount(delivery, deliveries);
        this.checkMoves(delivery, deliveries[0]);
      }
    }
    for (const { message, delayMs } of this.records.sent) {
      const deliveries = this.records.of(message);
      for (const delivery of deliveries) this.checkArrival(message, delayMs, delivery);
      this.checkDeadLetter(message, deliveries);
      if (message.call.outcome === "done" && !this.mayBeDeleted(message, Infinity)) {
        this.world.judge.requireExcuse(
          this.excuseForAbsence(message, this.world.nowMs) ??
            (mayBeHeldBack ? "postponed_expiry" : null),
          "An acknowledged message is delivered",
          () => `${message.id} of ${message.topic} was never deleted`,
        );
      }
    }
    if (this.settings.isFifo) this.checkOrder();
  }

  private checkPair(earlier: Delivery, later: Delivery): void {
    const { judge } = this.world;
    const excuse = this.rollbackBetween(earlier.receive.startMs, later.receive.endMs);
    const seenMs = later.receive.endMs;
    const visibleMs = Math.min(hiddenUntilMs(earlier, seenMs), hiddenUntilMs(later, seenMs));
    if (!judge.tolerates(visibleMs - seenMs, TOLERANCE_MS)) {
      judge.requireExcuse(
        excuse,
        "A received message stays hidden for its visibility timeout",
        () => `${nameOf(later)} was received at ${earlier.receive.endMs} and at ${seenMs} ms`,
      );
    }
    const deletion = earlier.deletions
      .find(({ outcome, endMs }) => outcome === "done" && endMs < later.receive.startMs);
    if (deletion === undefined) return;
    judge.requireExcuse(
      excuse ?? this.excuseForReturn(later),
      "A deleted message is not delivered again",
      () => `${nameOf(later)} was deleted at ${deletion.endMs} and received at ${seenMs} ms`,
    );
  }

  private checkArrival(message: Message, delayMs: number, delivery: Delivery): void {
    const { judge, history } = this.world;
    const { call, topic } = message;
    const { receive: { startMs, endMs }, queue } = delivery;
    const seen = () => `${nameOf(delivery)} was received at ${endMs} ms`;
    judge.require(mayHaveHappened(call), "A refused call has no effect", seen);
    judge.require(
      judge.tolerates(call.startMs + delayMs - endMs, TOLERANCE_MS),
      "A delayed message is not delivered early",
      () => `${seen()}, but was sent at ${call.startMs} ms with a delay of ${delayMs} ms`,
    );
    const purge = history.possibleCalls(["purge"], queue).find((one) =>
      one.outcome === "done" && one.startMs > call.effectUntilMs && one.endMs < startMs
    );
    if (purge === undefined || queue !== topic) return;
    judge.requireExcuse(
      this.rollbackBetween(purge.startMs, endMs) ?? this.excuseForReturn(delivery),
      "A purged message is not delivered",
      () => `${seen()}, after the purge that ended at ${purge.endMs} ms`,
    );
  }

  /** A dead letter keeps the count of its source, and a move task receives it too. */
  private checkReceiveCount(delivery: Delivery, ofCopy: readonly Delivery[]): void {
    const { world: { judge, history }, settings: { queue, deadLetters } } = this;
    const { receiveCount, receive: { startMs, endMs } } = delivery;
    if (delivery.queue !== queue || judge.accepts(this.mayHaveMoved(endMs) && "sqs_move")) return;
    const counted = () =>
      `${nameOf(delivery)} has the receive count ${receiveCount} at ${endMs} ms`;
    if (receiveCount > this.possibleReceives(delivery.message, ofCopy, endMs)) {
      judge.requireExcuse(
        this.rollbackBetween(0, endMs) ?? this.excuseForRefusedReceive(delivery.message, endMs),
        "Only a receive that may have succeeded is counted",
        counted,
      );
    }
    const mayBeLost = (name: string) =>
      judge.accepts(history.lossOf(name, null, [0, endMs], endMs)?.excuse);
    const limits = valuesBetween(valuesOf(this.world, queue, "maxReceiveCount"), startMs, endMs);
    judge.require(
      limits.some((limit) => limit === 0 || receiveCount <= limit) ||
        [queue, deadLetters, COORDINATOR_TOPIC].some(mayBeLost),
      "A message is received at most as often as its redrive policy allows",
      () => `${counted()}, but the limit is ${limits.join(" or ")}`,
    );
  }

  private checkDeadLetter(message: Message, deliveries: readonly Delivery[]): void {
    const { world: { judge }, settings: { queue, deadLetters } } = this;
    const letter = deliveries.find((delivery) => delivery.queue === deadLetters);
    if (letter === undefined || message.topic !== queue) return;
    const seenMs = letter.receive.endMs;
    if (judge.accepts(this.mayHaveMoved(seenMs) && "sqs_move")) return;
    const before = deliveries.filter((one) => one.queue === queue && one.id === letter.id);
    const possible = this.possibleReceives(message, before, seenMs);
    const counted = letter.receiveCount - 1;
    const isCredible = counted <= possible ||
      judge.accepts(this.excuseForRefusedReceive(message, seenMs));
    const receives = isCredible ? counted : possible;
    // Only a visible message can become a dead letter.
    const sinceMs = (toleranceMs: number) =>
      Math.max(
        message.call.startMs,
        ...before.flatMap((one) => [one.receive.startMs, hiddenUntilMs(one, seenMs) - toleranceMs]),
      );
    const policies = valuesOf(this.world, queue, "maxReceiveCount");
    const limits = valuesBetween(policies, Math.min(sinceMs(0), seenMs), seenMs);
    const isReached = (limit: number) => limit > 0 && receives >= limit;
    if (limits.some(isReached)) return;
    const nearby = valuesBetween(policies, Math.min(sinceMs(TOLERANCE_MS), seenMs), seenMs);
    if (judge.accepts(nearby.some(isReached) && "clock_tolerance")) return;
    judge.requireExcuse(
      this.rollbackBetween(0, seenMs),
      "Only the current redrive policy makes a message a dead letter",
      () =>
        `${message.id} is in ${deadLetters} after ${receives} receives, ` +
        `but the limit was ${limits.join(" or ")}, where 0 means none`,
    );
  }

  private checkMoves(delivery: Delivery, first: Delivery): void {
    const { queue, id, receive } = delivery;
    if (queue !== this.settings.deadLetters) return;
    const sent = this.records.sent.find((one) => one.id === id && one.message.topic === queue);
    const dueMs = sent === undefined ? Infinity : sent.message.call.effectUntilMs + sent.delayMs;
    const arrivedMs = Math.min(first.receive.endMs, dueMs);
    const move = this.records.completedMoves
      .find(({ startMs, seenMs }) =>
        seenMs < receive.startMs && !this.world.judge.tolerates(startMs - arrivedMs, TOLERANCE_MS)
      );
    if (move === undefined) return;
    this.world.judge.requireExcuse(
      this.rollbackBetween(0, receive.endMs),
      "A completed move task has moved every message that its queue had at the start",
      () => `${nameOf(delivery)} is left from before the task that began at ${move.startMs} ms`,
    );
  }

  private checkOrder(): void {
    const { world: { judge, history }, settings: { queue }, records } = this;
    const sent = records.sent.map(({ message }) => message).filter(({ topic }) => topic === queue);
    const hasGrown = history.possibleCalls(["add_partition"], queue).length > 0;
    for (const delivery of records.deliveries.filter((one) => one.queue === queue)) {
      const { message, receive, position } = delivery;
      if (message?.topic !== queue) continue;
      const overtaken = sent.find((earlier) =>
        earlier.key === message.key && earlier.call.outcome === "done" &&
        earlier.call.effectUntilMs < message.call.startMs &&
        !records.of(earlier).some((one) => one.receive === receive && one.position < position) &&
        !this.mayHaveLeft(earlier, receive.endMs)
      );
      judge.require(
        overtaken === undefined || judge.accepts(hasGrown && "moved_key") ||
          judge.accepts(this.mayHaveMoved(receive.endMs) && "sqs_move"),
        "A FIFO queue keeps the order of each message group",
        () => `${nameOf(delivery)} was received at ${receive.endMs} ms, before ${overtaken!.id}`,
      );
    }
  }

  /** Returns whether a message may no longer have been in its first queue at some time. */
  private mayHaveLeft(message: Message, atMs: number): boolean {
    const { queue } = this.settings;
    const { judge } = this.world;
    const receives = this.possibleReceives(message, this.records.of(message), atMs);
    const limits = valuesBetween(valuesOf(this.world, queue, "maxReceiveCount"), 0, atMs);
    return this.mayBeDeleted(message, atMs) ||
      limits.some((limit) => limit > 0 && receives >= limit) ||
      judge.accepts(this.excuseForAbsence(message, atMs)) ||
      judge.accepts(
        limits.some((limit) => limit > 0) && this.excuseForRefusedReceive(message, atMs),
      );
  }

  private mayBeDeleted(message: Message, atMs: number): boolean {
    return this.records.of(message).some(({ deletions }) =>
      deletions.some((call) => mayHaveHappened(call) && call.startMs <= atMs)
    );
  }

  private excuseForAbsence({ call, topic }: Message, atMs: number): ExcuseName | null {
    const { world: { history }, settings: { queue, deadLetters } } = this;
    const mayBeLetter = valuesOf(this.world, queue, "maxReceiveCount").some(({ value }) =>
      value > 0
    );
    const isMoved = mayBeLetter || topic === deadLetters;
    for (const name of isMoved ? [queue, deadLetters] : [queue]) {
      const loss = history.lossOf(name, null, [call.startMs, isMoved ? atMs : call.effectUntilMs]);
      if (loss !== null) return loss.excuse;
      if (history.possibleCalls(["purge"], name, call.startMs, atMs).length > 0) return "sqs_purge";
      const stored = name === queue ? this.records.storedRetentions : undefined;
      const hasExpired = valuesOf(this.world, name, "retentionMs", stored).some(({ value, toMs }) =>
        value > 0 &&
        this.world.judge.tolerates(call.startMs + value - Math.min(toMs, atMs), TOLERANCE_MS)
      );
      const hasSizeLimit = history.possibleCalls(["set_retention"], name)
        .some(({ details }) => Number(details!.retentionBytes) > 0);
      if (hasExpired || hasSizeLimit) return "retention";
    }
    return this.hasMetStaleRetention(call.startMs, atMs) ? "stale_retention" : null;
  }

  /** Returns whether a fault has kept a raised retention period from a leader of the queue. */
  private hasMetStaleRetention(sentMs: number, untilMs: number): boolean {
    const { world: { history }, records } = this;
    return records.staleRetentions.some(({ retentionMs, atMs }) =>
      atMs - WATCH_MS <= untilMs &&
      this.world.judge.tolerates(
        sentMs + retentionMs - history.afterRunning(atMs, WATCH_MS),
        TOLERANCE_MS,
      ) &&
      mayBeCutOff(history, atMs, atMs)
    );
  }

  /** Returns the number of receives of a copy that clients have seen, or may have missed. */
  private possibleReceives(
    message: Message | null,
    deliveries: readonly Delivery[],
    untilMs: number,
  ): number {
    const { world: { history }, settings: { queue } } = this;
    const sentMs = message?.call.startMs ?? 0;
    const calls = history.possibleCalls(["receive"], queue, sentMs, untilMs);
    return calls.filter(({ outcome }) => outcome === "unknown").length +
      calls.filter((call) => this.mayHaveLostResponse(call, sentMs)).length +
      deliveries.filter(({ receive }) => receive.startMs <= untilMs).length;
  }

  /**
   * A server repeats a receive whose response from the coordinator is lost. That finds the same
   * delivery, unless the fault has lasted until the message was visible again.
   */
  private mayHaveLostResponse({ startMs, endMs, outcome, details }: Call, sentMs: number): boolean {
    const fromMs = Math.max(startMs, sentMs);
    const latestMs = endMs - Number(details?.visibilityMs) + TOLERANCE_MS;
    return outcome === "done" && fromMs <= latestMs &&
      this.world.history.faultsBetween(fromMs, latestMs).some(({ kind }) => kind !== "account");
  }

  /** A revocation can refuse a waiting receive after the coordinator has given it a message. */
  private excuseForRefusedReceive(message: Message | null, untilMs: number): ExcuseName | null {
    const { history } = this.world;
    const sentMs = message?.call.startMs ?? 0;
    const isOvertaken = history.periodsBetween(["account"], sentMs, untilMs).some(({ fromMs }) =>
      history.calls.some(({ kind, outcome, startMs, endMs }) =>
        kind === "receive" && outcome === "refused" && endMs >= Math.max(sentMs, fromMs) &&
        endMs <= fromMs + REVOCATION_MS && startMs <= untilMs
      )
    );
    return isOvertaken ? "revocation_delay" : null;
  }

  private mayHaveMoved(byMs: number): boolean {
    const { world: { history }, settings: { deadLetters } } = this;
    return history.possibleCalls(["move"], deadLetters, 0, byMs).length > 0;
  }

  /** A message on its way to the dead-letter queue is spared, and may come back to its own queue. */
  private excuseForReturn({ queue, receive: { endMs } }: Delivery): ExcuseName | null {
    const { world: { history }, settings } = this;
    if (this.mayHaveMoved(endMs)) return "sqs_move";
    const limits = valuesBetween(valuesOf(this.world, queue, "maxReceiveCount"), 0, endMs);
    const isStopped = limits.includes(0) ||
      history.lossOf(settings.deadLetters, null, [0, endMs], endMs) !== null;
    return isStopped && limits.some((limit) => limit > 0) ? "sqs_returned_letter" : null;
  }

  private rollbackBetween(fromMs: number, toMs: number): ExcuseName | null {
    return this.world.history.lossOf(COORDINATOR_TOPIC, null, [fromMs, toMs], toMs)?.excuse ?? null;
  }
}

/** Returns the earliest time at which a delivery may have ended, given the calls made by `atMs`. */
function hiddenUntilMs({ receive, visibilityMs, changes }: Delivery, atMs: number): number {
  const begun = changes.filter(({ call }) => mayHaveHappened(call) && call.startMs <= atMs);
  const ends = begun.map(({ call, visibilityMs }) => call.startMs + visibilityMs);
  const isReplaced = begun.some(({ call }) => call.outcome === "done" && call.endMs <= atMs);
  return Math.min(...ends, isReplaced ? Infinity : receive.startMs + visibilityMs);
}
