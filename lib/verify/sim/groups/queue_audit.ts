/**
 * This module compares the responses that the clients of a simulated partition received with the
 * partition's reference model. Acknowledged messages must be stored exactly once, in order, at the
 * acknowledged offset, and refused messages must not be stored. A retry must get the same response
 * as the first attempt, and consumers must read the stored messages.
 */

import type { BatchHeader } from "../../../protocol/batch/batch_header.ts";
import type { FetchResponse, Isolation, ProduceResponse } from "../../../protocol/mod.ts";
import type { Index } from "../../../consensus/raft/types.ts";
import { auditLog, type Sent } from "../../check/log_audit.ts";
import type { QueueReference } from "./queue_reference.ts";

export interface TrackedMessage extends Sent {
  /** The highest end offset that any client had seen when the message was sent. */
  readonly endOffsetAtStart: number;
}

/** The response to one attempt to produce a batch. */
interface ProduceObservation {
  readonly header: BatchHeader;
  readonly response: ProduceResponse;
}

interface FetchObservation {
  readonly offset: number;
  readonly isolation: Isolation;
  readonly endOffsetAtStart: number;
  /** The highest index that any replica had applied when the response arrived. */
  readonly appliedIndexAtEnd: Index;
  readonly response: FetchResponse;
}

/** The requests and responses of all clients for one partition. */
export class PartitionObservations {
  readonly sent: TrackedMessage[] = [];
  readonly produceResponses: ProduceObservation[] = [];
  readonly fetches: FetchObservation[] = [];
  /** The highest end offset that any client has seen. */
  highestSeenEndOffset = 0;
  /**
   * Whether retention ran on a replica whose disk was full, in which case that replica may have
   * deleted messages on its own.
   */
  diskWasFull = false;
  /**
   * The highest start offset of any replica that deleted messages on its own because its disk was
   * full.
   */
  diskFullStartOffset = 0;
}

/**
 * Checks the clients' observations of a partition against its reference model. Throws
 * `BrokenInvariant` for a violation.
 */
export function auditObservations(reference: QueueReference, observed: PartitionObservations) {
  const { assertInvariant } = reference;
  const [problem] = auditLog(new Map(reference.values.entries()), observed.sent);
  assertInvariant(problem === undefined, problem);
  for (const { value, outcome, offset, endOffsetAtStart } of observed.sent) {
    const isEarly = outcome === "acknowledged" && offset < endOffsetAtStart;
    assertInvariant(
      !isEarly,
      `${value} got offset ${offset}, but was sent after the end offset had reached ` +
        `${endOffsetAtStart}`,
    );
  }
  for (const { header, response } of observed.produceResponses) {
    const batch = reference.batchOf(header);
    assertInvariant(
      batch?.baseOffset === response.baseOffset && batch.timeMs === response.timeMs,
      `a producer got offset ${response.baseOffset} for a batch that is at ` +
        `${batch?.baseOffset}`,
    );
  }
  for (const fetch of observed.fetches) auditFetch(reference, fetch, observed.diskFullStartOffset);
}

function auditFetch(
  reference: QueueReference,
  fetch: FetchObservation,
  diskFullStartOffset: number,
): void {
  const { offset, isolation, endOffsetAtStart, appliedIndexAtEnd, response } = fetch;
  const { assertInvariant } = reference;
  const { batches, startOffset, endOffset } = response;
  const maxEnd = reference.endAfter(appliedIndexAtEnd);
  const minEnd = isolation === "linearizable" ? endOffsetAtStart : 0;
  assertInvariant(
    endOffset >= minEnd && endOffset <= maxEnd,
    `a read is stale: the reported end offset ${endOffset} is not between ${minEnd} and ` +
      `${maxEnd}`,
  );
  assertInvariant(
    startOffset <= Math.max(reference.startAfter(appliedIndexAtEnd), diskFullStartOffset),
    `a fetch reported the start offset ${startOffset}, which is too high`,
  );
  const next = reference.checkBatches(offset, batches);
  assertInvariant(next <= maxEnd, `a fetch from offset ${offset} returned uncommitted messages`);
}
