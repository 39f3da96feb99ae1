/**
 * In a message partition, the Raft log itself is the queue: record batches stay in their log
 * entries, and the state machine stores no message. It decides, in log order, which offsets each
 * batch receives and which batches are duplicates. It also tracks transactions, job ids, compaction
 * and backups.
 */

import { TrilogError } from "../base/errors.ts";
import { levelOf } from "../base/levels.ts";
import { EarmarkTable } from "./earmark_table.ts";
import {
  FIRST_SEQUENCE_LEVEL,
  HISTORY_FILES_LEVEL,
  LATE_COPIES_LEVEL,
  MERGED_REQUESTS_LEVEL,
  TRANSACTIONS_LEVEL,
} from "../base/stored_levels.ts";
import { mixOf } from "../base/encoding/mix.ts";
import { pack, type Packable, unpack } from "../base/encoding/msgpack.ts";
import {
  type BatchHeader,
  FIRST_SINGLE_BATCH_PRODUCER_ID,
  NO_PRODUCER,
  readBatchHeader,
  readDetachedHeader,
  requireContiguous,
  requireNoTransaction,
} from "../protocol/batch/batch_header.ts";
import type {
  ApplyContext,
  BackdatedEntries,
  StateMachine,
} from "../consensus/multiraft/state_machine.ts";
import { BackupState } from "./backup_state.ts";
import {
  boundsResponse,
  catchRefusal,
  type CommandOf,
  decodeCommand,
  encodeCommand,
  isBatch,
  isOffsetCommand,
  type OffsetCommand,
  type PartitionCommand,
  produceResponse,
  type ProduceResult,
  summaryResponse,
} from "./commands.ts";
import {
  decodeIdPage,
  decodeOffsets,
  heldExpiry,
  IdTable,
  keysOf,
  MAX_ID_EXPIRY_MS,
} from "./id_table.ts";
import { type EntryRange, type Location, OffsetIndex } from "./offset_index.ts";
import { duplicatesAmong, sentIdsOf } from "./outbox_ids.ts";
import { OutboxMarks } from "./outbox_marks.ts";
import {
  type CompactedBatch,
  type CompactedBatches,
  compactedBatchOf,
} from "./compacted_batches.ts";
import { type ActiveProducer, ProducerTable } from "./producers.ts";
import { isSealed } from "../protocol/batch/sealed_batch.ts";
import { duplicateLimitsOf, type RememberedRequest, RequestTable, twinOf } from "./requests.ts";
import { TimeIndex } from "./time_index.ts";
import { Transactions } from "./transactions.ts";
import {
  areOfFirstRelease,
  FIRST_VERSION,
  restoreFirstTables,
  type SenderTables,
  tablesForEntry,
} from "./migrations/first_release.ts";
import { StoredOffsets } from "./migrations/stored_offsets.ts";
import { withTick } from "./tick_history.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../base/server_limits.ts";
import { concatBytes, EMPTY_BYTES } from "../base/encoding/bytes.ts";
import { encodeReferences, referencesLength } from "../base/encoding/history_references.ts";
import type { PagedList } from "./history/paged_list.ts";
import type { NewMessages } from "./new_messages.ts";
import { PartitionHistory } from "./history/partition_history.ts";
import { refusal } from "../base/refusals/refusal.ts";

/**
 * The highest offset to which a partition can be advanced. It is far beyond any real offset, and
 * leaves enough safe integers above it.
 */
const MAX_ADVANCE_OFFSET = 2 ** 52;

const SNAPSHOT_VERSION = 2;
/**
 * The maximum number of fields in a snapshot. The last six are optional. They hold the
 * transaction state, the backup state, the job ids, the marks of outboxes, the retried duplicates
 * and the earmarks, if there are any.
 */
const MAX_FIELDS = 14;
const FIELDS_BEFORE_SUMMARIES = 7;
/** The maximum number of expired job ids that one `stamp` command removes. */
const IDS_PER_STAMP = 20_000;

/**
 * The context of an entry that contains a batch. For a large batch, `index` is that of its first
 * piece, and the entry contains only the batch's header.
 */
interface BatchContext extends ApplyContext {
  readonly isLarge?: true;
  /** Whether an unknown Kafka producer may start with this batch, whatever its sequence number. */
  readonly mayResume?: true;
  /** Whether the leader may have sealed the batch. */
  readonly maySeal?: true;
}

type SingleEntryCommand = Exclude<PartitionCommand, { kind: "piece" | "large_batch" }>;

function headerOf(batch: Uint8Array, { isLarge, maySeal }: BatchContext): BatchHeader {
  const header = isLarge ? readDetachedHeader(batch) : readBatchHeader(batch);
  return maySeal && isSealed(header) ? { ...header, producerEpoch: 0 } : header;
}

function idExpiryOf(timeMs: number, dueAtMs: number, uniqueForMs: number, isHeld: boolean): number {
  if (isHeld) return heldExpiry(uniqueForMs);
  return Math.min(Math.max(timeMs, dueAtMs) + uniqueForMs, MAX_ID_EXPIRY_MS);
}

export class PartitionMachine implements StateMachine {
  readonly history: PartitionHistory;
  private index: OffsetIndex;
  private timeIndex: TimeIndex;
  private senders: SenderTables;
  /** The retries that were answered with "duplicate", with the offset of the id's holder. */
  private duplicates: RequestTable;
  private storedOffsets = new StoredOffsets();
  private transactionState = new Transactions();
  backups = new BackupState();
  ids: IdTable;
  outboxMarks = new OutboxMarks();
  earmarks = new EarmarkTable();
  /**
   * The log index before which the broker may delete entries. It comes from the `trim` commands
   * that were applied since the process started, and is 0 if there were none. It is not part of the
   * replicated state.
   */
  trimmedTo = 0;
  /** It is told of the batches of producers and of compaction, and is not part of the state either. */
  newMessages: NewMessages | null = null;
  /**
   * The log append times of the entries applied since the process started. They are not part of the
   * replicated state.
   */
  private readonly appendTimes = { term: 0, lastMs: 0, ofEarlierTermsMs: 0 };

  constructor(readonly limits: ServerLimits = DEFAULT_LIMITS) {
    this.senders = { producers: new ProducerTable(limits), requests: new RequestTable(limits) };
    this.duplicates = new RequestTable(duplicateLimitsOf(limits));
    this.ids = new IdTable(limits);
    this.index = new OffsetIndex(limits.historyItems);
    this.timeIndex = new TimeIndex(limits.historyItems);
    this.history = new PartitionHistory({
      minItems: limits.historyItems,
      lists: () => this.lists,
      keysAfter: (index) => [index + 1, index + 1, this.offsetFrom(index + 1)],
      listsIn: (snapshot) => this.copy(snapshot).lists,
    });
    this.history.connect();
  }

  /** The parts of the state that grow with the stored batches. */
  private get lists(): readonly PagedList<unknown>[] {
    return [this.index.blocks, this.timeIndex.points, this.transactionState.aborted.list];
  }

  /** Returns a separate state machine that reads the same history files. */
  copy(state: Uint8Array = concatBytes(this.freeze())): PartitionMachine {
    const copy = new PartitionMachine(this.limits);
    copy.history.files = this.history.files;
    copy.restore(state);
    return copy;
  }

  /** The offset of the first retained message, or the end offset if there is none. */
  get startOffset(): number {
    return this.index.startOffset;
  }

  /** The offset that the next message will get. */
  get endOffset(): number {
    return this.index.endOffset;
  }

  /** The last stable offset. Every message before it is either committed or aborted. */
  get stableOffset(): number {
    return Math.max(this.startOffset, Math.min(this.endOffset, this.transactionState.firstOffset));
  }

  get transactions(): Pick<
    Transactions,
    | "isUnused"
    | "open"
    | "of"
    | "hasDecision"
    | "requireEpoch"
    | "isAborted"
    | "mayBeAborted"
    | "hasAborted"
    | "lastAbortOf"
    | "followsAbort"
  > {
    return this.transactionState;
  }

  /**
   * Returns the location of the entry that contains `offset`. If no entry does, because the offset
   * is before the start or in a gap, returns the location of the next entry. Returns null at or
   * beyond the end offset.
   */
  locate(offset: number): Location | null {
    return this.index.locate(offset);
  }

  /**
   * Returns the base offset of the batch in log entry `index`. Returns null if the entry holds no
   * batch, or if its batch was refused, was a duplicate or has been trimmed. Calls for consecutive
   * entries are cheap.
   */
  baseOffsetOf(index: number): number | null {
    return this.index.baseOffsetOf(index);
  }

  /**
   * Returns the first offset that was assigned at or after log entry `index`, or the end offset if
   * there is none.
   */
  offsetFrom(index: number): number {
    return this.index.offsetFrom(index);
  }

  /**
   * The batches that compaction has appended to the log again. They hold the oldest messages of the
   * partition. {@link offsetFrom} considers only the later, uncompacted batches.
   */
  get compactedBatches():
    & Pick<
      CompactedBatches,
      "isEmpty" | "end" | "firstDirtyOffset" | "last" | "deleteHorizonRound" | "sizeBytes" | "at"
    >
    & Iterable<CompactedBatch> {
    return this.index.compactedBatches;
  }

  /**
   * Returns the total size of the uncompacted batches before log entry `index`, accurate to one
   * mebibyte.
   */
  sizeBefore(index: number): number {
    return this.timeIndex.sizeBefore(index);
  }

  /** The index of the first log entry that contains a message, or `Infinity` if there is none. */
  get lowestIndex(): number {
    return this.index.lowestIndex;
  }

  /**
   * Returns the location at which to start scanning for the first message at or after `offset`
   * whose producer timestamp is at least `timestampMs`. Returns null if there is no such message.
   * The message is usually within about one mebibyte of the location. If it is not, the caller
   * calls this method again with a later offset.
   */
  searchFrom(timestampMs: number, offset: number = 0): Location | null {
    for (const { from, to, maxTimestampMs } of this.index.compactedBatches) {
      if (to > offset && maxTimestampMs >= timestampMs) return this.index.locate(from);
    }
    const from = this.index.runLocation(offset);
    const index = from && this.timeIndex.searchFrom(timestampMs, from.index);
    return index === null ? null : this.index.runLocation(this.index.offsetFrom(index));
  }

  /** Returns an offset from which on all messages are later than `timestampMs`, if timestamps ascend. */
  searchEnd(timestampMs: number): number {
    const index = this.timeIndex.searchEnd(timestampMs);
    return index === null ? this.endOffset : this.index.offsetFrom(index);
  }

  /** The latest producer timestamp in milliseconds since 1970, or 0 if no message is retained. */
  get latestTimestampMs(): number {
    return [...this.index.compactedBatches].reduce(
      (latest, { maxTimestampMs }) => Math.max(latest, maxTimestampMs),
      this.timeIndex.latestTimestampMs,
    );
  }

  /**
   * The ranges of offsets that have been skipped, including a range that ends at the start offset.
   */
  get missingOffsets(): readonly { readonly from: number; readonly to: number }[] {
    return this.index.gaps;
  }

  /**
   * Forgets the batches outside the `intact` entries, which are in ascending order. The offsets from
   * `startOffset` on that have lost their batch become gaps, and are returned. No command does this,
   * so it must be used only to build the first state of a new epoch.
   */
  keepOnly(intact: readonly EntryRange[], startOffset: number): PartitionMachine["missingOffsets"] {
    return this.index.keepOnly(intact, startOffset);
  }

  /** Like {@link keepOnly}, this must be used only to build the first state of a new epoch. */
  abortOpenTransactions(): void {
    for (const producerId of this.transactionState.abortOpen(this.endOffset)) {
      this.senders.producers.endTransaction(producerId);
    }
  }

  /**
   * Returns the number of messages from `offset` to the end, which is the lag of a group at that
   * offset. Messages that compaction has removed are included.
   */
  messagesFrom(offset: number): number {
    return this.index.messagesFrom(offset);
  }

  /**
   * The committed offsets that this partition stored at feature level 1 and that have not moved to
   * the coordinator partitions yet, or null if there are none.
   */
  get unmigratedOffsetTables(): Pick<StoredOffsets, "groups" | "consumers"> | null {
    return this.storedOffsets.isEmpty ? null : this.storedOffsets;
  }

  get producers(): Pick<ProducerTable, "mayBeForgotten" | "isNext" | "precedesRemembered"> {
    return this.senders.producers;
  }

  /** Returns whether a batch opens the first transaction after an abort in the same epoch. */
  mayReuseSequence(header: BatchHeader): boolean {
    return header.isTransactional && this.transactionState.of(header.producerId) === undefined &&
      this.transactionState.followsAbort(header);
  }

  /**
   * Returns whether a batch opens a transaction with a sequence number that was used before the
   * last abort. Clients reuse the numbers of batches whose acknowledgement they did not receive, so
   * such a batch is not a duplicate.
   */
  reusesSequence(header: BatchHeader): boolean {
    return this.mayReuseSequence(header) && this.remembersSequence(header);
  }

  /** Returns whether one of the producer's last batches has this batch's base sequence number. */
  remembersSequence(header: BatchHeader): boolean {
    return this.senders.producers.remembersSequence(header);
  }

  /**
   * Returns the producers whose sequence numbers are tracked. Single-batch requests are not
   * included.
   */
  activeProducers(): ActiveProducer[] {
    return [...this.senders.producers.list()];
  }

  get senderCounts(): { readonly producers: number; readonly requests: number } {
    return { producers: this.senders.producers.size, requests: this.senders.requests.size };
  }

  get retriedDuplicateCount(): number {
    return this.duplicates.size;
  }

  /** Returns whether `evict_senders` would forget anything at the log append time `timeMs`. */
  hasEvictableSenders(timeMs: number): boolean {
    const { producers, requests } = this.senders;
    return producers.hasEvictable(timeMs) || requests.hasEvictable(timeMs) ||
      this.duplicates.hasEvictable(timeMs);
  }

  /** Returns the partition's offset range and size, and the committed offsets that it stores. */
  describe() {
    return {
      startOffset: this.startOffset,
      endOffset: this.endOffset,
      /** The total size of the retained batches. After a trim it is accurate to one mebibyte. */
      sizeBytes: this.timeIndex.sizeBytes + this.index.compactedBatches.sizeBytes,
      producers: this.senders.producers.size + this.senders.requests.size,
      groups: this.storedOffsets.groups.list(),
      consumers: this.storedOffsets.consumers.list(),
    };
  }

  /**
   * Returns the log append time of the last applied entry from a term before `term`, or 0 if there
   * was none.
   */
  appendTimeBefore(term: number): number {
    const { appendTimes } = this;
    return appendTimes.term < term ? appendTimes.lastMs : appendTimes.ofEarlierTermsMs;
  }

  private recordAppendTime({ term, timeMs }: ApplyContext): void {
    const { appendTimes } = this;
    if (term !== appendTimes.term) appendTimes.ofEarlierTermsMs = appendTimes.lastMs;
    appendTimes.term = term;
    appendTimes.lastMs = timeMs;
  }

  apply(command: Uint8Array, context: ApplyContext): Packable {
    this.recordAppendTime(context);
    this.senders = tablesForEntry(this.senders, context);
    if (levelOf(context) >= HISTORY_FILES_LEVEL) this.transactionState.aborted.upgrade();
    return catchRefusal(context, () => this.applyEntry(command, context));
  }

  private applyEntry(data: Uint8Array, context: BatchContext): Packable {
    if (isBatch(data)) return produceResponse.encode(this.append(data, context));
    const command = decodeCommand(data, levelOf(context));
    if (command.kind === "piece") return null;
    if (command.kind !== "large_batch") return this.run(command, context);
    const index = context.index - command.pieces;
    return this.applyEntry(command.entry, { ...context, index, isLarge: true });
  }

  /**
   * Applies an "emptied" entry, whose offset command was erased because a later summary of all
   * committed offsets made it redundant (see `./migrations/stored_offsets.ts`).
   */
  applyEmptied(context: ApplyContext): void {
    this.recordAppendTime(context);
    this.storedOffsets.applyEmptied(context.index);
  }

  /**
   * Returns false between an emptied entry and the next summary, when committed offsets may be
   * outdated or missing.
   */
  isExact(): boolean {
    return this.storedOffsets.isExact;
  }

  /** Whether the state has the format and follows the rules of the first release. */
  get isOfFirstRelease(): boolean {
    return areOfFirstRelease(this.senders);
  }

  /** There are no queries, because the broker reads the state machine directly. */
  query(): Packable {
    return null;
  }

  /**
   * Returns a snapshot that refers to no file. The encoding is canonical, so equal states produce
   * equal bytes.
   */
  snapshot(): Uint8Array {
    return this.encode(true);
  }

  /** Encodes what is in memory. Below `HISTORY_FILES_LEVEL`, that is always a plain snapshot. */
  freeze(): Uint8Array[] {
    const { references } = this.history;
    const hasListedAborts = this.transactionState.aborted.list.first !== undefined;
    if (references.length === 0 && !hasListedAborts) return [this.snapshot()];
    const lists = this.lists.map((list) => list.store());
    return [encodeReferences(references), pack([this.encode(false), ...lists])];
  }

  private encode(includesLists: boolean): Uint8Array {
    const { transactionState, backups, ids, outboxMarks, duplicates, earmarks } = this;
    const isUnused = [
      transactionState.isUnused,
      backups.isEmpty,
      ids.isEmpty,
      outboxMarks.isEmpty,
      duplicates.isEmpty,
      earmarks.isEmpty,
    ];
    const transactions = { store: () => transactionState.store(includesLists) };
    const optional = [transactions, backups, ids, outboxMarks, duplicates, earmarks]
      .slice(0, isUnused.lastIndexOf(false) + 1);
    return pack([
      this.isOfFirstRelease ? FIRST_VERSION : SNAPSHOT_VERSION,
      this.index.store(includesLists),
      this.timeIndex.store(includesLists),
      this.senders.producers.store(),
      this.senders.requests.store(),
      this.storedOffsets.groups.store(),
      this.storedOffsets.consumers.store(),
      this.storedOffsets.store(),
      ...optional.map((table) => table.store()),
    ]);
  }

  /**
   * Returns a checksum of the offsets, transactions, job ids and backup state. Committed offsets are
   * excluded, because a replica that replays the log may find that entries with outdated commits
   * have been emptied.
   */
  checksum(): number {
    const { index, backups, ids } = this;
    let sum = backups.isEmpty ? index.checksum() : mixOf(index.checksum(), backups.checksum());
    if (!ids.isEmpty) sum = mixOf(sum, ids.checksum());
    if (!this.outboxMarks.isEmpty) sum = mixOf(sum, this.outboxMarks.checksum());
    if (!this.duplicates.isEmpty) sum = mixOf(sum, this.duplicates.size);
    return this.transactionState.isUnused ? sum : mixOf(sum, this.transactionState.checksum());
  }

  /**
   * Throws `unsupported_version` for an unknown snapshot format. In MessagePack, the array header
   * and the version number take one byte each.
   */
  requireKnown(snapshot: Iterable<Uint8Array>): void {
    const [start] = snapshot;
    if (start === undefined || referencesLength(start) > 0) return;
    requireSupportedFormat(start[0] & 0x0f, start[1]);
  }

  restore(snapshot: Uint8Array): void {
    const headerBytes = referencesLength(snapshot);
    if (headerBytes === 0) this.decode(snapshot);
    else {
      const [rest, ...lists] = unpack(snapshot.subarray(headerBytes)) as readonly Packable[];
      this.decode(rest as Uint8Array);
      this.lists.forEach((list, number) => list.restore(lists[number]));
    }
    this.history.connect();
    if (!this.index.compactedBatches.isEmpty) this.trimmedTo = this.lowestIndex;
  }

  private decode(snapshot: Uint8Array): void {
    this.requireKnown([snapshot]);
    const packed = unpack(snapshot) as readonly Packable[];
    const [version, index, timeIndex, producers, requests, ...laterFields] = packed;
    const [groups, consumers, storedOffsets = null, ...optional] = laterFields;
    const [transactionState, backups, ids, marks, duplicates = EMPTY_BYTES, earmarks] = optional;
    this.index = OffsetIndex.restore(index, this.limits.historyItems);
    this.timeIndex = TimeIndex.restore(timeIndex, this.limits.historyItems);
    this.senders = version === FIRST_VERSION ? restoreFirstTables(producers, requests) : {
      producers: ProducerTable.restore(producers, this.limits),
      requests: RequestTable.restore(requests, this.limits),
    };
    this.storedOffsets = StoredOffsets.restore(groups, consumers, storedOffsets);
    this.transactionState = transactionState === undefined
      ? new Transactions()
      : Transactions.restore(transactionState);
    this.backups = backups === undefined ? new BackupState() : BackupState.restore(backups);
    this.ids = ids === undefined ? new IdTable(this.limits) : IdTable.restore(ids, this.limits);
    this.outboxMarks = marks === undefined ? new OutboxMarks() : OutboxMarks.restore(marks);
    this.duplicates = RequestTable.restore(duplicates, duplicateLimitsOf(this.limits));
    this.earmarks = earmarks === undefined ? new EarmarkTable() : EarmarkTable.restore(earmarks);
  }

  /**
   * Throws `overloaded` if there is no capacity to track the producer of a batch with the log
   * append time `timeMs`. The leader calls this first, to avoid appending a batch that would be
   * refused.
   */
  requireCapacity(header: BatchHeader, timeMs: number): void {
    if (header.producerId === NO_PRODUCER) return;
    this.senderTable(header).requireCapacity(header, timeMs);
  }

  /** Like {@link requireCapacity}, but also throws `storage_full` if there is no room for an id. */
  requireCapacityForId(header: BatchHeader, idHash: Uint8Array, timeMs: number): void {
    if (this.ids.find(idHash, timeMs) !== null) return;
    if (this.duplicates.find(header.producerId) !== undefined) return;
    if (this.originalOf(header, timeMs) !== null) return;
    this.ids.requireCapacity(idHash, timeMs);
  }

  /** Returns whether all these ids and requests are new, and whether they fit with `count` ids in all. */
  acceptsNewIds(
    keys: readonly string[],
    producerIds: readonly number[],
    timeMs: number,
    count: number = keys.length,
  ): boolean {
    const { senders: { requests }, duplicates } = this;
    if (!duplicates.isEmpty && producerIds.some((id) => duplicates.find(id))) return false;
    return requests instanceof RequestTable && this.ids.acceptsAll(keys, timeMs, count) &&
      requests.acceptsAll(producerIds, timeMs, Math.max(count, producerIds.length));
  }

  /**
   * Returns the original result if a batch with an id is the retry of a request, and null otherwise.
   * Throws if such a batch is not valid, or if it `needsRoom` and its request cannot be remembered.
   */
  private originalOf(
    header: BatchHeader,
    timeMs: number,
    needsRoom = true,
  ): RememberedRequest | null {
    const { count, isTransactional, producerId } = header;
    const hasSequence = producerId !== NO_PRODUCER && producerId < FIRST_SINGLE_BATCH_PRODUCER_ID;
    if (count !== 1 || isTransactional || hasSequence) {
      throw refusal("invalid_batch_with_id");
    }
    if (producerId === NO_PRODUCER) return null;
    const { requests } = this.senders;
    if (needsRoom || !(requests instanceof RequestTable)) return requests.check(header, timeMs);
    return requests.originalOf(header);
  }

  private senderTable({ producerId }: BatchHeader): ProducerTable | RequestTable {
    return producerId >= FIRST_SINGLE_BATCH_PRODUCER_ID
      ? this.senders.requests
      : this.senders.producers;
  }

  /** Assigns offsets to a batch. The leader validated its records before it proposed the batch. */
  private append(batch: Uint8Array, context: BatchContext): ProduceResult {
    const header = headerOf(batch, context);
    requireContiguous(header);
    if (header.sizeBytes !== batch.length && !context.isLarge) {
      // The entry contains extra bytes after the end of the batch.
      throw refusal("extra_bytes");
    }
    const { timeMs } = context;
    if (levelOf(context) < TRANSACTIONS_LEVEL) requireNoTransaction(header);
    this.transactionState.requireEpoch(header);
    if (levelOf(context) >= FIRST_SEQUENCE_LEVEL && !context.mayResume) {
      this.senders.producers.requireFirstSequence(header);
    }
    const senders = this.senderTable(header);
    const hasProducerId = header.producerId !== NO_PRODUCER;
    const isReused = this.reusesSequence(header);
    if (isReused) this.senders.producers.forgetProducer(header.producerId);
    const original = hasProducerId && !isReused ? senders.check(header, timeMs) : null;
    if (original !== null) {
      return { baseOffset: original.baseOffset, timeMs: original.timeMs, duplicate: true };
    }
    const baseOffset = this.index.append(context.index, header.count);
    this.earmarks.onAppended(context.index, baseOffset, header.count);
    this.timeIndex.append(context.index, header.sizeBytes, header.maxTimestampMs);
    this.newMessages?.note(timeMs, header.sizeBytes);
    if (hasProducerId) senders.accept(header, baseOffset, timeMs);
    if (header.isTransactional) this.transactionState.recordBatch(header, baseOffset, timeMs);
    return { baseOffset, timeMs, duplicate: false };
  }

  /** Returns whether a takeover is a retry whose answer is stored. */
  hasAnsweredTakeover(producerId: number): boolean {
    return this.duplicates.find(twinOf(producerId)) !== undefined ||
      (this.senders.requests instanceof RequestTable &&
        this.senders.requests.find(producerId) !== undefined);
  }

  private appendUnique(command: CommandOf<"append_unique">, given: BatchContext): ProduceResult {
    const { batch, idHash, dueAtMs, uniqueForMs, takeover } = command;
    const context = takeover === null ? given : { ...given, maySeal: true as const };
    const { timeMs } = context;
    const header = headerOf(batch, context);
    // The first append of a takeover's request may have stored its own answer "duplicate".
    const producerId = takeover === null ? header.producerId : twinOf(header.producerId);
    // A retry is recognised first, because its id may have expired or been forgotten meanwhile.
    const answered = this.duplicates.find(producerId);
    if (answered !== undefined) return { ...answered, duplicate: true };
    // `append` checks the capacity for a new batch, and a duplicate needs no capacity.
    const original = this.originalOf(header, timeMs, levelOf(context) < LATE_COPIES_LEVEL);
    if (original !== null) return { ...original, duplicate: false };
    const existing = this.ids.find(idHash, timeMs);
    if (existing !== null && existing.offset !== takeover?.holder) {
      const isStored = command.isRetry && header.producerId !== NO_PRODUCER &&
        this.duplicates.hasCapacity(timeMs);
      if (isStored) this.duplicates.accept({ producerId }, existing.offset, timeMs);
      return { baseOffset: existing.offset, timeMs, duplicate: true };
    }
    this.ids.requireCapacity(idHash, timeMs);
    const result = this.append(batch, context);
    const expiresAtMs = idExpiryOf(timeMs, dueAtMs, uniqueForMs, command.isHeld);
    if (existing !== null) this.backups.noteMove(existing, result.baseOffset);
    this.ids.remember(idHash, result.baseOffset, expiresAtMs, timeMs);
    return result;
  }

  private appendNewIds(command: CommandOf<"append_new_ids">, context: ApplyContext): ProduceResult {
    const { batch, producerIds, dueAtMs, uniqueForMs } = command;
    const { timeMs } = context;
    const keys = keysOf(command.idHashes);
    const { count } = headerOf(batch, context);
    const idCount = keys.length === 0 && levelOf(context) >= MERGED_REQUESTS_LEVEL ? 0 : count;
    const hasAllIds = [keys, dueAtMs, uniqueForMs].every(({ length }) => length === idCount);
    if (!hasAllIds || producerIds.length !== count) {
      throw refusal("ids_miscounted");
    }
    if (!this.acceptsNewIds(keys, producerIds, timeMs)) {
      throw refusal("ids_conflict");
    }
    const result = this.append(batch, context);
    // `acceptsNewIds` has ruled out the first release's table.
    const requests = this.senders.requests as RequestTable;
    for (let at = 0; at < count; at += 1) {
      const offset = result.baseOffset + at;
      requests.accept({ producerId: producerIds[at] }, offset, timeMs);
      if (idCount === 0) continue;
      this.ids.rememberKey(
        keys[at],
        offset,
        idExpiryOf(timeMs, dueAtMs[at], uniqueForMs[at], command.isHeld),
        timeMs,
      );
    }
    return result;
  }

  /**
   * Appends the message that a schedule sends at the time `tickMs`. The response to a duplicate has
   * the end offset, because the offset of the original message is not remembered.
   */
  private appendTick(command: CommandOf<"append_tick">, context: ApplyContext): ProduceResult {
    const { batch, idHash } = command;
    const history = withTick(this.ids.ticksOf(idHash), command);
    if (history === null) {
      return { baseOffset: this.endOffset, timeMs: context.timeMs, duplicate: true };
    }
    const result = this.append(batch, context);
    this.ids.rememberTicks(idHash, history);
    return result;
  }

  private appendOutbox(command: CommandOf<"append_outbox">, context: ApplyContext): ProduceResult {
    const { batch, coordinator, coordinatorEpoch, number } = command;
    const mark = this.outboxMarks.covering(command);
    if (mark !== null) {
      return { baseOffset: mark.baseOffset, timeMs: context.timeMs, duplicate: true };
    }
    const { timeMs } = context;
    const ids = sentIdsOf(command.ids);
    if (duplicatesAmong(ids, this.ids, timeMs).length > 0) throw refusal("ids_conflict");
    const result = this.append(batch, context);
    // A refusal would stop the outbox, and with it the jobs that would free the table by ending.
    for (const { key, at, delayMs } of ids) {
      if (this.ids.room <= 0 && !this.ids.hasExpired(timeMs)) break;
      const expiry = idExpiryOf(timeMs, timeMs + delayMs, command.ids!.uniqueForMs, command.isHeld);
      this.ids.rememberKey(key, result.baseOffset + at, expiry, timeMs);
    }
    this.outboxMarks.set({ coordinator, coordinatorEpoch, number, baseOffset: result.baseOffset });
    return result;
  }

  private run(command: SingleEntryCommand, context: ApplyContext): Packable {
    if (command.kind === "append_outbox") {
      return produceResponse.encode(this.appendOutbox(command, context));
    }
    if (command.kind === "append_unique") {
      return produceResponse.encode(this.appendUnique(command, context));
    }
    if (command.kind === "append_new_ids") {
      return produceResponse.encode(this.appendNewIds(command, context));
    }
    if (command.kind === "append_tick") {
      return produceResponse.encode(this.appendTick(command, context));
    }
    if (command.kind === "append_resumed") {
      return produceResponse.encode(this.append(command.batch, { ...context, mayResume: true }));
    }
    if (isOffsetCommand(command)) return this.storedOffsets.apply(command, context, this.index);
    if (command.kind === "summary") {
      return summaryResponse.encode({
        complete: this.storedOffsets.applySummaryPart(command, context.index),
      });
    }
    this.change(command, context);
    this.transactionState.forgetBefore(this.index.firstUncompactedOffset);
    return boundsResponse.encode(this);
  }

  private change(
    command: Exclude<SingleEntryCommand, OffsetCommand | { kind: "summary" | `append_${string}` }>,
    context: ApplyContext,
  ): void {
    switch (command.kind) {
      case "trim":
        return this.trim(command.index, context.index);
      case "delete_before":
        return this.deleteBefore(command.offset, context.index);
      case "place":
        return this.applyCompactedBatch(command, context);
      case "restore":
        return this.restoreBatch(command.batch, context);
      case "restore_at":
        return this.restoreAt(command, context);
      case "restore_ids":
        return this.ids.load(decodeIdPage(command.ids, 0, this.restoredEnd(), levelOf(context)));
      case "restore_ages":
        return this.backups.restoreAges(command.ages, this.restoredEnd());
      case "resume_ages":
        return this.backups.resumeAges(context.timeMs);
      case "pin":
        return this.backups.pin(command, context.timeMs);
      case "lose":
        return this.index.markLost(command.index);
      case "advance":
        return this.advance(command.offset);
      case "drop_positions":
        this.storedOffsets = new StoredOffsets();
        return;
      case "forget_ids":
        return this.ids.forget(command.idHash, command.beforeOffset);
      case "release_ids":
        return this.ids.release(decodeOffsets(command.offsets), context.timeMs);
      case "earmark":
        return this.earmarks.begin(command, context.index);
      case "fence_earmarks":
        return this.earmarks.fence(command.reign);
      case "hold_ids":
        return this.ids.hold(keysOf(command.idHashes), context.timeMs);
      case "stamp":
        this.ids.removeExpired(context.timeMs, IDS_PER_STAMP);
        return this.backups.expirePins(context.timeMs);
      case "close":
        return this.close(command, context);
      case "evict_senders":
        this.senders.producers.evictEarly(context.timeMs);
        this.duplicates.evictEarly(context.timeMs);
        return this.senders.requests.evictEarly(context.timeMs);
      case "time_step":
        return this.postpone(command);
    }
  }

  timeStepCommand(stepMs: number, backdated?: BackdatedEntries): Uint8Array | null {
    if (backdated === undefined) return null;
    const { fromMs, firstIndex } = backdated;
    return encodeCommand({ kind: "time_step", fromMs, firstIndex, stepMs });
  }

  private postpone({ fromMs, firstIndex, stepMs }: CommandOf<"time_step">): void {
    const offset = this.index.offsetFrom(firstIndex);
    // An id is kept longer than its message. If the first backdated message may have been deleted,
    // its offset is unknown, so all ids are extended.
    const { firstUncompactedOffset } = this.index;
    this.ids.postpone(offset > firstUncompactedOffset ? offset : 0, stepMs);
    this.senders.producers.postpone(fromMs, stepMs);
    this.senders.requests.postpone(fromMs, stepMs);
    this.duplicates.postpone(fromMs, stepMs);
    this.transactionState.postponeDecisions(fromMs, stepMs);
    this.backups.postponePins(stepMs);
  }

  private close({ ended, beganAt }: CommandOf<"close">, context: ApplyContext): void {
    for (const outcome of ended) {
      const firstOffset = this.transactionState.of(outcome.producerId)?.firstOffset;
      if (beganAt !== null && firstOffset !== beganAt) continue;
      this.transactionState.close(outcome, this.endOffset, context.timeMs, levelOf(context));
      if (this.transactionState.of(outcome.producerId) === undefined) {
        this.senders.producers.endTransaction(outcome.producerId);
      }
    }
  }

  private trim(index: number, currentIndex: number): void {
    // The `trim` command names an entry that comes after the command's own entry, and so does not
    // exist yet.
    if (index > currentIndex) throw refusal("trim_beyond_log", { index, last: currentIndex });
    if (!this.index.compactedBatches.isEmpty) {
      // Compaction has moved the first messages to later log entries, so a trim would not delete a
      // prefix of the offsets. Refusal texts are part of the feature level and cannot change.
      throw refusal("trim_after_compaction", { index });
    }
    this.trimmedTo = Math.max(this.trimmedTo, index);
    this.index.trim(index);
    this.timeIndex.trim(index, this.index.firstUncompactedOffset === this.endOffset);
  }

  private deleteBefore(offset: number, currentIndex: number): void {
    if (offset > this.endOffset) {
      throw refusal("deletion_beyond_end", { offset, end: this.endOffset });
    }
    this.index.deleteBefore(offset);
    // A compacted batch has a higher log index than batches with later offsets, so trimming by log
    // index works only if there are no compacted batches.
    if (this.index.compactedBatches.isEmpty) {
      return this.trim(this.index.locate(offset)?.index ?? currentIndex, currentIndex);
    }
    this.trimmedTo = Math.max(this.trimmedTo, this.lowestIndex);
  }

  private restoreBatch(batch: Uint8Array, context: ApplyContext): void {
    const compactedBatch = compactedBatchOf(
      headerOf(batch, context),
      context.index,
      context.timeMs,
    );
    if (compactedBatch.to > MAX_ADVANCE_OFFSET || !this.index.restore(compactedBatch)) {
      // The batch overlaps existing offsets, or producers have written to the partition.
      throw refusal("restore_overtaken", { offset: compactedBatch.from, end: this.endOffset });
    }
  }

  /**
   * Returns the offset at which a restore resumes. Throws if anything other than the restore has
   * written to the partition.
   */
  restoredEnd(): number {
    if (this.endOffset === this.backups.restoredTo) return this.endOffset;
    throw refusal("restore_among_other_messages");
  }

  private restoreAt(
    { after, offset, batch }: CommandOf<"restore_at">,
    context: ApplyContext,
  ): void {
    const header = batch === null ? null : headerOf(batch, context);
    const end = offset + (header?.offsets ?? 0);
    if (end <= this.restoredEnd()) return;
    if (after !== this.endOffset || offset < after || end > MAX_ADVANCE_OFFSET) {
      throw refusal(after > this.endOffset ? "restore_ahead" : "restore_misplaced", {
        offset,
        end: this.endOffset,
      });
    }
    this.index.advance(offset);
    this.backups.restoredTo = end;
    if (header === null) return;
    this.index.append(context.index, header.offsets);
    this.timeIndex.append(context.index, header.sizeBytes, header.maxTimestampMs);
    if (header.count < header.offsets) this.backups.sparseTo = end;
  }

  private applyCompactedBatch(
    { batch, newestMs, ended }: CommandOf<"place">,
    context: ApplyContext,
  ): void {
    const { index, timeMs } = context;
    const header = headerOf(batch, context);
    const compactedBatch = compactedBatchOf(header, index, newestMs);
    this.newMessages?.noteRewrite(timeMs, header.sizeBytes);
    const { from, to } = compactedBatch;
    if (!this.index.replaceWithCompacted(compactedBatch)) {
      // The offset range no longer starts and ends at batch boundaries.
      throw refusal("boundaries_changed", { from, to });
    }
    const { firstUncompactedOffset } = this.index;
    const next = this.index.runLocation(firstUncompactedOffset)?.index ?? index;
    this.timeIndex.trim(next, firstUncompactedOffset === this.endOffset);
    if (ended !== null) {
      const { deletedTo, dropped } = ended;
      this.index.compactedBatches.endRound({ to, timeMs, dropped }, deletedTo);
      this.trimmedTo = Math.max(this.trimmedTo, this.lowestIndex);
    }
  }

  private advance(offset: number): void {
    if (offset < this.endOffset || offset > MAX_ADVANCE_OFFSET) {
      throw refusal("invalid_advance", { offset, end: this.endOffset });
    }
    this.index.advance(offset);
  }
}

function requireSupportedFormat(fields: number, version: number): void {
  const isSupported = (version === SNAPSHOT_VERSION || version === FIRST_VERSION) &&
    fields >= FIELDS_BEFORE_SUMMARIES && fields <= MAX_FIELDS;
  if (isSupported) return;
  const reason =
    `its snapshot has version ${version} and ${fields} fields, but this build supports only ` +
    "versions up to 2";
  throw new TrilogError("unsupported_version", `Cannot restore partition: ${reason}`);
}
