/**
 * Registrations of producers and consumers. What the managers have confirmed is cached for half a
 * second, which saves a linearizable read for each message. A deletion is answered only after that
 * time: then no server has the registration in its cache.
 */

import { sleep } from "../../base/clock.ts";
import { type ErrorCode, toTrilogError, TrilogError } from "../../base/errors.ts";
import { isValidName, limits } from "../../base/limits.ts";
import { nameOf } from "../access/access.ts";
import type { PartitionPin } from "../client/access.ts";
import {
  registerMethod,
  type RegistrationAnswer,
  type RegistrationKind,
  registrationMethod,
} from "../protocol/mod.ts";
import { type Exchange, type Queue, topicOf } from "./exchange.ts";
import { RecentMap } from "../../base/lru.ts";
import { RequestHash } from "./identities.ts";
import { type HttpAnswer, success } from "./message.ts";

/** A registration, with the number and the topic of the request. */
export interface Registered extends RegistrationAnswer {
  readonly id: number;
  readonly topic: string;
  /** Holds requests to the topic that was registered for, whatever is made under its name. */
  pinOf(partition: number): PartitionPin;
}

interface Confirmed {
  readonly answer: RegistrationAnswer;
  /** Monotonic time until which it may be used. */
  readonly untilMs: number;
}

const CACHED_MS = 500;
/** Clocks of two machines may run at rates that differ a little. */
const MARGIN_MS = 50;
/** Refusals that had no effect, and may be due to an outdated cache. */
const OUTDATED: ReadonlySet<ErrorCode> = new Set([
  "topic_replaced",
  "no_such_topic",
  "no_such_partition",
]);

export class Registrations {
  private readonly confirmed = new RecentMap<string, Confirmed>(
    limits.registeredProducers + limits.registeredConsumers,
  );

  constructor(private readonly queue: Queue) {}

  /** Registers a producer or a consumer; only a consumer may name a partition. */
  async register(exchange: Exchange, kind: RegistrationKind): Promise<HttpAnswer> {
    const { parameters, managers, leftMs, principal } = exchange;
    const topic = topicOf(exchange);
    const named = kind === "consumer" ? [parameters.optionalWhole("partition")] : [];
    const given = parameters.requestId();
    const requestId = given === null
      ? this.queue.newRequestId()
      : new RequestHash(`register ${kind}`, topic, ...named, given, nameOf(principal)).id;
    const request = { requestId, kind, topic, partition: named[0] ?? null };
    const { id, partitions } = await managers.request(registerMethod, request, leftMs());
    return success({ [`${kind}_id`]: id, partition_count: partitions });
  }

  /**
   * Works with the producer or consumer that a request names, for the topic that it names. Rejects
   * with `no_such_topic`, `no_such_producer`, `no_such_consumer`, `wrong_topic`, or as `work` does.
   * What `work` finds with a cached registration counts if `holds` is true of it. Else the managers
   * are asked again: "no message", for example, may be wrong if a partition was just added.
   */
  async use<T>(
    exchange: Exchange,
    kind: RegistrationKind,
    work: (registered: Registered) => Promise<T>,
    holds: (found: T) => boolean = () => true,
  ): Promise<T> {
    const topic = topicOf(exchange);
    const id = exchange.parameters.whole(`${kind}_id`);
    // Names of any length would be kept as keys here.
    if (!isValidName(topic)) {
      const message = `Cannot use ${kind} ${id}: there is no topic of that name`;
      throw new TrilogError("no_such_topic", message);
    }
    const key = `${kind} ${id} ${topic}`;
    const cached = this.cached(key);
    let unsure: { readonly found: T } | null = null;
    if (cached !== null) {
      try {
        const found = await work(await this.registered(exchange, cached, id, topic));
        if (holds(found)) return found;
        unsure = { found };
      } catch (thrown) {
        if (!OUTDATED.has(toTrilogError(thrown).code)) throw thrown;
      }
    }
    this.confirmed.delete(key);
    const untilMs = this.queue.clock.monotonicMs() + CACHED_MS;
    const request = { kind, id, topic };
    const leftMs = exchange.leftMs();
    const answer = await this.queue.managers.request(registrationMethod, request, leftMs);
    this.confirmed.set(key, { answer, untilMs });
    const isSame = answer.partitions === cached?.partitions &&
      answer.firstGroupId === cached.firstGroupId;
    if (unsure !== null && isSame) return unsure.found;
    return await work(await this.registered(exchange, answer, id, topic));
  }

  private cached(key: string): RegistrationAnswer | null {
    const confirmed = this.confirmed.get(key);
    if (confirmed === undefined || this.queue.clock.monotonicMs() >= confirmed.untilMs) return null;
    return confirmed.answer;
  }

  /** Resolves when no server has in its cache what the managers refuse now. */
  async outlived(): Promise<void> {
    await sleep(this.queue.clock, CACHED_MS + MARGIN_MS);
  }

  private async registered(
    exchange: Exchange,
    answer: RegistrationAnswer,
    id: number,
    topic: string,
  ): Promise<Registered> {
    // What is known here may be a deleted topic of the same name, or one with fewer partitions.
    let known = await this.queue.topic(topic);
    const isNamesake = known.partitions[0].groupId !== answer.firstGroupId;
    if (isNamesake || known.partitions.length < answer.partitions) {
      await this.queue.refresh(exchange.leftMs());
      known = await this.queue.topic(topic);
    }
    const pinOf = (index: number) => ({ groupId: known.partitions[index]?.groupId ?? null });
    return { ...answer, id, topic, pinOf };
  }
}
