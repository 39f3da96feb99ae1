/** This module records what readers and groups receive from a topic, and checks that they agree. */

import { displayText } from "../../../../../../base/encoding/bytes.ts";
import type { BatchRecord } from "../../../../../../protocol/batch/batch_reader.ts";
import type { PartitionContent } from "../../../../deployment/clients.ts";
import type { ExcuseName } from "../../../excuses.ts";
import type { MixWorld } from "../../../world.ts";

export type Delivered = Pick<BatchRecord, "offset" | "value">;

interface Sighting {
  readonly partition: number;
  readonly offset: number;
  readonly body: string;
  readonly firstMs: number;
  /** The last time at which each group or reader has received it. */
  readonly receivers: Map<string, number>;
}

export function bodyOf({ value }: Pick<Delivered, "value">): string {
  return value === null ? "" : displayText(value);
}

export class Deliveries {
  private readonly sightings = new Map<string, Sighting>();

  constructor(
    private readonly world: MixWorld,
    private readonly topic: string,
    private readonly isCompacted: boolean,
  ) {}

  record(receiver: string, partition: number, record: Delivered): void {
    const { world: { judge, messages, operations, nowMs }, topic } = this;
    const [{ offset }, body] = [record, bodyOf(record)];
    const place = `${topic}/${partition}/${offset}`;
    const before = this.sightings.get(place);
    operations.add("reads");
    if (before !== undefined && before.body !== body) {
      judge.requireExcuse(
        this.excuseForChange(before, false),
        "An offset always has the same message",
        () =>
          `${place} was delivered first as ${this.nameOf(before.body)}, and then as ` +
          this.nameOf(body),
      );
    }
    const message = messages.identify(body);
    if (message?.topic === topic) {
      const evidence = () => `${receiver} has received ${message.id} at ${place}`;
      messages.judgeSighting(message, { partition, offset }, evidence);
    }
    const sighting = before?.body === body
      ? before
      : { partition, offset, body, firstMs: nowMs, receivers: new Map() };
    sighting.receivers.set(receiver, nowMs);
    this.sightings.set(place, sighting);
  }

  /** Returns the last time at which a message was delivered to a receiver, or -1 if it never was. */
  lastTimeOf(receiver: string, partition: number, offset: number, body: string): number {
    const sighting = this.sightings.get(`${this.topic}/${partition}/${offset}`);
    return sighting?.body === body ? sighting.receivers.get(receiver) ?? -1 : -1;
  }

  /** Checks that the log still has what was delivered, unless it was deleted from its start. */
  audit(contents: readonly PartitionContent[]): void {
    for (const [place, sighting] of this.sightings) {
      const { startOffset = 0, values } = contents[sighting.partition] ?? {};
      const stored = values?.get(sighting.offset);
      if (stored === sighting.body) continue;
      this.world.judge.requireExcuse(
        sighting.offset < startOffset || (stored === undefined && this.isCompacted)
          ? "retention"
          : this.excuseForChange(sighting, stored === undefined),
        "Consumers receive only what the log keeps",
        () =>
          `${this.nameOf(sighting.body)} was delivered at ${place}, but the log has ` +
          this.nameOf(stored ?? "nothing"),
      );
    }
  }

  /** After an unclean recovery a message may be missing, but its offset is never used again. */
  private excuseForChange(sighting: Sighting, isMissing: boolean): ExcuseName | null {
    const { world: { history }, topic } = this;
    return history.losses.find(({ excuse, cause, ...loss }) =>
      (loss.topic ?? topic) === topic && cause.outcome !== "refused" &&
      (loss.partition ?? sighting.partition) === sighting.partition &&
      (excuse === "deleted_topic" || excuse === "restore" ||
        (isMissing && excuse !== "deleted_records" && sighting.firstMs <= cause.effectUntilMs))
    )?.excuse ?? null;
  }

  private nameOf(body: string): string {
    return this.world.messages.identify(body)?.id ?? body.slice(0, 40);
  }
}
