/**
 * The answers that clients of a simulated partition got, compared with its reference model: acknowledged
 * messages are there exactly once, in order and at the offset of their acknowledgement, refused
 * ones nowhere; a repeat was answered like the first; consumers read what is there.
 */

import type { BatchHeader } from "../../queue/batch/batch_header.ts";
import type { CommandOf } from "../../queue/partition/commands.ts";
import type { FetchAnswer, Isolation, ProduceAnswer } from "../../queue/protocol/mod.ts";
import type { Index } from "../../consensus/raft/types.ts";
import { auditLog, type Sent } from "../check/log_audit.ts";
import type { QueueReference } from "./queue_reference.ts";

export interface SentAfter extends Sent {
  /** The highest end of the partition that any client had seen when the message was sent. */
  readonly knownBefore: number;
}

/** What one attempt at a batch was answered. */
interface Produced {
  readonly header: BatchHeader;
  readonly answer: ProduceAnswer;
}

interface Fetch {
  readonly offset: number;
  readonly isolation: Isolation;
  readonly knownBefore: number;
  /** Highest index applied anywhere when the answer arrived. */
  readonly highestAfter: Index;
  readonly answer: FetchAnswer;
}

/** A claim or a commit of a consumer group that was answered. */
export interface Position {
  readonly command: CommandOf<"claim"> | CommandOf<"commit">;
  /** The answer: the group's offset. */
  readonly offset: number | null;
}

/** What clients did with one partition. */
export class PartitionObservations {
  readonly sent: SentAfter[] = [];
  readonly answers: Produced[] = [];
  readonly fetches: Fetch[] = [];
  readonly positions: Position[] = [];
  /** Where the partition ends at least, as far as any client has seen. */
  knownEnd = 0;
  /** Generations of consumer groups, counted as the managers do. */
  generation = 0;
  /** Whether a replica was looked after while its disk was full: it may have dropped by itself. */
  diskWasFull = false;
  /** Furthest start of what a replica kept when it dropped by itself, because its disk was full. */
  droppedTo = 0;
}

/** Checks what was observed of a partition; throws `BrokenInvariant`. */
export function auditObservations(reference: QueueReference, observed: PartitionObservations) {
  const { demand } = reference;
  const [problem] = auditLog(new Map(reference.values.entries()), observed.sent);
  demand(problem === undefined, problem);
  for (const { value, outcome, offset, knownBefore } of observed.sent) {
    const isEarly = outcome === "acknowledged" && offset < knownBefore;
    demand(!isEarly, `${value} at ${offset} was sent after ${knownBefore}`);
  }
  for (const { header, answer } of observed.answers) {
    const batch = reference.batchOf(header);
    demand(
      batch?.baseOffset === answer.baseOffset && batch.timeMs === answer.timeMs,
      `a producer was answered ${answer.baseOffset} for what is at ${batch?.baseOffset}`,
    );
  }
  for (const fetch of observed.fetches) auditFetch(reference, fetch, observed.droppedTo);
  for (const { command, offset } of observed.positions) {
    const right = reference.positionAfter(command);
    demand(right === offset, `${JSON.stringify(command)} got ${offset} instead of ${right}`);
  }
}

function auditFetch(reference: QueueReference, fetch: Fetch, droppedTo: number): void {
  const { offset, isolation, knownBefore, highestAfter, answer } = fetch;
  const { demand } = reference;
  const { batches, startOffset, endOffset } = answer;
  const most = reference.endAfter(highestAfter);
  const least = isolation === "linearizable" ? knownBefore : 0;
  demand(
    endOffset >= least && endOffset <= most,
    `a read is stale: the end was said to be ${endOffset}, between ${least} and ${most}`,
  );
  demand(
    startOffset <= Math.max(reference.startAfter(highestAfter), droppedTo),
    `a consumer was answered that the partition begins at ${startOffset}`,
  );
  const next = reference.checkBatches(offset, batches);
  demand(next <= most, `a consumer got what was not committed yet, from ${offset} on`);
}
