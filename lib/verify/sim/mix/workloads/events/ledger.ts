/** This module records what the subscriptions of the workload `events` get, and judges it. */

import type { ExcuseName } from "../../excuses.ts";
import type { Call } from "../../history.ts";
import type { Message } from "../../messages.ts";
import type { MixWorld } from "../../world.ts";

export const EVENT = "signups";

export interface SubscriptionPlan {
  readonly name: string;
  readonly from: "earliest" | "latest";
}

/** A period at whose end a subscription is known to have existed. */
interface Creation extends Pick<Call, "startMs" | "endMs"> {
  /** The event whose publication has created the subscription before it stored the event. */
  readonly event?: Message | undefined;
}

/** What is known about one subscription, through all its deletions. */
export class SubscriptionLedger {
  readonly group: string;
  /** The time before which no program could create it. */
  declaredMs = Infinity;
  readonly creations: Creation[] = [];
  /** For each event that a handler got, the number of times that it has completed the job. */
  private readonly completions = new Map<Message, number>();

  constructor(
    private readonly world: MixWorld,
    readonly plan: SubscriptionPlan,
    private readonly reserved: ReadonlyMap<Message, string>,
  ) {
    this.group = `${EVENT}.${plan.name}`;
  }

  hasReceived(event: Message): boolean {
    return this.completions.has(event);
  }

  recordDelivery(event: Message, isCompleted: boolean): void {
    const { world: { judge, operations }, declaredMs, group } = this;
    this.completions.set(event, (this.completions.get(event) ?? 0) + Number(isCompleted));
    operations.add("reads");
    judge.require(
      !this.isForAnother(event),
      "A subscription gets no event that is reserved for another",
      () => `${group} got ${event.id}, which is for ${this.reserved.get(event)}`,
    );
    const { outcome, effectUntilMs } = event.call;
    if (this.plan.from === "earliest" || outcome !== "done" || effectUntilMs >= declaredMs) return;
    judge.requireExcuse(
      this.excuseForLostState() ?? excuseForRepetition(this.world, event),
      "A subscription gets no event from before its creation",
      () => `${group} got ${event.id} of ${effectUntilMs} ms, but began at ${declaredMs} ms`,
    );
  }

  audit(): void {
    const { world: { judge, history, messages, isDisturbed }, group } = this;
    const isQuiet = !isDisturbed && history.periods.length === 0 &&
      history.possibleCalls(["delete_subscription"], group).length === 0;
    for (const event of messages.sentTo(EVENT)) {
      const count = this.completions.get(event) ?? 0;
      judge.require(
        count <= 1 || judge.accepts(!isQuiet && "repeated_job"),
        "Without faults, a subscription completes an event once",
        () => `${group} has completed ${event.id} ${count} times`,
      );
      if (this.hasReceived(event) || this.isForAnother(event) || !this.isOwed(event)) continue;
      judge.requireExcuse(
        messages.excuseForLoss(event) ?? this.excuseForLostState(),
        "A subscription gets every event since its creation",
        () => `${group} never got ${event.id}, which was published at ${event.call.startMs} ms`,
      );
    }
  }

  private isForAnother(event: Message): boolean {
    return (this.reserved.get(event) ?? this.group) !== this.group;
  }

  /** Returns whether it must get an event. Only its own cancellations and deletions count. */
  isOwed({ id, call }: Pick<Message, "id" | "call">): boolean {
    const { world: { history }, group } = this;
    // The cancellation of many jobs can be refused after it has changed some.
    const isCancelled = history.calls.some(({ kind, subject, details, endMs, outcome }) =>
      kind === "cancel_event" && subject === group && (details!.id ?? id) === id &&
      (outcome === "unknown" || endMs >= call.startMs) &&
      (outcome !== "refused" || this.world.judge.accepts("partial_filter"))
    );
    return call.outcome === "done" && !isCancelled &&
      this.creations.some(({ startMs, endMs, event }) =>
        (endMs <= call.startMs || event?.id === id) &&
        history.possibleCalls(["delete_subscription"], group, startMs).length === 0
      );
  }

  private excuseForLostState(): ExcuseName | null {
    return this.world.history.excuseForState([EVENT, this.group], this.declaredMs);
  }
}

/** Returns the reason why the topic may have stored an event again when its id was repeated. */
export function excuseForRepetition(
  { history }: MixWorld,
  { id, call }: Message,
): ExcuseName | null {
  const repetitions = history.possibleCalls(["publish_again"], EVENT);
  const isRepeated = repetitions.some(({ details }) => details!.id === id);
  return history.excuseForForgottenId(EVENT, call, isRepeated ? Infinity : call.effectUntilMs);
}
