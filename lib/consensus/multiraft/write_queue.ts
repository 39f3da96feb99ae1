/**
 * This module tracks the log writes of a replica that are not durable yet. It implements group
 * commit and handles a full disk. Messages that promise durability are sent only after the sync
 * that covers them. The log "adopts" a received snapshot by recording that it now starts after that
 * snapshot. The "hard state" is the term, the vote and the commit index.
 *
 * On a full disk, entries and snapshot adoptions wait in this queue in order, and `retry` writes
 * them as soon as there is space. The term and vote do not wait, because storage reserves space for
 * them. While a snapshot waits to be adopted, the hard state is written with the commit index of
 * the old log. If it were written with the snapshot's index, a restart would treat old entries that
 * conflict with the snapshot as committed.
 */

import { assert, hasStrictChecks } from "../../base/assert.ts";
import type { TrilogError } from "../../base/errors.ts";
import type { Entry, HardState, Index, Message, Ready, SnapshotMeta, Term } from "../raft/types.ts";
import { unlessFull } from "../storage/disks/disk.ts";
import type { EntryLog, LogBase } from "../storage/store.ts";

/** The writes that one sync makes durable, and the messages that wait for it. */
export interface SyncBatch {
  /**
   * Every `Ready` (a batch of the Raft core's output) up to this sequence number is completely
   * written.
   */
  sequence: number;
  messages: Message[];
}

/** A write that waits for disk space. */
interface BlockedWrite {
  /** The sequence number of the oldest Ready that this write comes from. */
  readonly sequence: number;
  /** A snapshot that must be adopted before the rest of this write. */
  snapshot: SnapshotMeta | null;
  /** Whether a hard state is waiting. Normally it fits into the space that storage reserves. */
  hardState: boolean;
  readonly entries: readonly Entry[];
  /** The messages that depend on this write or on earlier ones. */
  readonly messages: Message[];
}

/**
 * The number of held messages above which superseded ones are dropped. A leader keeps resending
 * requests for as long as the disk is full or stalled.
 */
const MAX_HELD_MESSAGES = 100;

export class WriteQueue {
  /** The writes that wait for space, in order. Only the first can have a snapshot. */
  private backlog: BlockedWrite[] = [];
  private nextBatch: SyncBatch | null = null;
  private inFlight: SyncBatch | null = null;
  private lastSequence = 0;
  /** The newest hard state. Every write of a hard state uses this value. */
  private newest: HardState;
  /** The commit index that was last written. */
  private writtenCommit: Index;
  /** Whether the newest hard state refers to a snapshot that is not adopted yet. */
  private isCommitAheadOfLog = false;
  private lastRefusal: TrilogError | null = null;

  /**
   * `recovered` is the hard state found in the log. `onAdopted` is called when the log has adopted
   * a snapshot. `beforeEntries` is called before entries are appended, and they wait if it throws
   * `disk_full`.
   */
  constructor(
    private readonly store: EntryLog & LogBase,
    recovered: HardState,
    private readonly onAdopted: (meta: SnapshotMeta) => void,
    private readonly beforeEntries: () => void = () => {},
  ) {
    this.newest = recovered;
    this.writtenCommit = recovered.commit;
  }

  /** Whether entries or a snapshot are waiting for disk space. */
  get blocked(): boolean {
    return this.backlog.length > 0;
  }

  /** The error for which the writes wait, or null if they are not blocked. */
  get refusal(): TrilogError | null {
    return this.blocked ? this.lastRefusal : null;
  }

  /** Whether a snapshot is waiting to be adopted. The old log is still in effect meanwhile. */
  get adopting(): boolean {
    return this.blocked && this.backlog[0].snapshot !== null;
  }

  /** Whether there are unsynced writes and no sync is in flight. */
  get wantsSync(): boolean {
    return this.nextBatch !== null && this.inFlight === null;
  }

  /**
   * Writes a Ready after all earlier ones. Returns `nothing_unsynced` if neither it nor any earlier
   * write needs a sync, so that the caller may send its messages immediately. Otherwise the
   * messages are held here.
   */
  enqueue(ready: Ready): "nothing_unsynced" | "awaiting_sync" {
    assert(ready.sequence > this.lastSequence, "Readies are written in order");
    this.lastSequence = ready.sequence;
    if (ready.hardState !== null) this.newest = ready.hardState;
    this.write(ready);
    const messages = this.holdBlockedMessages(ready.messagesAfterSync);
    if (ready.mustSync) {
      this.recordWritten(messages);
      return "awaiting_sync";
    }
    const batch = this.nextBatch ?? this.inFlight;
    if (batch !== null) holdMessages(batch.messages, messages);
    else if (!this.blocked) return "nothing_unsynced";
    else if (messages.length > 0) this.recordWritten(messages);
    return "awaiting_sync";
  }

  /** Retries the writes that wait for space. Returns false if the disk is still full. */
  retry(): boolean {
    while (this.backlog.length > 0) {
      const [first] = this.backlog;
      if (first.snapshot !== null && !this.adopt(first)) return false;
      if (!this.append(first.hardState, first.entries)) return false;
      this.backlog.shift();
      this.recordWritten(first.messages);
    }
    return true;
  }

  /** Returns the batch of all writes so far, for the sync that the caller is about to start. */
  startSync(): SyncBatch {
    assert(this.inFlight === null, "at most one sync is in flight");
    if (hasStrictChecks()) this.checkInvariants();
    const batch = this.nextBatch ?? { sequence: 0, messages: [] };
    this.nextBatch = null;
    this.inFlight = batch;
    return batch;
  }

  finishSync(): void {
    assert(this.inFlight !== null, "only a sync that has started finishes");
    this.inFlight = null;
  }

  /** A strict check, which holds between calls. It takes time in proportion to the backlog. */
  checkInvariants(): void {
    const { backlog, inFlight, nextBatch, lastSequence } = this;
    assert(
      this.isCommitAheadOfLog === this.adopting,
      "the commit index is held back exactly while a snapshot waits",
    );
    assert(!this.blocked || this.lastRefusal !== null, "writes wait only after a refusal");
    for (let at = 1; at < backlog.length; at += 1) {
      assert(backlog[at].snapshot === null, "only the first waiting write has a snapshot");
      assert(backlog[at - 1].sequence < backlog[at].sequence, "waiting writes are in order");
    }
    const firstUnwritten = backlog[0]?.sequence ?? lastSequence + 1;
    for (const batch of [inFlight, nextBatch]) {
      assert(batch === null || batch.sequence < firstUnwritten, "a sync covers no waiting write");
    }
    if (inFlight !== null && nextBatch !== null) {
      assert(inFlight.sequence <= nextBatch.sequence, "a later sync covers an earlier one");
    }
  }

  private recordWritten(messages: readonly Message[]): void {
    this.nextBatch ??= { sequence: 0, messages: [] };
    holdMessages(this.nextBatch.messages, messages);
    this.nextBatch.sequence = this.blocked ? this.backlog[0].sequence - 1 : this.lastSequence;
  }

  private write(ready: Ready): void {
    const { snapshot, hardState, entries } = ready;
    if (snapshot === null && hardState === null && entries.length === 0) return;
    if (snapshot !== null) this.isCommitAheadOfLog = true;
    if (snapshot === null && !this.blocked && this.append(hardState !== null, entries)) return;
    // A snapshot that is still waiting is superseded, because the newest commit index does not
    // belong to its log.
    if (snapshot !== null && (this.adopting || !this.retry())) this.supersede(snapshot, ready);
    else if (!this.mergesWithLast(ready)) this.backlog.push(blockedWriteOf(ready));
    // A snapshot frees the space of the log that it replaces.
    if (snapshot !== null && this.retry()) return;
    this.writeHardStateEarly();
  }

  /**
   * Whether both this Ready and the last waiting write hold only a hard state. One write of the
   * newest hard state then covers both.
   */
  private mergesWithLast({ snapshot, entries }: Ready): boolean {
    const last = this.backlog.at(-1);
    return snapshot === null && entries.length === 0 && last?.hardState === true &&
      last.snapshot === null && last.entries.length === 0;
  }

  /**
   * Writes the term and vote ahead of the waiting writes. They never overtake another waiting hard
   * state, because acknowledgements may depend on that one.
   */
  private writeHardStateEarly(): void {
    const last = this.backlog[this.backlog.length - 1];
    if (!last.hardState) return;
    if (this.backlog.some((waiting) => waiting !== last && waiting.hardState)) return;
    if (!this.append(true, [])) return;
    last.hardState = false;
    if (last.snapshot !== null || last.entries.length > 0) return;
    this.backlog.pop();
    if (last.messages.length > 0) this.recordWritten(this.holdBlockedMessages(last.messages));
  }

  /**
   * Replaces the waiting writes with a snapshot. Entries that the snapshot covers are dropped.
   * Later entries are kept only if the log contains the snapshot's last entry. Held messages other
   * than votes are dropped, as if the network had lost them.
   */
  private supersede(meta: SnapshotMeta, ready: Ready): void {
    const hasSnapshotEntry = this.termAt(meta.last.index) === meta.last.term;
    const entries: Entry[] = [];
    for (const waiting of [...this.backlog, ready]) {
      for (const entry of waiting.entries) {
        while (entries.length > 0 && entries[entries.length - 1].index >= entry.index) {
          entries.pop();
        }
        const isRetained = waiting === ready || (hasSnapshotEntry && entry.index > meta.last.index);
        if (isRetained) entries.push(entry);
      }
    }
    const [{ sequence }] = this.backlog;
    const messages = this.backlog.flatMap((waiting) => waiting.messages).filter(isVote);
    this.backlog = [{ ...blockedWriteOf(ready), sequence, entries, messages }];
  }

  /** Returns the term of an entry as it will be once all waiting writes are done. */
  private termAt(index: Index): Term | null {
    for (const { entries } of this.backlog.toReversed()) {
      if (entries.length === 0 || entries[0].index > index) continue;
      return entries[index - entries[0].index]?.term ?? null;
    }
    return this.store.termAt(index);
  }

  /**
   * Returns the messages that may be sent after the next sync, and holds the others. An
   * acknowledgement may depend on earlier entries that wait for space, but a vote depends only on
   * the hard state.
   */
  private holdBlockedMessages(messages: readonly Message[]): readonly Message[] {
    if (!this.blocked) return messages;
    const { messages: heldMessages } = this.backlog[this.backlog.length - 1];
    const isHardStateWaiting = this.backlog.some(({ hardState }) => hardState);
    const maySend = (message: Message) => isVote(message) && !isHardStateWaiting;
    holdMessages(heldMessages, messages.filter((message) => !maySend(message)));
    return messages.filter(maySend);
  }

  private adopt(first: BlockedWrite): boolean {
    const { snapshot } = first;
    assert(
      snapshot !== null && this.newest.commit >= snapshot.last.index,
      "a snapshot is committed",
    );
    if (!this.tryWrite(() => this.store.adoptSnapshot(snapshot, this.newest))) return false;
    this.writtenCommit = this.newest.commit;
    this.isCommitAheadOfLog = false;
    first.snapshot = null;
    first.hardState = false;
    this.onAdopted(snapshot);
    return true;
  }

  private append(withHardState: boolean, entries: readonly Entry[]): boolean {
    if (!withHardState && entries.length === 0) return true;
    const commit = this.isCommitAheadOfLog ? this.writtenCommit : this.newest.commit;
    const { term, vote } = this.newest;
    const hardState = withHardState ? { term, vote, commit } : null;
    const isWritten = this.tryWrite(() => {
      if (entries.length > 0) this.beforeEntries();
      this.store.append(hardState, entries);
    });
    if (!isWritten) return false;
    if (withHardState) this.writtenCommit = commit;
    return true;
  }

  private tryWrite(write: () => void): boolean {
    return unlessFull(write, (error) => {
      this.lastRefusal = error;
      return false;
    }) !== false;
  }
}

function blockedWriteOf({ sequence, snapshot, hardState, entries }: Ready): BlockedWrite {
  return { sequence, snapshot, hardState: hardState !== null, entries, messages: [] };
}

/**
 * Appends messages to a list of held messages. Above the limit, only the newest message of each
 * kind for each receiver is kept.
 */
function holdMessages(heldMessages: Message[], messages: readonly Message[]): void {
  for (const message of messages) heldMessages.push(message);
  if (heldMessages.length <= MAX_HELD_MESSAGES) return;
  const newest = new Map(heldMessages.map((message) => [`${message.kind} ${message.to}`, message]));
  heldMessages.splice(0, heldMessages.length, ...newest.values());
}

function isVote(message: Message): boolean {
  return message.kind === "vote_response";
}
