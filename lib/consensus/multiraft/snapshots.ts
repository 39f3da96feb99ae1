/**
 * Sending a group's snapshot to a follower that the log no longer reaches (paper 7), in chunks.
 *
 * The leader offers; the follower answers with the offset it wants, which is where an interrupted
 * transfer of the same snapshot by the same leader stopped; every chunk is answered with the next
 * wanted offset, so one chunk is under way and a slow follower is never flooded. When all bytes are
 * stored, the follower's core gets the snapshot; its acknowledgement waits for the disk like all
 * others. A lost frame is made good by the leader repeating its last one.
 *
 * Without room on its disk the follower drops what it has of the snapshot, since others need the
 * space, and refuses all offers for a while. The rest of the process goes on; the leader offers
 * again, and the transfer begins again once there is room.
 */

import { assert } from "../../base/assert.ts";
import type { Timer } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { ReplicaId, SnapshotMeta } from "../raft/types.ts";
import { isCorrupt } from "../storage/corrupt_file.ts";
import { unlessFull } from "../storage/disk.ts";
import { sameId } from "../storage/snapshot_format.ts";
import type { SnapshotReader } from "../storage/store.ts";
import {
  type Chunk,
  chunkCodec,
  FrameKind,
  type Offer,
  offerCodec,
  plausible,
  refusedCodec,
  unknownKind,
  type Wanted,
  wantedCodec,
} from "./frames.ts";
import type { Replica } from "./replica.ts";
import type { ReplicaContext } from "./replica_context.ts";
import { SnapshotTask } from "./snapshot_task.ts";

/** A snapshot on its way here. */
interface Incoming {
  readonly task: SnapshotTask;
  /**
   * Who sends it, and its bytes in all. Another replica's snapshot of the same entry may have other
   * bytes: its release may write states differently, and a state need not be exact (`isExact`).
   */
  readonly from: ReplicaId;
  readonly size: number;
  /** The disk works on it: what comes meanwhile is ignored, and repeated by the leader. */
  busy: boolean;
  /** Ends the watch for entries that make it useless. */
  readonly unwatch: () => void;
}

interface Outgoing {
  readonly replica: Replica;
  readonly to: ReplicaId;
  readonly reader: SnapshotReader;
  readonly term: number;
  /** The log behind the snapshot may be trimmed again. */
  readonly release: () => void;
  /** The frame to repeat while nothing returns. */
  lastFrame: Packable;
  /** Offset of the chunk in it; null: it is the offer. */
  sentOffset: number | null;
  repeats: number;
  timer: Timer;
}

/** Time to the first repeat of a frame; it doubles with each one up to the longest. */
const REPEAT_MS = 300;
const LONGEST_REPEAT_MS = 1_200;
const REPEATS_BEFORE_GIVING_UP = 6;
/** A group takes no snapshot for this long after the disk could not. */
const PAUSE_MS = 3_000;
/** A follower that refused is not offered one for this long: an offer opens the file. */
const REFUSED_MS = 1_000;

export class SnapshotTransfers {
  private readonly outgoing = new Map<string, Outgoing>();
  /** At most one incoming snapshot per group: a newer one replaces it. */
  private readonly incoming = new Map<string, Incoming>();
  /** Groups whose snapshot found no room, and until when none is taken for them. */
  private readonly pausedUntilMs = new Map<string, number>();
  /** Transfers that the follower refused, and until when it is not offered another. */
  private readonly refusedUntilMs = new Map<string, number>();

  constructor(private readonly context: ReplicaContext<Replica>) {}

  /** Starts sending the group's base snapshot; ends with `snapshot_sent` into the core. */
  start(replica: Replica, to: ReplicaId): void {
    const key = keyOf(replica.group, to);
    if (this.outgoing.has(key)) return;
    const reader = this.isBefore(this.refusedUntilMs, key) ? null : this.openBase(replica, to);
    if (reader === null) return replica.step({ kind: "snapshot_sent", to, ok: false });
    const { meta, size } = reader;
    const { term } = replica.raft;
    const offer = [FrameKind.snapshotOffer, offerCodec.encode({ term, meta, size })];
    const timer = this.repeatLater(key, 0);
    const release = replica.checkpoints.hold();
    const frame = { lastFrame: offer, sentOffset: null, repeats: 0, timer };
    this.outgoing.set(key, { replica, to, reader, term, release, ...frame });
    this.context.sendFrame(to, replica.group, offer);
  }

  /**
   * The state that a follower needs; null: there is none, it has rotted and is not needed, or it
   * cannot be opened or sent at the moment.
   */
  private openBase(replica: Replica, to: ReplicaId): SnapshotReader | null {
    const meta = replica.checkpoints.base();
    if (meta === null) return null;
    const open = () => replica.store.openSnapshot(meta.last.index);
    return unlessFull(() => this.unlessRotted(replica, to, meta, open), () => null);
  }

  /**
   * What `read` brings from a stored state; null where that has rotted and is not needed, or where
   * no other replica could rebuild this one. Then a later state takes its place when there is one.
   */
  private unlessRotted<T>(
    { group, checkpoints, repair }: Replica,
    to: ReplicaId,
    meta: SnapshotMeta,
    read: () => T,
  ): T | null {
    try {
      return checkpoints.unlessRotted(meta, read);
    } catch (thrown) {
      if (!isCorrupt(thrown) || repair.canBeRebuilt) throw thrown;
      const { clock, logger } = this.context;
      const { message: reason } = thrown;
      logger.error("the state that a new member needs has rotted", { group, reason });
      const key = keyOf(group, to);
      this.refusedUntilMs.set(key, clock.monotonicMs() + REFUSED_MS);
      // While it is sent, nothing is trimmed.
      this.end(key, false);
      checkpoints.canDoWithout(meta.last.index + 1);
      return null;
    }
  }

  /** Ends every transfer of a group that leaves this process. */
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

  /** Takes a frame of a transfer; throws `malformed` for any other. */
  take(from: ReplicaId, replica: Replica, kind: Packable, content: Packable): void {
    if (kind === FrameKind.snapshotOffer) {
      this.onOffer(from, replica, offerCodec.decode(content, "snapshot offer"));
    } else if (kind === FrameKind.snapshotWanted) {
      this.onWanted(from, replica, wantedCodec.decode(content, "snapshot position"));
    } else if (kind === FrameKind.snapshotChunk) {
      this.onChunk(from, replica, chunkCodec.decode(content, "snapshot chunk"));
    } else if (kind === FrameKind.snapshotRefused) {
      this.onRefused(from, replica, refusedCodec.decode(content, "snapshot refusal").index);
    } else throw unknownKind(kind);
  }

  /** A leader offers a snapshot to this replica. */
  private onOffer(from: ReplicaId, replica: Replica, offer: Offer): void {
    const { term, meta, size } = plausible(offer, replica.raft.term);
    const index = meta.last.index;
    if (term < replica.raft.term) return this.refuse(from, replica, index);
    if (replica.appliedIndex >= index) {
      // Already here, perhaps by an earlier transfer whose last answer was lost.
      this.answer(from, replica, { index, offset: size });
      this.tellCore(from, replica, term, meta);
      return;
    }
    const isPaused = this.isBefore(this.pausedUntilMs, replica.group);
    if (isPaused) return this.refuse(from, replica, index);
    let incoming = this.incoming.get(replica.group);
    if (incoming?.busy) return;
    this.whereRoom(from, replica, index, async () => {
      if (incoming === undefined || !goesOn(incoming, from, offer)) {
        this.dropIncoming(replica);
        this.context.reachLevel(levelOf(meta.membership));
        const task = new SnapshotTask(replica.store.beginSnapshot(meta), this.context.clock);
        // Another leader may have sent the entries instead.
        const unwatch = replica.onApplied((applied) => {
          if (applied >= index) this.dropIncoming(replica);
        });
        incoming = { task, from, size, busy: false, unwatch };
        this.incoming.set(replica.group, incoming);
      }
      await this.goOn(from, replica, incoming, { term, size });
    });
  }

  private onChunk(from: ReplicaId, replica: Replica, chunk: Chunk): void {
    const incoming = this.incoming.get(replica.group);
    const { index, offset, bytes, term, size } = plausible(chunk, replica.raft.term);
    // The last answer was lost, or another leader has sent the entries.
    if (replica.appliedIndex >= index) return this.answer(from, replica, { index, offset: size });
    // What there was of it is gone with the process that received it: it has to be offered again.
    if (incoming === undefined) return this.refuse(from, replica, index);
    if (incoming.busy || incoming.from !== from) return;
    if (incoming.task.writer.meta.last.index !== index || term < replica.raft.term) return;
    this.whereRoom(from, replica, index, async () => {
      if (offset === incoming.task.writer.size) incoming.task.write(bytes);
      await this.goOn(from, replica, incoming, chunk);
    });
  }

  /** Asks for the next chunk, or stores the complete snapshot and informs the core. */
  private async goOn(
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
      incoming.busy = false;
    }
    this.answer(from, replica, { index: meta.last.index, offset: task.writer.size });
    if (!complete) return;
    this.dropIncoming(replica);
    this.tellCore(from, replica, term, meta);
  }

  /**
   * Takes in a part of a snapshot. A full disk drops all of it and ends the transfer for now; so
   * does a file that does not read back as it was written.
   */
  private whereRoom(
    from: ReplicaId,
    replica: Replica,
    index: number,
    take: () => Promise<void>,
  ): void {
    take().catch((error) => {
      const { clock, logger, fatal } = this.context;
      const code = error instanceof TrilogError ? error.code : "internal";
      if (code !== "disk_full" && code !== "corrupt") return fatal(error);
      const { group } = replica;
      const { message: reason } = error;
      logger.warn("a snapshot is refused for now", { group, index, reason });
      this.dropIncoming(replica);
      this.pausedUntilMs.set(group, clock.monotonicMs() + PAUSE_MS);
      this.refuse(from, replica, index);
    });
  }

  private isBefore(ends: Map<string, number>, key: string): boolean {
    const endMs = ends.get(key);
    if (endMs === undefined) return false;
    if (this.context.clock.monotonicMs() < endMs) return true;
    ends.delete(key);
    return false;
  }

  private refuse(to: ReplicaId, replica: Replica, index: number): void {
    const refused = refusedCodec.encode({ index });
    this.context.sendFrame(to, replica.group, [FrameKind.snapshotRefused, refused]);
  }

  /** What is stored stays. */
  private dropIncoming({ group }: Replica): void {
    const incoming = this.incoming.get(group);
    this.incoming.delete(group);
    incoming?.unwatch();
    incoming?.task.cancel();
  }

  /** The follower says which byte it wants next; the end means it has all. */
  private onWanted(from: ReplicaId, replica: Replica, { index, offset }: Wanted): void {
    const key = keyOf(replica.group, from);
    const transfer = this.outgoing.get(key);
    if (transfer === undefined || transfer.reader.meta.last.index !== index) return;
    if (isDeposed(transfer)) return this.end(key, false);
    if (offset >= transfer.reader.size) return this.end(key, true);
    // Each repeated frame is answered, too. Were each answer, a repeat would never end.
    if (offset === transfer.sentOffset) return;
    const { reader, term } = transfer;
    const { size } = reader;
    if (transfer.sentOffset === null) {
      const details = { group: replica.group, to: from, index, bytes: size };
      this.context.logger.info("sending a snapshot", details);
    }
    const read = () => reader.read(offset, limits.snapshotChunkBytes);
    const bytes = this.unlessRotted(replica, from, reader.meta, read);
    if (bytes === null) return this.end(key, false);
    const chunk = chunkCodec.encode({ term, index, offset, bytes, size });
    transfer.lastFrame = [FrameKind.snapshotChunk, chunk];
    transfer.sentOffset = offset;
    transfer.repeats = 0;
    transfer.timer.cancel();
    transfer.timer = this.repeatLater(key, 0);
    this.context.sendFrame(from, replica.group, transfer.lastFrame);
  }

  private onRefused(from: ReplicaId, replica: Replica, index: number): void {
    const key = keyOf(replica.group, from);
    if (this.outgoing.get(key)?.reader.meta.last.index !== index) return;
    this.refusedUntilMs.set(key, this.context.clock.monotonicMs() + REFUSED_MS);
    this.end(key, false);
  }

  private answer(to: ReplicaId, replica: Replica, wanted: Wanted): void {
    const body = [FrameKind.snapshotWanted, wantedCodec.encode(wanted)];
    this.context.sendFrame(to, replica.group, body);
  }

  private tellCore(from: ReplicaId, replica: Replica, term: number, meta: SnapshotMeta): void {
    const to = this.context.self;
    const message = { kind: "snapshot_installed", from, to, term, meta } as const;
    replica.step({ kind: "message", message });
  }

  private repeatLater(key: string, repeats: number): Timer {
    const pauseMs = Math.min(REPEAT_MS * 2 ** repeats, LONGEST_REPEAT_MS);
    return this.context.clock.after(pauseMs, () => this.repeat(key));
  }

  private repeat(key: string): void {
    const transfer = this.outgoing.get(key);
    assert(transfer !== undefined, "a transfer's timer ends with it");
    transfer.repeats += 1;
    const isVain = isDeposed(transfer) || transfer.repeats > REPEATS_BEFORE_GIVING_UP;
    if (isVain) return this.end(key, false);
    transfer.timer = this.repeatLater(key, transfer.repeats);
    this.context.sendFrame(transfer.to, transfer.replica.group, transfer.lastFrame);
  }

  /** `ok` null: the group is gone, and its core gets no result. */
  private end(key: string, ok: boolean | null): void {
    const transfer = this.outgoing.get(key);
    if (transfer === undefined) return;
    this.outgoing.delete(key);
    transfer.timer.cancel();
    transfer.reader.close();
    transfer.release();
    if (ok !== null) transfer.replica.step({ kind: "snapshot_sent", to: transfer.to, ok });
  }
}

/** Whether an offer is of the snapshot that is on its way here. */
function goesOn(incoming: Incoming, from: ReplicaId, { meta: { last }, size }: Offer): boolean {
  return incoming.from === from && incoming.size === size &&
    sameId(incoming.task.writer.meta.last, last);
}

function isDeposed({ replica, term }: Outgoing): boolean {
  return !replica.isLeader || replica.raft.term !== term;
}

function keyOf(group: string, to: ReplicaId): string {
  return `${to} ${group}`;
}
