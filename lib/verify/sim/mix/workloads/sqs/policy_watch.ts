/**
 * This module checks that a queue's coordinator applies redrive policies in the order in which they
 * were set. Clients notice a replaced policy only if a message is at its limit just then.
 */

import { sqsGroupOf } from "../../../../../protocol/mod.ts";
import type { MixWorld } from "../../world.ts";
import { writesOf } from "./attributes.ts";

interface Sample {
  readonly appliedIndex: number;
  /** The policy's `maxReceiveCount`, 0 without a policy, or null without a group. */
  readonly limit: number | null;
}

export class PolicyWatch {
  private last: Sample = { appliedIndex: 0, limit: null };

  constructor(private readonly world: MixWorld, private readonly queue: string) {}

  check(): void {
    const { world: { history, judge, nowMs }, queue, last: { limit: before } } = this;
    const { limit } = this.last = this.newerSample() ?? this.last;
    if (before === null || limit === null || limit === before) return;
    const writes = writesOf(history, queue, "maxReceiveCount");
    const setting = (value: number) =>
      writes.filter(({ details }) => details!.maxReceiveCount === value);
    const replacedMs = setting(before)[0]?.startMs ?? 0;
    // A deleted dead-letter queue suspends the policy, and other losses may restore any earlier one.
    judge.require(
      setting(limit).some(({ effectUntilMs }) => effectUntilMs >= replacedMs) ||
        judge.accepts(history.losses.at(0)?.excuse),
      "A replaced redrive policy never returns",
      () => `the limit of ${queue} went back from ${before} to ${limit} at ${nowMs} ms (0 is none)`,
    );
  }

  private newerSample(): Sample | null {
    const group = sqsGroupOf(this.queue);
    for (const { machine, replica } of this.world.deployment.coordinatorsOf(group)) {
      const { isLeader, appliedIndex } = replica;
      if (!isLeader || appliedIndex <= this.last.appliedIndex) continue;
      const settings = machine.group(group)?.settings;
      if (settings === undefined) return { appliedIndex, limit: null };
      return { appliedIndex, limit: settings.deadLetters ? settings.retries + 1 : 0 };
    }
    return null;
  }
}
