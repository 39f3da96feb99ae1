/**
 * This module validates the acknowledgements of a share consumer and applies them to its
 * session. As in Kafka, the acknowledgements for one partition are applied together or not at all.
 */

import type { Delivery, WorkResult } from "../../../protocol/jobs/work.ts";
import { kafkaError } from "../wire/error_codes.ts";
import type { KafkaRequest } from "../messages/mod.ts";
import {
  type AcquiredMessage,
  DELIVERY_ENDS,
  partitionKey,
  type ShareSession,
  workResultOf,
} from "./share_sessions.ts";

export type Acknowledgements = Pick<KafkaRequest<"ShareAcknowledge">, "topics" | "isRenewAck">;
type Batches = Acknowledgements["topics"][number]["partitions"][number]["acknowledgementBatches"];

/**
 * The outcome for each of Kafka's acknowledge types: gap, accept, release and reject. A gap is an
 * offset without a message.
 */
const ACKNOWLEDGED_ENDS = [
  DELIVERY_ENDS.accepted,
  DELIVERY_ENDS.accepted,
  DELIVERY_ENDS.released,
  DELIVERY_ENDS.rejected,
];
const GAP = 0;
const RENEW = 4;
/** The maximum number of offsets that are read from one batch. No fetch acquires this many. */
const MAX_BATCH_OFFSETS = 10_000;

export function hasAcknowledgements({ topics }: Acknowledgements): boolean {
  return topics.some(({ partitions }) =>
    partitions.some(({ acknowledgementBatches }) => acknowledgementBatches.length > 0)
  );
}

/**
 * Applies a member's acknowledgements to its session. `codes` has an error code for each partition
 * that had acknowledgements. Renewed locks last until `untilMs`.
 */
export function applyAcknowledgements(
  session: ShareSession,
  { topics, isRenewAck }: Acknowledgements,
  untilMs: number,
) {
  const codes = new Map<string, number>();
  const finished: WorkResult[] = [];
  const renewed: Delivery[] = [];
  for (const { topicId, partitions } of topics) {
    for (const { partitionIndex, acknowledgementBatches: batches } of partitions) {
      if (batches.length === 0) continue;
      const key = partitionKey(topicId, partitionIndex);
      const acquired = session.acquired.get(key) ?? new Map<number, AcquiredMessage>();
      const types = areValid(batches, isRenewAck)
        ? typesOf(batches, acquired)
        : kafkaError.invalidRequest;
      codes.set(key, typeof types === "number" ? types : kafkaError.none);
      for (const [offset, type] of typeof types === "number" ? [] : types) {
        const { delivery } = acquired.get(offset)!;
        if (type === RENEW) {
          acquired.set(offset, { delivery, untilMs });
          renewed.push(delivery);
        } else {
          acquired.delete(offset);
          finished.push(workResultOf(delivery, ACKNOWLEDGED_ENDS[type]));
        }
      }
    }
  }
  return { codes, finished, renewed };
}

/** Returns whether the batches are in order, and have either one type or one for each offset. */
function areValid(batches: Batches, mayRenew: boolean): boolean {
  return batches.every(({ firstOffset, lastOffset, acknowledgeTypes: types }, index) =>
    firstOffset <= lastOffset && firstOffset >= (batches[index - 1]?.lastOffset ?? -1) &&
    (types.length === 1 || types.length === lastOffset - firstOffset + 1) &&
    types.every((type) => type in ACKNOWLEDGED_ENDS || (type === RENEW && mayRenew))
  );
}

/**
 * Returns the acknowledge type of each acknowledged message, or an error code if the member does
 * not hold one of them.
 */
function typesOf(
  batches: Batches,
  acquired: ReadonlyMap<number, AcquiredMessage>,
): Map<number, number> | number {
  const types = new Map<number, number>();
  for (const { firstOffset, lastOffset, acknowledgeTypes } of batches) {
    const count = Math.min(lastOffset - firstOffset + 1, MAX_BATCH_OFFSETS);
    for (let index = 0; index < count; index += 1) {
      const offset = firstOffset + index;
      const type = acknowledgeTypes[index] ?? acknowledgeTypes[0];
      if (acquired.has(offset) && !types.has(offset)) types.set(offset, type);
      else if (type !== GAP) return kafkaError.invalidRecordState;
    }
  }
  return types;
}
