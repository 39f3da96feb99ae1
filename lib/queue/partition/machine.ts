/**
 * The state machine of a queue partition. The log itself is the queue: record batches stay where
 * they are, and this machine decides, in the order of the log, which offsets each one took, which
 * were repeats, and how far each group and consumer has come. It keeps no message.
 */

import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import { mixOf } from "../../base/mix.ts";
import { pack, type Packable, unpack } from "../../base/msgpack.ts";
import {
  type BatchHeader,
  NO_PRODUCER,
  ONE_BATCH_PRODUCERS_FROM,
  readBatchHeader,
  requireDense,
  requireNoTransaction,
} from "../batch/batch_header.ts";
import type { ApplyContext, StateMachine } from "../../consensus/multiraft/state_machine.ts";
import { BackupState } from "./backup_state.ts";
import {
  answered,
  boundsAnswer,
  type CommandOf,
  decodeCommand,
  isBatch,
  isPositionCommand,
  type PartitionCommand,
  type PositionCommand,
  POSITIONS_MOVED_AT,
  produceAnswer,
  type ProduceResult,
  summaryAnswer,
} from "./commands.ts";
import { type Location, OffsetIndex } from "./offset_index.ts";
import { type Place, placeOf, type Places } from "./places.ts";
import { changePosition, Positions, type PositionTables } from "./positions.ts";
import { type ActiveProducer, ProducerTable } from "./producers.ts";
import { RequestTable } from "./requests.ts";
import { TimeIndex } from "./time_index.ts";
import { Transactions, TRANSACTIONS_SINCE } from "./transactions.ts";

/** Highest offset to advance to: far beyond any real one, and no number overflows above it. */
const HIGHEST_ADVANCE = 2 ** 52;

const SNAPSHOT_VERSION = 2;
/** It had one list of producers, and requests as producers with one batch. */
const FIRST_VERSION = 1;
/** The last two are there only after transactions, and after pins or a restore. */
const MOST_FIELDS = 10;
const FIELDS_BEFORE_SUMMARIES = 7;

export class PartitionMachine implements StateMachine {
  private index = new OffsetIndex();
  private times = new TimeIndex();
  private producers = new ProducerTable();
  /** The first release remembered them as it did producers. */
  private requests: RequestTable | ProducerTable = new RequestTable();
  private positions = new Positions();
  private known = new Transactions();
  backups = new BackupState();
  /**
   * Entry that the log may begin at by the last trim seen since the start; 0 before the first. Not
   * a part of the state: the broker drops what lies before it.
   */
  trimmedTo = 0;
  /** Stamps of commands seen since the start, like `trimmedTo` no part of the state. */
  private readonly stamps = { term: 0, lastMs: 0, ofEarlierTermsMs: 0 };

  /** Offset of the first message that is kept; the end offset where there is none. */
  get startOffset(): number {
    return this.index.startOffset;
  }

  /** Offset that the next message will get. */
  get endOffset(): number {
    return this.index.endOffset;
  }

  /** Before it all is decided: messages are committed, or aborted. */
  get stableOffset(): number {
    return Math.max(this.startOffset, Math.min(this.endOffset, this.known.firstOffset));
  }

  get transactions(): Pick<
    Transactions,
    | "open"
    | "of"
    | "knows"
    | "requireEpoch"
    | "isAborted"
    | "hasAborted"
    | "lastAbortOf"
    | "followsAbort"
  > {
    return this.known;
  }

  /**
   * The entry that holds the message at `offset`, or the first after it where nothing has that
   * offset (before the start, or in a gap that a recovery left); null at or beyond the end.
   */
  locate(offset: number): Location | null {
    return this.index.locate(offset);
  }

  /**
   * The first offset of the batch in log entry `index`; null where that entry holds no batch, or
   * one that was refused, repeated or trimmed. Cheap for entries in order.
   */
  baseOffsetOf(index: number): number | null {
    return this.index.baseOffsetOf(index);
  }

  /** The first offset that was taken at or after log entry `index`, or the end offset. */
  offsetFrom(index: number): number {
    return this.index.offsetFrom(index);
  }

  /** What a compaction has appended again: all messages before those of {@link offsetFrom}. */
  get places():
    & Pick<Places, "isEmpty" | "end" | "judgedTo" | "last" | "ripening" | "sizeBytes">
    & Iterable<Place> {
    return this.index.places;
  }

  /** Bytes of the batches before log entry `index` that no compaction has touched; right to within a mebibyte. */
  sizeBefore(index: number): number {
    return this.times.sizeBefore(index);
  }

  /** The lowest entry that holds a message; `Infinity` without one. */
  get lowestIndex(): number {
    return this.index.lowestIndex;
  }

  /**
   * Where to begin reading, batch by batch, for the first message from `offset` on whose producer's
   * timestamp is at or after `timestampMs`; null where no message is. It usually follows within about
   * a mebibyte; where it does not, ask again from there.
   */
  searchFrom(timestampMs: number, offset: number = 0): Location | null {
    for (const { from, to, maxTimestampMs } of this.index.places) {
      if (to > offset && maxTimestampMs >= timestampMs) return this.index.locate(from);
    }
    const from = this.index.runLocation(offset);
    const index = from && this.times.searchFrom(timestampMs, from.index);
    return index === null ? null : this.index.runLocation(this.index.offsetFrom(index));
  }

  /** Latest of the producers' timestamps, milliseconds since 1970; 0 where no message is kept. */
  get latestTimestampMs(): number {
    return [...this.index.places].reduce(
      (latest, { maxTimestampMs }) => Math.max(latest, maxTimestampMs),
      this.times.latestTimestampMs,
    );
  }

  /** Ranges of offsets that were left out, up to the start and behind it. */
  get missingOffsets(): readonly { readonly from: number; readonly to: number }[] {
    return this.index.gaps;
  }

  /**
   * How many messages lie from `offset` to the end: the lag of a group at that offset. Those that a
   * compaction has left out count.
   */
  messagesFrom(offset: number): number {
    return this.index.messagesFrom(offset);
  }

  /** What was kept here before the homes of groups took over; null: they have all of it. */
  get positionsLeft(): PositionTables | null {
    return this.positions.isEmpty ? null : this.positions;
  }

  knowsProducer(producerId: number): boolean {
    return this.producers.has(producerId);
  }

  /**
   * Whether a batch opens a transaction with a sequence number from before the last abort. Clients
   * reuse the numbers of batches whose acknowledgement they missed, so this batch is no duplicate.
   */
  reusesSequence(header: BatchHeader): boolean {
    return header.isTransactional && this.known.of(header.producerId) === undefined &&
      this.known.followsAbort(header) && this.producers.remembersSequence(header);
  }

  /** Producers whose sequences are remembered; those of single requests are none. */
  activeProducers(): ActiveProducer[] {
    return [...this.producers.list()];
  }

  /** Offsets of the partition, and positions of all groups and consumers. */
  describe() {
    return {
      startOffset: this.startOffset,
      endOffset: this.endOffset,
      /** Of batches from the start on; right to within a mebibyte after a trim. */
      sizeBytes: this.times.sizeBytes + this.index.places.sizeBytes,
      producers: this.producers.size + this.requests.size,
      groups: this.positions.groups.list(),
      consumers: this.positions.consumers.list(),
    };
  }

  /** Stamp of the last command seen from leaders before `term`; 0 where there was none. */
  stampBefore(term: number): number {
    const { stamps } = this;
    return stamps.term < term ? stamps.lastMs : stamps.ofEarlierTermsMs;
  }

  private noteStamp({ term, timeMs }: ApplyContext): void {
    const { stamps } = this;
    if (term !== stamps.term) stamps.ofEarlierTermsMs = stamps.lastMs;
    stamps.term = term;
    stamps.lastMs = timeMs;
  }

  apply(command: Uint8Array, context: ApplyContext): Packable {
    this.noteStamp(context);
    this.noteRelease(context);
    return answered(() =>
      isBatch(command)
        ? produceAnswer.encode(this.append(command, context))
        : this.run(decodeCommand(command, levelOf(context)), context)
    );
  }

  /** An emptied position command. */
  passOver(context: ApplyContext): void {
    this.noteStamp(context);
    this.positions.passOver(context.index);
  }

  /** False between emptied commands and the next summary: positions may be old or missing. */
  isExact(): boolean {
    return this.positions.known;
  }

  /** Whether this is a state as the first release had it. */
  get isOfFirstRelease(): boolean {
    return this.requests instanceof ProducerTable;
  }

  /** What the first release wrote is decided as it was there, so that messages keep their offsets. */
  private noteRelease({ isOfFirstRelease = false }: ApplyContext): void {
    const { requests } = this;
    if (isOfFirstRelease === requests instanceof ProducerTable) return;
    if (requests instanceof ProducerTable) {
      this.producers = this.producers.succeeded();
      this.requests = RequestTable.restoreFirstVersion(requests.store());
    } else if (this.producers.size + requests.size === 0) {
      this.producers = new ProducerTable(true);
      this.requests = new ProducerTable(true);
    }
  }

  /** Brokers read the machine itself. */
  query(): Packable {
    return null;
  }

  /** Canonical: equal machines give equal bytes. */
  snapshot(): Uint8Array {
    return pack([
      this.isOfFirstRelease ? FIRST_VERSION : SNAPSHOT_VERSION,
      this.index.store(),
      this.times.store(),
      this.producers.store(),
      this.requests.store(),
      this.positions.groups.store(),
      this.positions.consumers.store(),
      this.positions.store(),
      ...this.known.isBlank && this.backups.isEmpty ? [] : [this.known.store()],
      ...this.backups.isEmpty ? [] : [this.backups.store()],
    ]);
  }

  /**
   * Of offsets and transactions alone. Positions of groups and consumers are left out: an entry with an
   * outdated one may have been emptied in the log of a replica that takes it again.
   */
  checksum(): number {
    const { index, backups } = this;
    const sum = backups.isEmpty ? index.checksum() : mixOf(index.checksum(), backups.checksum());
    return this.known.isBlank ? sum : mixOf(sum, this.known.checksum());
  }

  /** The head of a short list and a small number are a byte each. */
  requireKnown(snapshot: Iterable<Uint8Array>): void {
    for (const [head, version] of snapshot) return checkForm(head & 0x0f, version);
  }

  restore(snapshot: Uint8Array): void {
    this.requireKnown([snapshot]);
    const packed = unpack(snapshot) as readonly Packable[];
    const [version, index, times, producers, requests, ...others] = packed;
    const [groups, consumers, positions = null, known, backups] = others;
    const isFirst = version === FIRST_VERSION;
    this.index = OffsetIndex.restore(index);
    this.times = TimeIndex.restore(times);
    this.producers = isFirst
      ? ProducerTable.restoreFirstVersion(producers)
      : ProducerTable.restore(producers);
    this.requests = isFirst
      ? ProducerTable.restoreFirstVersion(requests)
      : RequestTable.restore(requests);
    this.positions = Positions.restore(groups, consumers, positions);
    this.known = known === undefined ? new Transactions() : Transactions.restore(known);
    this.backups = backups === undefined ? new BackupState() : BackupState.restore(backups);
    if (!this.index.places.isEmpty) this.trimmedTo = this.lowestIndex;
  }

  /**
   * Throws `overloaded` where the sender of a batch, stamped `timeMs`, could not be remembered:
   * then it need not be appended to find out.
   */
  requireRoom(header: BatchHeader, timeMs: number): void {
    if (header.producerId !== NO_PRODUCER) this.senderTable(header).requireRoom(header, timeMs);
  }

  private senderTable({ producerId }: BatchHeader): ProducerTable | RequestTable {
    return producerId >= ONE_BATCH_PRODUCERS_FROM ? this.requests : this.producers;
  }

  /** Decides the offsets of a batch. The leader validated its records before it was proposed. */
  private append(batch: Uint8Array, context: ApplyContext): ProduceResult {
    const header = readBatchHeader(batch);
    requireDense(header);
    if (header.sizeBytes !== batch.length) {
      throw new TrilogError("invalid_batch", "Cannot append batch: bytes follow it");
    }
    const { timeMs } = context;
    if (levelOf(context) < TRANSACTIONS_SINCE) requireNoTransaction(header);
    this.known.requireEpoch(header);
    const senders = this.senderTable(header);
    const named = header.producerId !== NO_PRODUCER;
    const isReused = this.reusesSequence(header);
    if (isReused) this.producers.forgetProducer(header.producerId);
    const repeated = named && !isReused ? senders.check(header, timeMs) : null;
    if (repeated !== null) {
      return { baseOffset: repeated.baseOffset, timeMs: repeated.timeMs, duplicate: true };
    }
    const baseOffset = this.index.append(context.index, header.count);
    this.times.append(context.index, header.sizeBytes, header.maxTimestampMs);
    if (named) senders.accept(header, baseOffset, timeMs);
    if (header.isTransactional) this.known.take(header, baseOffset, timeMs);
    return { baseOffset, timeMs, duplicate: false };
  }

  private run(command: PartitionCommand, context: ApplyContext): Packable {
    if (isPositionCommand(command)) {
      if (levelOf(context) >= POSITIONS_MOVED_AT) return null;
      this.positions.note(context.index);
      return changePosition(this.positions, command, this.index);
    }
    if (command.kind === "summary") {
      return summaryAnswer.encode({ complete: this.positions.take(command, context.index) });
    }
    this.change(command, context);
    this.known.forgetBefore(this.index.firstOfRuns);
    return boundsAnswer.encode(this);
  }

  private change(
    command: Exclude<PartitionCommand, PositionCommand | CommandOf<"summary">>,
    context: ApplyContext,
  ): void {
    switch (command.kind) {
      case "trim":
        return this.trim(command.index, context.index);
      case "delete_before":
        return this.deleteBefore(command.offset, context.index);
      case "place":
        return this.place(command, context);
      case "restore":
        return this.restoreBatch(command.batch, context);
      case "restore_at":
        return this.restoreAt(command, context);
      case "pin":
        return this.backups.pin(command, context.timeMs);
      case "lose":
        return this.index.lose(command.index);
      case "advance":
        return this.advance(command.offset);
      case "drop_positions":
        this.positions = new Positions();
        return;
      case "stamp":
        return this.backups.expirePins(context.timeMs);
      case "close":
        return this.close(command, context);
    }
  }

  private close({ ended, beganAt }: CommandOf<"close">, context: ApplyContext): void {
    for (const one of ended) {
      const firstOffset = this.known.of(one.producerId)?.firstOffset;
      if (beganAt !== null && firstOffset !== beganAt) continue;
      this.known.close(one, this.endOffset, context.timeMs, levelOf(context));
      if (this.known.of(one.producerId) === undefined) this.producers.release(one.producerId);
    }
  }

  private trim(index: number, present: number): void {
    const refusal = (state: string) =>
      new TrilogError("invalid_argument", `Cannot trim partition to entry ${index}: ${state}`);
    if (index > present) throw refusal(`the log has only come to ${present}`);
    if (!this.index.places.isEmpty) throw refusal("its first messages lie behind others by now");
    this.trimmedTo = Math.max(this.trimmedTo, index);
    this.index.trim(index);
    this.times.trim(index, this.index.firstOfRuns === this.endOffset);
  }

  private deleteBefore(offset: number, present: number): void {
    if (offset > this.endOffset) {
      const state = `it ends at ${this.endOffset}`;
      const message = `Cannot delete messages of partition before ${offset}: ${state}`;
      throw new TrilogError("offset_out_of_range", message);
    }
    this.index.beginAt(offset);
    // Entries of places are newer than others with later messages.
    if (this.index.places.isEmpty) {
      return this.trim(this.index.locate(offset)?.index ?? present, present);
    }
    this.trimmedTo = Math.max(this.trimmedTo, this.lowestIndex);
  }

  private restoreBatch(batch: Uint8Array, context: ApplyContext): void {
    const place = placeOf(batch, context.index, context.timeMs);
    if (place.to > HIGHEST_ADVANCE || !this.index.restore(place)) {
      const state = `it ends at ${this.endOffset}, and others have written to it`;
      const message = `Cannot restore offset ${place.from} of partition: ${state}`;
      throw new TrilogError("invalid_argument", message);
    }
  }

  /** The offset at which a restore resumes. Throws if anything else has written here. */
  restoredEnd(): number {
    if (this.endOffset === this.backups.restoredTo) return this.endOffset;
    const reason =
      "it has messages that are not from the backup. Abandon the restore and repeat it";
    throw new TrilogError("invalid_argument", `Cannot restore partition: ${reason}`);
  }

  private restoreAt(
    { after, offset, batch }: CommandOf<"restore_at">,
    context: ApplyContext,
  ): void {
    const header = batch === null ? null : readBatchHeader(batch);
    const end = offset + (header?.offsets ?? 0);
    if (end <= this.restoredEnd()) return;
    if (after !== this.endOffset || offset < after || end > HIGHEST_ADVANCE) {
      const message = `Cannot restore offset ${offset} of partition: it ends at ${this.endOffset}`;
      // An earlier batch of the same request may have been rejected, and is then sent again.
      throw new TrilogError(after > this.endOffset ? "unavailable" : "invalid_argument", message);
    }
    this.index.advance(offset);
    this.backups.restoredTo = end;
    if (header === null) return;
    this.index.append(context.index, header.offsets);
    this.times.append(context.index, header.sizeBytes, header.maxTimestampMs);
    if (header.count < header.offsets) this.backups.sparseTo = end;
  }

  private place({ batch, newestMs, ended }: CommandOf<"place">, context: ApplyContext): void {
    const { index, timeMs } = context;
    const place = placeOf(batch, index, newestMs);
    const { from, to } = place;
    if (!this.index.place(place)) {
      const state = "batches there begin or end elsewhere by now";
      const message = `Cannot compact offsets ${from} to ${to} of partition: ${state}`;
      throw new TrilogError("invalid_argument", message);
    }
    const { firstOfRuns } = this.index;
    const next = this.index.runLocation(firstOfRuns)?.index ?? index;
    this.times.trim(next, firstOfRuns === this.endOffset);
    if (ended !== null) {
      const { deletedTo, dropped } = ended;
      this.index.places.endRound({ to, timeMs, dropped }, deletedTo);
      this.trimmedTo = Math.max(this.trimmedTo, this.lowestIndex);
    }
  }

  private advance(offset: number): void {
    if (offset < this.endOffset || offset > HIGHEST_ADVANCE) {
      throw new TrilogError(
        "invalid_argument",
        `Cannot advance partition to offset ${offset}: it ends at ${this.endOffset}`,
      );
    }
    this.index.advance(offset);
  }
}

function checkForm(fields: number, version: number): void {
  const isKnown = (version === SNAPSHOT_VERSION || version === FIRST_VERSION) &&
    fields >= FIELDS_BEFORE_SUMMARIES && fields <= MOST_FIELDS;
  if (isKnown) return;
  const state = `its snapshot has version ${version} and ${fields} fields, known is version 2`;
  throw new TrilogError("unsupported_version", `Cannot restore partition: ${state}`);
}
