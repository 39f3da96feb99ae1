/**
 * This module sends a snapshot in chunks to a follower that is behind the start of the leader's log
 * (section 7 of the Raft paper).
 *
 * The leader offers the snapshot, and the follower responds with the offset that it wants. An
 * interrupted transfer of the same snapshot from the same leader thus resumes where it stopped. The
 * follower answers every chunk with the next offset, so only one chunk is in flight and a slow
 * follower is never flooded. When all bytes are stored, the follower passes the snapshot to its
 * Raft core. The core's acknowledgement is sent after the next sync of the log. The leader resends
 * its last frame if no response arrives.
 *
 * If the follower's disk is full, it deletes the partial snapshot, because other groups need the
 * space, and refuses all offers for a while. The process keeps running. The leader repeats its
 * offer, and the transfer restarts once there is space.
 */

import { assert } from "../../../base/assert.ts";
import type { Timer } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import { levelOf } from "../../../base/levels.ts";
import { limits } from "../../../base/limits.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { ReplicaId, SnapshotMeta } from "../../raft/types.ts";
import { isCorrupt } from "../../storage/recovery/corrupt_file.ts";
import { unlessFull } from "../../storage/disks/disk.ts";
import { sameId } from "../../storage/snapshots/snapshot_format.ts";
import type { SnapshotReader } from "../../storage/store.ts";
import {
  type Chunk,
  chunkCodec,
  type ChunkRequest,
  chunkRequestCodec,
  FrameKind,
  offerCodec,
  refusedCodec,
  requirePlausibleTerm,
  type SnapshotOffer,
  unknownKind,
} from "../frames.ts";
import type { Replica } from "../replica.ts";
import type { ReplicaContext } from "../replica_context.ts";
import { SnapshotTask } from "./snapshot_task.ts";
import { HistoryImport } from "../../storage/snapshots/history_transfer.ts";

/** A snapshot that is being received. */
interface Incoming {
  readonly task: SnapshotTask;
  /**
   * The sender of the snapshot. A transfer resumes only with the same sender and the same `size` in
   * bytes. Another replica's snapshot at the same entry may have different bytes, because its
   * release may encode states differently, or because its state is temporarily different (see
   * `StateMachine.isExact`).
   */
  readonly from: ReplicaId;
  readonly size: number;
  /**
   * Whether a disk operation is in progress. Frames that arrive meanwhile are ignored, and the
   * leader resends them.
   */
  busy: boolean;
  /**
   * Removes the listener that cancels the transfer when applied entries make the snapshot
   * unnecessary.
   */
  readonly unwatch: () => void;
}

interface Outgoing {
  readonly replica: Replica;
  readonly to: ReplicaId;
  readonly reader: SnapshotReader;
  readonly term: number;
  /** Allows the log to be trimmed again. */
  readonly unblockTrimming: () => void;
  /** The frame to resend if no response arrives. */
  lastFrame: Packable;
  /** The offset of the chunk in `lastFrame`, or null if that frame is the offer. */
  sentOffset: number | null;
  retries: number;
  timer: Timer;
}

/**
 * The delay before a frame is first resent. It doubles with each retry, up to the maximum below.
 */
const RETRY_DELAY_MS = 300;
const MAX_RETRY_DELAY_MS = 1_200;
const MAX_RETRIES = 6;
/** The time for which a group refuses snapshots after it failed to store one. */
const STORE_FAILURE_BACKOFF_MS = 3_000;
/**
 * The time before a follower that refused gets another offer. The delay matters because each offer
 * opens the file.
 */
const REFUSAL_BACKOFF_MS = 1_000;

export class SnapshotTransfers {
  private readonly outgoing = new Map<string, Outgoing>();
  /** The incoming snapshot of each group. A newer snapshot replaces an older one. */
  private readonly incoming = new Map<string, Incoming>();
  /** The time until which each group refuses snapshots after a failure to store one. */
  private readonly pausedUntilMs = new Map<string, number>();
  /** The time until which no new offer is made, for each transfer that the follower refused. */
  private readonly refusedUntilMs = new Map<string, number>();

  constructor(private readonly context: ReplicaContext<Replica>) {}

  /**
   * Starts sending the snapshot after which the group's log starts. The Raft core receives
   * `snapshot_sent` when the transfer ends.
   */
  start(replica: Replica, to: ReplicaId): void {
    const key = keyOf(replica.group, to);
    if (this.outgoing.has(key)) return;
    const reader = this.isBackingOff(this.refusedUntilMs, key) ? null : this.openBase(replica, to);
    if (reader === null) return replica.step({ kind: "snapshot_sent", to, ok: false });
    const { meta, size } = reader;
    const { term } = replica.raft;
    const offer = [FrameKind.snapshotOffer, offerCodec.encode({ term, meta, size })];
    const timer = this.scheduleRetry(key, 0);
    const unblockTrimming = replica.checkpoints.blockTrimming();
    const frame = { lastFrame: offer, sentOffset: null, retries: 0, timer };
    this.outgoing.set(key, { replica, to, reader, term, unblockTrimming, ...frame });
    this.context.sendFrame(to, replica.group, offer);
  }

  /**
   * Opens the snapshot that a follower needs. Returns null if there is none, if it cannot be opened
   * at the moment, or if it is corrupt and {@link unlessCorrupt} tolerates that.
   */
  private openBase(replica: Replica, to: ReplicaId): SnapshotReader | null {
    const meta = replica.checkpoints.base();
    if (meta === null) return null;
    const { store, machine } = replica;
    const { index } = meta.last;
    const open = () => machine.history ? store.exportSnapshot(index) : store.openSnapshot(index);
    return unlessFull(() => this.unlessCorrupt(replica, to, meta, open), () => null);
  }

  /**
   * Returns the result of `read`. If the snapshot is corrupt, the result is null in two cases: the
   * log does not depend on the snapshot, or this replica cannot be rebuilt because the reachable
   * members have no quorum without it. The next checkpoint or the next leader then supplies the
   * snapshot. In any other case, `corrupt` is thrown.
   */
  private unlessCorrupt<T>(
    { group, checkpoints, repair }: Replica,
    to: ReplicaId,
    meta: SnapshotMeta,
    read: () => T,
  ): T | null {
    try {
      return checkpoints.unlessCorrupt(meta, read);
    } catch (thrown) {
      if (!isCorrupt(thrown) || repair.canBeRebuiltNow) throw thrown;
      const { clock, logger } = this.context;
      const { message: reason } = thrown;
      logger.error("the snapshot that a new member needs is corrupt", { group, reason });
      const key = keyOf(group, to);
      this.refusedUntilMs.set(key, clock.monotonicMs() + REFUSAL_BACKOFF_MS);
      // The transfer must end first, because the start of the log cannot be deleted during a
      // transfer.
      this.end(key, false);
      if (!checkpoints.trimIfCovered(meta.last.index + 1)) repair.transferLeadership();
      return null;
    }
  }

  /** Ends all transfers of a group whose replica is closed. */
  forgetGroup(replica: Replica): void {
    for (const [key, transfer] of this.outgoing) {
      if (transfer.replica === replica) this.end(key, null);
    }
    this.dropIncoming(replica);
    this.pausedUntilMs.delete(replica.group);
    for (const to of Object.keys(replica.raft.membership.nodes)) {
      this.refusedUntilMs.delete(keyOf(replica.group, to));
    }
  }

  /** Handles a frame of a snapshot transfer. Throws `malformed` for any other kind of frame. */
  receive(from: ReplicaId, replica: Replica, kind: Packable, content: Packable): void {
    if (kind === FrameKind.snapshotOffer) {
      this.onOffer(from, replica, offerCodec.decode(content, "snapshot offer"));
    } else if (kind === FrameKind.snapshotWanted) {
      this.onChunkRequest(from, replica, chunkRequestCodec.decode(content, "snapshot position"));
    } else if (kind === FrameKind.snapshotChunk) {
      this.onChunk(from, replica, chunkCodec.decode(content, "snapshot chunk"));
    } else if (kind === FrameKind.snapshotRefused) {
      this.onRefused(from, replica, refusedCodec.decode(content, "snapshot refusal").index);
    } else throw unknownKind(kind);
  }

  /** Handles a leader's offer of a snapshot. */
  private onOffer(from: ReplicaId, replica: Replica, offer: SnapshotOffer): void {
    const { term, meta, size } = requirePlausibleTerm(offer, replica.raft.term);
    const index = meta.last.index;
    if (term < replica.raft.term) return this.refuse(from, replica, index);
    if (replica.appliedIndex >= index) {
      // The replica already has this state, perhaps from an earlier transfer whose last response
      // was lost.
      this.requestChunk(from, replica, { index, offset: size });
      this.notifyCore(from, replica, term, meta);
      return;
    }
    const isPaused = this.isBackingOff(this.pausedUntilMs, replica.group);
    if (isPaused) return this.refuse(from, replica, index);
    let incoming = this.incoming.get(replica.group);
    if (incoming?.busy) return;
    this.runOrRefuse(from, replica, index, async () => {
      if (incoming === undefined || !isSameTransfer(incoming, from, offer)) {
        this.dropIncoming(replica);
        this.context.recordLevel(levelOf(meta.membership));
        const { store, machine } = replica;
        const state = store.beginSnapshot(meta);
        const writer = machine.history ? new HistoryImport(state, store.history) : state;
        const task = new SnapshotTask(writer, this.context.clock);
        // Another leader may send the entries instead, which makes the snapshot unnecessary.
        const unwatch = replica.onApplied((applied) => {
          if (applied >= index) this.dropIncoming(replica);
        });
        incoming = { task, from, size, busy: false, unwatch };
        this.incoming.set(replica.group, incoming);
      }
      await this.continueTransfer(from, replica, incoming, { term, size });
    });
  }

  private onChunk(from: ReplicaId, replica: Replica, chunk: Chunk): void {
    const incoming = this.incoming.get(replica.group);
    const { index, offset, bytes, term, size } = requirePlausibleTerm(chunk, replica.raft.term);
    // The last response was lost, or another leader has sent the entries.
    if (replica.appliedIndex >= index) {
      return this.requestChunk(from, replica, { index, offset: size });
    }
    // The partial snapshot was lost in a restart, so the leader must offer it again.
    if (incoming === undefined) return this.refuse(from, replica, index);
    if (incoming.busy || incoming.from !== from) return;
    if (incoming.task.writer.meta.last.index !== index || term < replica.raft.term) return;
    this.runOrRefuse(from, replica, index, async () => {
      if (offset === incoming.task.writer.size) incoming.task.write(bytes);
      await this.continueTransfer(from, replica, incoming, chunk);
    });
  }

  /** Requests the next chunk, or stores the complete snapshot and passes it to the Raft core. */
  private async continueTransfer(
    from: ReplicaId,
    replica: Replica,
    incoming: Incoming,
    { term, size }: { readonly term: number; readonly size: number },
  ): Promise<void> {
    const { task } = incoming;
    const { meta } = task.writer;
    const complete = task.writer.size === size;
    if (complete || task.wantsSync) {
      incoming.busy = true;
      if (!await (complete ? task.store() : task.sync())) return;
      if (complete && replica.machine.preload !== undefined) {
        if (!await replica.checkpoints.preload(replica.machine, task)) return;
      }
      incoming.busy = false;
    }
    this.requestChunk(from, replica, { index: meta.last.index, offset: task.writer.size });
    if (!complete) return;
    this.dropIncoming(replica);
    this.notifyCore(from, replica, term, meta);
  }

  /**
   * Runs one step of receiving a snapshot. If the disk is full or the file does not read back as
   * written, the partial snapshot is deleted and this attempt at the transfer is refused.
   */
  private runOrRefuse(
    from: ReplicaId,
    replica: Replica,
    index: number,
    receive: () => Promise<void>,
  ): void {
    receive().catch((error) => {
      const { clock, logger, fatal } = this.context;
      const code = error instanceof TrilogError ? error.code : "internal";
      if (code !== "disk_full" && code !== "corrupt") return fatal(error);
      const { group } = replica;
      const { message: reason } = error;
      logger.warn("refusing snapshots temporarily because one could not be stored", {
        group,
        index,
        reason,
      });
      this.dropIncoming(replica);
      this.pausedUntilMs.set(group, clock.monotonicMs() + STORE_FAILURE_BACKOFF_MS);
      this.refuse(from, replica, index);
    });
  }

  private isBackingOff(backoffEndsMs: Map<string, number>, key: string): boolean {
    const endMs = backoffEndsMs.get(key);
    if (endMs === undefined) return false;
    if (this.context.clock.monotonicMs() < endMs) return true;
    backoffEndsMs.delete(key);
    return false;
  }

  private refuse(to: ReplicaId, replica: Replica, index: number): void {
    const refused = refusedCodec.encode({ index });
    this.context.sendFrame(to, replica.group, [FrameKind.snapshotRefused, refused]);
  }

  /** Cancels the incoming transfer. A snapshot that is already stored is kept. */
  private dropIncoming({ group }: Replica): void {
    const incoming = this.incoming.get(group);
    this.incoming.delete(group);
    incoming?.unwatch();
    incoming?.task.cancel();
  }

  /**
   * Handles the follower's request for a chunk. An offset at the end means that the follower has
   * the whole snapshot.
   */
  private onChunkRequest(from: ReplicaId, replica: Replica, { index, offset }: ChunkRequest): void {
    const key = keyOf(replica.group, from);
    const transfer = this.outgoing.get(key);
    if (transfer === undefined || transfer.reader.meta.last.index !== index) return;
    if (isDeposed(transfer)) return this.end(key, false);
    if (offset >= transfer.reader.size) return this.end(key, true);
    // The follower also responds to resent frames. Answering those duplicates would keep duplicates
    // circulating forever.
    if (offset === transfer.sentOffset) return;
    const { reader, term } = transfer;
    const { size } = reader;
    if (transfer.sentOffset === null) {
      const details = { group: replica.group, to: from, index, bytes: size };
      this.context.logger.info("sending a snapshot", details);
    }
    const read = () => reader.read(offset, limits.snapshotChunkBytes);
    const bytes = this.unlessCorrupt(replica, from, reader.meta, read);
    if (bytes === null) return this.end(key, false);
    const chunk = chunkCodec.encode({ term, index, offset, bytes, size });
    transfer.lastFrame = [FrameKind.snapshotChunk, chunk];
    transfer.sentOffset = offset;
    transfer.retries = 0;
    transfer.timer.cancel();
    transfer.timer = this.scheduleRetry(key, 0);
    this.context.sendFrame(from, replica.group, transfer.lastFrame);
  }

  private onRefused(from: ReplicaId, replica: Replica, index: number): void {
    const key = keyOf(replica.group, from);
    if (this.outgoing.get(key)?.reader.meta.last.index !== index) return;
    this.refusedUntilMs.set(key, this.context.clock.monotonicMs() + REFUSAL_BACKOFF_MS);
    this.end(key, false);
  }

  private requestChunk(to: ReplicaId, replica: Replica, request: ChunkRequest): void {
    const body = [FrameKind.snapshotWanted, chunkRequestCodec.encode(request)];
    this.context.sendFrame(to, replica.group, body);
  }

  private notifyCore(from: ReplicaId, replica: Replica, term: number, meta: SnapshotMeta): void {
    const to = this.context.self;
    const message = { kind: "snapshot_installed", from, to, term, meta } as const;
    replica.step({ kind: "message", message });
  }

  private scheduleRetry(key: string, retries: number): Timer {
    const delayMs = Math.min(RETRY_DELAY_MS * 2 ** retries, MAX_RETRY_DELAY_MS);
    return this.context.clock.after(delayMs, () => this.resend(key));
  }

  private resend(key: string): void {
    const transfer = this.outgoing.get(key);
    assert(transfer !== undefined, "a transfer's timer ends with it");
    transfer.retries += 1;
    const hasFailed = isDeposed(transfer) || transfer.retries > MAX_RETRIES;
    if (hasFailed) return this.end(key, false);
    transfer.timer = this.scheduleRetry(key, transfer.retries);
    this.context.sendFrame(transfer.to, transfer.replica.group, transfer.lastFrame);
  }

  /**
   * Ends a transfer. `ok` is null if the replica is closed, in which case its core gets no result.
   */
  private end(key: string, ok: boolean | null): void {
    const transfer = this.outgoing.get(key);
    if (transfer === undefined) return;
    this.outgoing.delete(key);
    transfer.timer.cancel();
    transfer.reader.close();
    transfer.unblockTrimming();
    if (ok !== null) transfer.replica.step({ kind: "snapshot_sent", to: transfer.to, ok });
  }
}

/** Whether an offer is for the snapshot that is already being received. */
function isSameTransfer(
  incoming: Incoming,
  from: ReplicaId,
  { meta: { last }, size }: SnapshotOffer,
): boolean {
  return incoming.from === from && incoming.size === size &&
    sameId(incoming.task.writer.meta.last, last);
}

function isDeposed({ replica, term }: Outgoing): boolean {
  return !replica.isLeader || replica.raft.term !== term;
}

function keyOf(group: string, to: ReplicaId): string {
  return `${to} ${group}`;
}
