/**
 * This module records the history of messages for tracing: when a partition's messages were
 * committed on this broker, which clients produced them, and which clients fetched them. The
 * history is kept only in memory and takes a few kilobytes per active partition. Older timestamps
 * are stored with less precision.
 */

import { RecentMap } from "../../base/collections/lru.ts";
import { NO_PRODUCER } from "../../protocol/batch/batch_header.ts";
import { endOffsetOf } from "../../protocol/batch/batch_reader.ts";
import type { Clock } from "../../base/time/clock.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import type { ResponseOf } from "../../protocol/method.ts";
import type { FetchRequest, FetchResponse, Receiver, traceMethod } from "../../protocol/mod.ts";

/** Messages that are committed within this interval share one record. */
const MERGE_INTERVAL_MS = 50;
const MAX_COMMIT_RECORDS = 64;
const MAX_SENDERS = 64;
const MAX_FETCH_RANGES = 64;
/** The maximum stored length of a client name. Kafka clients can choose names of any length. */
const MAX_NAME_LENGTH = 249;

/**
 * The time range in which the messages between the previous record and `endOffset` were committed.
 */
interface CommitRecord {
  endOffset: number;
  readonly fromMs: number;
  toMs: number;
}

/** A range of consecutive messages that one client has fetched. */
interface FetchRange extends Receiver {
  readonly offset: number;
  endOffset: number;
  toMs: number;
}

type Sender = NonNullable<ResponseOf<typeof traceMethod>["sender"]>;

export class Trace {
  private readonly startedMs: number;
  /** The end offset of the messages that were already on the disk when this process started. */
  private storedOffset = 0;
  private commitRecords: CommitRecord[] = [];
  /** The clients that have produced recently, by producer id. */
  private readonly senders = new RecentMap<number, Sender>(MAX_SENDERS);
  private readonly fetchRanges: FetchRange[] = [];
  private lastProducer = NO_PRODUCER;

  constructor(private readonly clock: Pick<Clock, "wallMs">) {
    this.startedMs = clock.wallMs();
  }

  /** Records that the messages before `endOffset` were replayed from the log at startup. */
  recordReplayed(endOffset: number): void {
    this.storedOffset = endOffset;
  }

  /** Records that the messages before `endOffset` have been committed. */
  recordCommitted(endOffset: number): void {
    const last = this.commitRecords.at(-1);
    if (endOffset <= (last?.endOffset ?? this.storedOffset)) return;
    const nowMs = this.clock.wallMs();
    if (last !== undefined && nowMs - last.fromMs < MERGE_INTERVAL_MS) {
      last.endOffset = endOffset;
      last.toMs = nowMs;
      return;
    }
    this.commitRecords.push({ endOffset, fromMs: nowMs, toMs: nowMs });
    if (this.commitRecords.length > MAX_COMMIT_RECORDS) {
      this.commitRecords = mergeOlderHalf(this.commitRecords);
    }
  }

  /** Records the client that has sent a batch. */
  recordSender(producerId: number, client: string, host: string): void {
    if (producerId === this.lastProducer || producerId === NO_PRODUCER) return;
    this.lastProducer = producerId;
    this.senders.set(producerId, { client: client.slice(0, MAX_NAME_LENGTH), host });
  }

  /** Records that a client has fetched the messages from `offset` up to `endOffset`. */
  recordFetched(offset: number, endOffset: number, name: string, host: string): void {
    if (endOffset <= offset) return;
    const nowMs = this.clock.wallMs();
    const client = name.slice(0, MAX_NAME_LENGTH);
    const adjacent = this.fetchRanges.findLast((range) =>
      range.endOffset === offset && range.host === host && range.client === client
    );
    if (adjacent !== undefined) {
      adjacent.endOffset = endOffset;
      adjacent.toMs = nowMs;
      return;
    }
    this.fetchRanges.push({ client, host, offset, endOffset, fromMs: nowMs, toMs: nowMs });
    if (this.fetchRanges.length <= MAX_FETCH_RANGES) return;
    const oldestMs = Math.min(...this.fetchRanges.map(({ toMs }) => toMs));
    this.fetchRanges.splice(this.fetchRanges.findIndex(({ toMs }) => toMs === oldestMs), 1);
  }

  /**
   * Returns the approximate time at which a message was committed on this broker. Returns null if
   * it was committed before the process started, or is not committed yet.
   */
  committedMs(offset: number): number | null {
    const at = this.commitRecords.findIndex(({ endOffset }) => offset < endOffset);
    if (at < 0 || offset < this.storedOffset) return null;
    const { endOffset, fromMs, toMs } = this.commitRecords[at];
    const first = this.commitRecords[at - 1]?.endOffset ?? this.storedOffset;
    return fromMs + (toMs - fromMs) * (offset - first) / (endOffset - first);
  }

  /**
   * Returns when the message at `offset` was committed on this broker, which client produced it,
   * and which clients fetched it.
   */
  describe(offset: number, producerId: number): ResponseOf<typeof traceMethod> {
    const commitRecord = this.commitRecords.find(({ endOffset }) => offset < endOffset);
    const committed = offset < this.storedOffset
      ? { fromMs: 0, toMs: this.startedMs }
      : commitRecord === undefined
      ? null
      : { fromMs: commitRecord.fromMs, toMs: commitRecord.toMs };
    const receivers = this.fetchRanges.filter((range) =>
      range.offset <= offset && offset < range.endOffset
    )
      .map(({ client, host, fromMs, toMs }): Receiver => {
        // A fetch range may span days, but the client cannot have fetched this message before it
        // was committed.
        const sinceMs = Math.min(toMs, Math.max(fromMs, committed?.fromMs ?? 0));
        return { client, host, fromMs: sinceMs, toMs };
      });
    return { committed, sender: this.senders.get(producerId) ?? null, receivers };
  }
}

/**
 * Records a consumer's fetch. Fetches by other brokers are ignored, because coordinators read on
 * behalf of their workers. Fetches that do not wait for messages are ignored too, because they come
 * from the dashboard or from the `why` command.
 */
export function recordFetch(
  trace: Trace,
  { offset, minBytes }: FetchRequest,
  { batches }: FetchResponse,
  { caller, from, isAborted }: Pick<Call, "caller" | "from" | "isAborted">,
): void {
  if (isAborted) return;
  if (batches.length === 0 || minBytes === 0 || caller.replicaId !== null) return;
  trace.recordFetched(offset, endOffsetOf(batches[batches.length - 1]), caller.name, from);
}

/** Merges the older half of the records in pairs, and returns all records. */
function mergeOlderHalf(commitRecords: readonly CommitRecord[]): CommitRecord[] {
  const half = commitRecords.length >> 1;
  return commitRecords.flatMap((commitRecord, at) => {
    if (at >= half) return [commitRecord];
    if (at % 2 === 0 && at + 1 < half) return [];
    const before = at % 2 === 1 ? commitRecords[at - 1] : commitRecord;
    return [{ ...commitRecord, fromMs: before.fromMs }];
  });
}
