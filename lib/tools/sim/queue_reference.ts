/**
 * The reference model of one simulated partition: what must follow from its log by the simplest possible
 * rules. Accepted batches take the next offsets, repeats get the first answer, consumer groups do
 * not see each other, a trim takes only what lies before it, and a compaction only what is superseded.
 */

import type { Packable } from "../../base/msgpack.ts";
import { equalBytes } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import {
  type BatchHeader,
  patchBaseOffset,
  readBatchHeader,
} from "../../queue/batch/batch_header.ts";
import { recordsOf } from "../../queue/batch/batch_reader.ts";
import {
  boundsAnswer,
  decodeCommand,
  groupAnswer,
  isBatch,
  type PartitionCommand,
  POSITIONS_MOVED_AT,
  produceAnswer,
} from "../../queue/partition/commands.ts";
import type { Index } from "../../consensus/raft/types.ts";
import type { Noted } from "./command_watch.ts";
import { CompactedMessages, nameOfRecord } from "./queue_compaction.ts";
import { BrokenInvariant } from "./oracle.ts";

/** What an entry of the log holds. */
export type QueueCommand =
  | { readonly kind: "batch"; readonly bytes: Uint8Array; readonly header: BatchHeader }
  | PartitionCommand;

export function decodeQueueCommand(bytes: Uint8Array): QueueCommand {
  if (!isBatch(bytes)) return decodeCommand(bytes);
  return { kind: "batch", bytes, header: readBatchHeader(bytes) };
}

/** Under which a command is found again; batches are found by producer and sequence. */
export function nameOfCommand(command: QueueCommand): string {
  return command.kind === "batch" ? batchName(command.header) : JSON.stringify(command);
}

function batchName({ producerId, baseSequence }: BatchHeader): string {
  return `${producerId}/${baseSequence}`;
}

/** A batch that took offsets. */
export interface StoredBatch {
  readonly index: Index;
  readonly baseOffset: number;
  readonly count: number;
  readonly timeMs: number;
}

interface Fence {
  readonly generation: number;
  readonly member: string;
  readonly offset: number | null;
  readonly fresh: boolean;
}

/** A compaction has changed what a leader had looked at before it proposed a trim, or a trim the other way. */
function isRefused(answer: Packable): boolean {
  return Array.isArray(answer) && answer[1] === "invalid_argument";
}

export class QueueReference {
  readonly demand = (holds: boolean, message: string): void => {
    if (!holds) throw new BrokenInvariant(`group ${this.group}: ${message}`);
  };
  /** In the order of their offsets. */
  private readonly batches: StoredBatch[] = [];
  /** By first offset: the batch there, and those that a compaction has put there. */
  private readonly places = new Map<number, Uint8Array[]>();
  private readonly messages = new CompactedMessages(this.demand);
  /** The value at each offset. */
  readonly values: string[] = [];
  /** Entry that the log begins at by each trim so far. */
  private readonly trims: { readonly index: Index; readonly to: Index }[] = [];
  /** Offset that the partition begins at by each deletion so far. */
  private readonly deletions: { readonly index: Index; readonly offset: number }[] = [];
  private readonly byName = new Map<string, StoredBatch>();
  private readonly nextSequences = new Map<number, number>();
  private readonly recent = new Map<number, StoredBatch[]>();
  private readonly fences = new Map<string, Fence>();
  /** Right answers to claims and commits. */
  private readonly positions = new Map<string, number | string | null>();

  constructor(private readonly group: string) {}

  get endOffset(): number {
    return this.values.length;
  }

  /** Takes the next entry of the log and compares what the machine answered. */
  enter(noted: Noted<QueueCommand>): void {
    const { index, level = FIRST_LEVEL, command, answer } = noted;
    switch (command.kind) {
      case "batch":
        return this.enterBatch(noted, command);
      case "trim":
      case "stamp":
        if (isRefused(answer)) return;
        if (command.kind === "trim") this.trims.push({ index, to: command.index });
        this.expect(index, () => boundsAnswer.decode(answer).endOffset, this.endOffset);
        return;
      case "delete_before":
        this.deletions.push({ index, offset: command.offset });
        this.expect(index, () => boundsAnswer.decode(answer).startOffset, command.offset);
        return;
      case "place":
        // It may meet a deletion; then it changes nothing.
        if (isRefused(answer)) return;
        this.expect(index, () => boundsAnswer.decode(answer).endOffset, this.endOffset);
        this.notePlace(this.messages.place(command, noted, this.startAfter(index)));
        return;
      case "claim":
      case "commit": {
        if (level >= POSITIONS_MOVED_AT) {
          this.demand(answer === null, `a partition has kept the position at ${index}`);
          return;
        }
        const right = command.kind === "claim" ? this.claim(command) : this.commit(command);
        this.positions.set(nameOfCommand(command), right);
        this.expect(index, () => groupAnswer.decode(answer).offset, right);
        return;
      }
      default:
        this.demand(false, `no client asked for the ${command.kind} at ${index}`);
    }
  }

  /** The batch that a producer sent under a sequence, where it took offsets. */
  batchOf(header: BatchHeader): StoredBatch | undefined {
    return this.byName.get(batchName(header));
  }

  /** The right answer to a claim or a commit: an offset or a refusal; undefined: it is nowhere. */
  positionAfter(command: QueueCommand): number | string | null | undefined {
    return this.positions.get(nameOfCommand(command));
  }

  /** Where the partition ended when the log had been applied up to `index`. */
  endAfter(index: Index): number {
    const last = this.batches.findLast((batch) => batch.index <= index);
    return last === undefined ? 0 : last.baseOffset + last.count;
  }

  /** Where the partition began when the log had been applied up to `index`. */
  startAfter(index: Index): number {
    const to = Math.max(0, ...this.trims.filter((trim) => trim.index <= index).map(({ to }) => to));
    const trimmed = this.batches.find((batch) => batch.index >= to)?.baseOffset ?? this.endOffset;
    const deleted = this.deletions.filter((deletion) => deletion.index <= index);
    return Math.max(trimmed, ...deleted.map(({ offset }) => offset));
  }

  /** Batches as a consumer got them: whole, without a gap, from the one that holds `offset`. */
  checkBatches(offset: number, batches: readonly Uint8Array[]): number {
    let next = offset;
    for (const [at, bytes] of batches.entries()) {
      const { baseOffset, offsets } = readBatchHeader(bytes);
      const follows = at === 0
        ? baseOffset <= next && next < baseOffset + offsets
        : baseOffset === next;
      const isKnown = this.places.get(baseOffset)?.some((known) => equalBytes(known, bytes));
      this.demand(follows && isKnown === true, `a consumer got something else at offset ${next}`);
      next = baseOffset + offsets;
    }
    return next;
  }

  /** Notes a batch as consumers see it. */
  private notePlace(bytes: Uint8Array): void {
    const { baseOffset } = readBatchHeader(bytes);
    this.places.set(baseOffset, [...this.places.get(baseOffset) ?? [], bytes]);
  }

  private enterBatch(
    { index, timeMs, term, answer }: Noted<QueueCommand>,
    { bytes, header }: Extract<QueueCommand, { kind: "batch" }>,
  ): void {
    const { producerId, baseSequence, count } = header;
    const answered = () => {
      const { baseOffset, timeMs, duplicate } = produceAnswer.decode(answer);
      return `${baseOffset} at ${timeMs}${duplicate ? " again" : ""}`;
    };
    if (baseSequence === (this.nextSequences.get(producerId) ?? 0)) {
      const baseOffset = this.endOffset;
      const own = bytes.slice();
      patchBaseOffset(own, baseOffset, term);
      const batch = { index, baseOffset, count, timeMs };
      for (const record of recordsOf(own)) {
        this.values.push(nameOfRecord(record));
        this.messages.append(record);
      }
      this.batches.push(batch);
      this.notePlace(own);
      this.byName.set(batchName(header), batch);
      this.nextSequences.set(producerId, baseSequence + count);
      const recent = [...this.recent.get(producerId) ?? [], batch];
      this.recent.set(producerId, recent.slice(-limits.producerInflight));
      this.expect(index, answered, `${baseOffset} at ${timeMs}`);
      return;
    }
    const first = this.byName.get(batchName(header));
    if (first !== undefined && this.recent.get(producerId)?.includes(first)) {
      this.expect(index, answered, `${first.baseOffset} at ${first.timeMs} again`);
    } else this.expect(index, answered, "out_of_order_sequence");
  }

  private claim(command: Extract<QueueCommand, { kind: "claim" }>): number | null | "fenced" {
    const { group, generation, member } = command;
    const fence = this.fences.get(group);
    const late = fence !== undefined && (generation < fence.generation ||
      (generation === fence.generation && member !== fence.member));
    if (late) return "fenced";
    const offset = fence?.offset ?? null;
    const fresh = fence?.generation === generation && fence.fresh;
    this.fences.set(group, { generation, member, offset, fresh });
    return offset;
  }

  private commit(command: Extract<QueueCommand, { kind: "commit" }>): number | string {
    const { group, generation, member, offset } = command;
    const fence = this.fences.get(group);
    if (fence?.generation !== generation || fence.member !== member) return "fenced";
    if (offset > this.endOffset) return "offset_out_of_range";
    if (fence.fresh && fence.offset !== null && offset < fence.offset) return fence.offset;
    this.fences.set(group, { generation, member, offset, fresh: true });
    return offset;
  }

  /** What the machine answered, or the code of its refusal, must be `right`. */
  private expect<T>(index: Index, answered: () => T, right: T | string): void {
    let given: T | string;
    try {
      given = answered();
    } catch (error) {
      if (!(error instanceof TrilogError)) throw error;
      given = error.code;
    }
    this.demand(given === right, `the answer at ${index} is ${given} instead of ${right}`);
  }
}
