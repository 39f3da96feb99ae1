/**
 * Requests about the offsets of groups on their way to the homes of these. What a program asks for in
 * the same turn travels together, and is one entry there, whatever the number of partitions.
 */

import type { Clock } from "../../base/clock.ts";
import { errorFromWire, toTrilogError, type WireError } from "../../base/errors.ts";
import { Gatherer } from "../../base/gatherer.ts";
import { isNewer } from "../../base/levels.ts";
import {
  type AnswerOf,
  groupOffsetsMethod,
  HOMES,
  HOMES_TOPIC,
  type Method,
  type Place,
  type RequestOf,
} from "../protocol/mod.ts";
import type { PartitionRequest, PartitionRequests } from "./access.ts";
import { homeOf, isWithoutHomes } from "./homes.ts";

type Ask = RequestOf<typeof groupOffsetsMethod>["asks"][number];
/** Null: the partition is to be asked. */
type Answered = AnswerOf<typeof groupOffsetsMethod>["answers"][number] | null;

/** Where homes are missing, partitions are asked for so long. */
const ABSENCE_MS = 10_000;
/** A home that does not answer may have no leader just now, or is still to be made. */
const ANSWER_MS = 1_000;
const MOST_ASKS = 1_000;

export class HomeRequests {
  /** By home. */
  private readonly asks: readonly Gatherer<Ask, Answered>[];
  private absentUntilMs = -Infinity;

  constructor(
    private readonly clock: Clock,
    private readonly access: Pick<PartitionRequests, "partitionRequest">,
  ) {
    const portion = { most: MOST_ASKS, sizeOf: () => 1 };
    const gathererOf = (home: number) =>
      new Gatherer<Ask, Answered>({ clock, portion, run: (asks) => this.send(home, asks) });
    this.asks = Array.from({ length: HOMES }, (_, home) => gathererOf(home));
  }

  /**
   * The answer of a group's home to a request for a partition, which must do no harm when it is
   * repeated. Null: the partition itself is to be asked, since the home does not answer.
   */
  async ask<Request extends PartitionRequest, Answer>(
    group: string,
    { topic, partition, groupId, epoch }: Place & PartitionRequest,
    method: Method<Request, Answer>,
    request: Omit<Request, keyof PartitionRequest>,
  ): Promise<Answer | null> {
    if (this.clock.monotonicMs() < this.absentUntilMs) return null;
    const full = { ...request, groupId, epoch } as unknown as Request;
    const answered = await this.asks[homeOf(group)].add({
      place: { topic, partition, groupId },
      method: method.name,
      request: method.request.encode(full),
    });
    if (answered === null) return null;
    if (answered.error === null) return method.answer.decode(answered.answer, method.name);
    const error = errorFromWire(answered.error as unknown as WireError);
    if (error.retryable || isNewer(error)) return null;
    throw error;
  }

  private async send(home: number, asks: readonly Ask[]): Promise<readonly Answered[]> {
    const { access, clock } = this;
    const bounds = { deadlineMs: ANSWER_MS };
    try {
      const sent = access.partitionRequest(HOMES_TOPIC, home, groupOffsetsMethod, { asks }, bounds);
      return (await sent).answers;
    } catch (thrown) {
      const { retryable, code } = toTrilogError(thrown);
      if (!retryable && !isWithoutHomes(thrown) && code !== "unknown_method") throw thrown;
      this.absentUntilMs = clock.monotonicMs() + ABSENCE_MS;
      return asks.map(() => null);
    }
  }
}
