/**
 * What a broker remembers of the way of messages, for people who ask about one: when a partition's
 * messages were committed here, which client sent them, and which ones fetched them. It is in memory
 * only, a few kilobytes for each partition that is written to; older times become less exact.
 */

import { RecentMap } from "../../base/lru.ts";
import { NO_PRODUCER } from "../batch/batch_header.ts";
import { endOffsetOf } from "../batch/batch_reader.ts";
import type { Clock } from "../../base/clock.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import type { AnswerOf } from "../protocol/method.ts";
import type { FetchAnswer, FetchRequest, Receiver, traceMethod } from "../protocol/mod.ts";

/** Messages that came within so little time are noted together. */
const TOGETHER_MS = 50;
const MOST_ARRIVALS = 64;
const MOST_SENDERS = 64;
const MOST_READINGS = 64;
/** Kafka clients call themselves as they like. */
const MOST_NAME = 249;

/** Messages up to an offset, from the one before on. */
interface Arrival {
  readonly endOffset: number;
  readonly fromMs: number;
  readonly toMs: number;
}

/** Messages that one client has fetched one after the other. */
interface Reading extends Receiver {
  readonly offset: number;
  endOffset: number;
  toMs: number;
}

type Sender = NonNullable<AnswerOf<typeof traceMethod>["sender"]>;

export class Trace {
  private readonly startedMs: number;
  /** Messages that were on the disk when this process began. */
  private storedOffset = 0;
  private arrivals: Arrival[] = [];
  /** By producer id. */
  private readonly senders = new RecentMap<number, Sender>(MOST_SENDERS);
  private readonly readings: Reading[] = [];
  private lastProducer = NO_PRODUCER;

  constructor(private readonly clock: Pick<Clock, "wallMs">) {
    this.startedMs = clock.wallMs();
  }

  /** What the log held at the start is applied now. */
  restored(endOffset: number): void {
    this.storedOffset = endOffset;
  }

  /** Messages were committed. */
  arrived(endOffset: number): void {
    const last = this.arrivals.at(-1);
    if (endOffset <= (last?.endOffset ?? this.storedOffset)) return;
    const nowMs = this.clock.wallMs();
    if (last !== undefined && nowMs - last.fromMs < TOGETHER_MS) this.arrivals.pop();
    const fromMs = last !== undefined && nowMs - last.fromMs < TOGETHER_MS ? last.fromMs : nowMs;
    this.arrivals.push({ endOffset, fromMs, toMs: nowMs });
    if (this.arrivals.length > MOST_ARRIVALS) this.arrivals = thinned(this.arrivals);
  }

  /** A client sent a batch. */
  sent(producerId: number, client: string, host: string): void {
    if (producerId === this.lastProducer || producerId === NO_PRODUCER) return;
    this.lastProducer = producerId;
    this.senders.set(producerId, { client: client.slice(0, MOST_NAME), host });
  }

  /** A client was sent the messages from `offset` on, up to `endOffset`. */
  fetched(offset: number, endOffset: number, name: string, host: string): void {
    if (endOffset <= offset) return;
    const nowMs = this.clock.wallMs();
    const client = name.slice(0, MOST_NAME);
    const known = this.readings.findLast((one) =>
      one.endOffset === offset && one.host === host && one.client === client
    );
    if (known !== undefined) {
      known.endOffset = endOffset;
      known.toMs = nowMs;
      return;
    }
    this.readings.push({ client, host, offset, endOffset, fromMs: nowMs, toMs: nowMs });
    if (this.readings.length <= MOST_READINGS) return;
    const idleMs = Math.min(...this.readings.map(({ toMs }) => toMs));
    this.readings.splice(this.readings.findIndex(({ toMs }) => toMs === idleMs), 1);
  }

  /** About when a message was committed here; null where it was before the start, or is not yet. */
  committedMs(offset: number): number | null {
    const at = this.arrivals.findIndex(({ endOffset }) => offset < endOffset);
    if (at < 0 || offset < this.storedOffset) return null;
    const { endOffset, fromMs, toMs } = this.arrivals[at];
    const first = this.arrivals[at - 1]?.endOffset ?? this.storedOffset;
    return fromMs + (toMs - fromMs) * (offset - first) / (endOffset - first);
  }

  /** When the message with this offset was committed here, who sent it and who fetched it. */
  of(offset: number, producerId: number): AnswerOf<typeof traceMethod> {
    const arrival = this.arrivals.find(({ endOffset }) => offset < endOffset);
    const committed = offset < this.storedOffset
      ? { fromMs: 0, toMs: this.startedMs }
      : arrival === undefined
      ? null
      : { fromMs: arrival.fromMs, toMs: arrival.toMs };
    const receivers = this.readings.filter((one) => one.offset <= offset && offset < one.endOffset)
      .map(({ client, host, fromMs, toMs }): Receiver => {
        // A reader that has followed for days did not get it before it was there.
        const sinceMs = Math.min(toMs, Math.max(fromMs, committed?.fromMs ?? 0));
        return { client, host, fromMs: sinceMs, toMs };
      });
    return { committed, sender: this.senders.get(producerId) ?? null, receivers };
  }
}

/** Homes of work groups read for their workers, and pages and `why` only look: they wait for nothing. */
export function noteFetch(
  trace: Trace,
  { offset, minBytes }: FetchRequest,
  { batches }: FetchAnswer,
  { caller, from }: Pick<Call, "caller" | "from">,
): void {
  if (batches.length === 0 || minBytes === 0 || caller.replicaId !== null) return;
  trace.fetched(offset, endOffsetOf(batches[batches.length - 1]), caller.name, from);
}

/** With half as many times for the older half. */
function thinned(arrivals: readonly Arrival[]): Arrival[] {
  const half = arrivals.length >> 1;
  return arrivals.flatMap((arrival, at) => {
    if (at >= half) return [arrival];
    if (at % 2 === 0 && at + 1 < half) return [];
    const before = at % 2 === 1 ? arrivals[at - 1] : arrival;
    return [{ ...arrival, fromMs: before.fromMs }];
  });
}
