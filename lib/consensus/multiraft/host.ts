/**
 * All replicas of one process. One ticker, one transport and one disk serve every group; what
 * arrives in one turn of the event loop is stepped into the cores first and carried out after, so
 * that a group makes one write and shares one sync however many messages came.
 *
 * A tick reaches only the replicas for which something is due. Quiescent replicas, and those that
 * wait for a turn to campaign, have no ticks at all.
 */

import { type Clock, STRETCH_MS, type Timer } from "../../base/clock.ts";
import { token } from "../../base/codec.ts";
import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL } from "../../base/levels.ts";
import type { Logger } from "../../base/logger.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { Random } from "../../base/prng.ts";
import type { PeerHandler, PeerTransport } from "../net/transport.ts";
import { sparingPauseMs } from "../raft/heartbeat.ts";
import { messageFromWire } from "../raft/message.ts";
import type { Input, Membership, NodeInfo, ProgressStatus, ReplicaId } from "../raft/types.ts";
import { Campaigns } from "./campaigns.ts";
import { stateSumCodec } from "./divergence.ts";
import {
  beatCodec,
  claimCodec,
  entriesCodec,
  FrameKind,
  MessageBodies,
  partsOf,
  plausible,
  PROCESS_GROUP,
  quiesceCodec,
  rangeCodec,
  unknownKind,
} from "./frames.ts";
import { HeartbeatCoalescer } from "./heartbeat_coalescing.ts";
import { crowdPatienceMs, Lateness } from "./lateness.ts";
import { LogMarks } from "./log_marks.ts";
import { RaftEvents } from "./raft_events.ts";
import { Replica } from "./replica.ts";
import type { ReplicaContext } from "./replica_context.ts";
import type { ReplicaOptions } from "./replica_types.ts";
import { Returns } from "./returns.ts";
import { SteadyTime } from "./stamps.ts";
import { SCRUB, Scrub, type ScrubOptions } from "./scrub.ts";
import { SnapshotTransfers } from "./snapshots.ts";
import { SyncPacer } from "./sync_pacer.ts";

export interface HostOptions {
  readonly self: ReplicaId;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly transport: PeerTransport;
  /** Time between Raft heartbeats and between beats, in milliseconds. */
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  /**
   * Groups in which nothing happened for this long stop ticking; default four heartbeats. A crowd
   * of consumers wakes many groups for one claim each: their heartbeats would be most of the load.
   */
  readonly quiesceAfterMs?: number;
  /** How closed segments are read in the background; default {@link SCRUB}. */
  readonly scrub?: ScrubOptions;
  /** Called once, when this process must end: a failed sync, a broken invariant. */
  readonly onFatal: (error: unknown) => void;
  /**
   * Called when the files or the state of one group proved to be wrong, after the group was closed:
   * the others go on. Without it that ends the process.
   */
  readonly onCorrupt?: ((group: string, error: TrilogError) => void) | undefined;
  /**
   * Where a member is dialled from here, the likeliest address first; its address in the membership
   * by default.
   */
  readonly addressesOf?: ((id: ReplicaId, node: NodeInfo) => readonly string[]) | undefined;
  /** Where others dial this process; each peer is sent it when a connection to that peer is made. */
  readonly address?: () => string;
  /** A peer has sent where it listens. */
  readonly onAddress?: (peer: ReplicaId, address: string) => void;
  /** Something of that level is about to be stored; may throw `disk_full`. */
  readonly onLevel?: (level: number) => void;
  /** The level that groups led here get when they are written to; they keep theirs by default. */
  readonly wantedLevel?: ((group: string) => number) | undefined;
  /** A membership was committed and applied here; `previous` is the one applied before it. */
  readonly onMembership?: (group: string, membership: Membership, previous: Membership) => void;
}

export class Host implements PeerHandler {
  readonly self: ReplicaId;
  /** What happened lately in the groups. */
  readonly events: RaftEvents;
  private readonly groups = new Map<string, Replica>();
  /** Replicas whose cores have taken inputs that are not carried out yet. */
  private readonly dirty = new Set<Replica>();
  private readonly unsynced = new Set<Replica>();
  /** Replicas that tick. */
  private readonly active = new Set<Replica>();
  /** Those that began to tick since {@link takeWoken}. */
  private woken = new Set<Replica>();
  /** Processes that have ended, as far as is known. */
  private readonly gone = new Set<ReplicaId>();
  /** Time between two ticks while any replica has them. */
  private readonly tickMs: number;
  private readonly lateness: Lateness;
  private readonly beats: HeartbeatCoalescer;
  private readonly campaigns: Campaigns<Replica>;
  private readonly returns = new Returns((replica) => this.beats.wake(replica));
  private readonly marks: LogMarks;
  private readonly transfers: SnapshotTransfers;
  private readonly pacer: SyncPacer;
  private readonly context: ReplicaContext<Replica>;
  /** When each peer's process last sent a frame, and when this one started. */
  private readonly heardMs = new Map<ReplicaId, number>();
  private readonly startedMs: number;
  private nextTick: Timer | null = null;
  private turnScheduled = false;
  private stopped = false;
  /** Frames for groups that are not here, and frames that made no sense. */
  readonly refused = { unknownGroup: 0, malformed: 0 };

  constructor(private readonly options: HostOptions) {
    const { self, clock, random, logger, transport, heartbeatMs, electionTimeoutMs } = options;
    const { quiesceAfterMs = QUIESCE_HEARTBEATS * heartbeatMs, scrub = SCRUB } = options;
    this.self = self;
    this.events = new RaftEvents(clock);
    this.startedMs = clock.monotonicMs();
    this.pacer = new SyncPacer(clock);
    this.tickMs = Math.max(MIN_TICK_MS, heartbeatMs / TICKS_PER_HEARTBEAT);
    const longestPatienceMs = PATIENCE_TIMEOUTS * electionTimeoutMs;
    this.lateness = new Lateness(this.tickMs, longestPatienceMs, this.startedMs);
    this.marks = new LogMarks(this.active, this.tickMs);
    this.context = this.replicaContext();
    this.transfers = new SnapshotTransfers(this.context);
    const shared = {
      isGone: (id: ReplicaId) => this.gone.has(id),
      activate: (replica: Replica) => this.activate(replica),
      deactivate: (replica: Replica) => this.active.delete(replica),
    };
    const countGroups = () => this.groups.size;
    this.campaigns = new Campaigns({ ...shared, self, electionTimeoutMs, countGroups });
    this.beats = new HeartbeatCoalescer(self, {
      ...shared,
      logger,
      random,
      crowdMs: () => this.lateness.crowdMs,
      silentMs: this.context.silentMs,
      settled: (replica) => this.campaigns.forget(replica),
      countAwake: () => this.active.size,
      nowMs: () => clock.monotonicMs(),
      send: this.context.sendFrame,
      replica: (group) => this.groups.get(group),
    }, { beatMs: heartbeatMs, timeoutMs: electionTimeoutMs, quiesceAfterMs });
    transport.setHandler(this);
    this.tickLater();
    new Scrub(this.context, this.groups, scrub, () => this.stopped).stepIn();
  }

  /** Starts a group's replica on an opened store; see `openSegmentLog`. */
  open(options: ReplicaOptions): Replica {
    if (this.groups.has(options.group)) {
      throw new TrilogError("internal", `Cannot open group ${options.group}: it is open already`);
    }
    const observer = this.events.observer(options.group, options.observer);
    const replica = new Replica(this.context, { ...options, observer });
    this.groups.set(options.group, replica);
    this.campaigns.opened(replica.awakeSinceMs);
    this.activate(replica);
    this.context.markDirty(replica);
    return replica;
  }

  /**
   * Closes a group's replica and its store; its files stay. The members that depend on it hear of
   * it: those that it led, or its leader, need not wait for a timeout. Where the group itself ends
   * (`groupEnds`), they must not elect another leader for it.
   */
  close(group: string, groupEnds: boolean = false): void {
    const replica = this.groups.get(group);
    if (replica === undefined) return;
    if (!groupEnds) this.announceGone(replica);
    this.groups.delete(group);
    this.dirty.delete(replica);
    this.unsynced.delete(replica);
    this.active.delete(replica);
    this.woken.delete(replica);
    this.beats.forgetGroup(replica);
    this.campaigns.forget(replica);
    this.returns.forget(replica);
    this.transfers.forgetGroup(replica);
    replica.close();
  }

  private announceGone({ group, raft: { leader, membership } }: Replica): void {
    const led = leader === this.self || leader === null;
    for (const id of led ? Object.keys(membership.nodes) : [leader]) {
      if (id !== this.self) this.sendGone(id, group);
    }
  }

  private sendGone(to: ReplicaId, group: string): void {
    this.options.transport.send(to, group, [FrameKind.gone, null]);
  }

  replica(group: string): Replica | undefined {
    return this.groups.get(group);
  }

  replicas(): MapIterator<Replica> {
    return this.groups.values();
  }

  /** Whether {@link takeWoken} has any. */
  get hasWoken(): boolean {
    return this.woken.size > 0;
  }

  /** Replicas that were opened or woke since the last call. */
  takeWoken(): ReadonlySet<Replica> {
    const { woken } = this;
    this.woken = new Set();
    return woken;
  }

  /** Closes every group. The transport is its owner's. */
  stop(): void {
    this.stopped = true;
    for (const group of [...this.groups.keys()]) this.closeAnyhow(group);
  }

  /**
   * What a log could not make durable when it was closed was never acknowledged. A disk that has
   * failed says so again here, when the reason is known already and the other groups wait.
   */
  private closeAnyhow(group: string): void {
    try {
      this.close(group);
    } catch (thrown) {
      const reason = String(thrown);
      this.options.logger.warn("a group did not close cleanly", { group, reason });
    }
  }

  // What the network brings.

  frame(from: ReplicaId, group: string, body: Packable): void {
    if (this.stopped) return;
    const nowMs = this.options.clock.monotonicMs();
    this.heardMs.set(from, nowMs);
    try {
      // What follows is judged after the time in which this process did not run is discounted.
      if (this.lateness.isLate(nowMs)) this.tick();
      if (group === PROCESS_GROUP) this.takeProcessFrame(from, body);
      else this.takeGroupFrame(from, group, body, nowMs);
    } catch (error) {
      if (!(error instanceof TrilogError)) {
        this.fatal(error);
      } else if (error.code === "malformed") {
        this.refused.malformed += 1;
        this.options.logger.warn("refused a frame", { from, group, reason: error.message });
      } else if (error.code === "disk_full") {
        this.options.logger.warn("no room for what was received", { from, group });
      } else this.guarded(() => this.groupFailed(group, error));
    }
  }

  connected(peer: ReplicaId): void {
    const { address, logger, transport } = this.options;
    logger.debug("connected", { peer });
    this.gone.delete(peer);
    if (address !== undefined) {
      transport.send(peer, PROCESS_GROUP, [FrameKind.address, address()]);
    }
  }

  unreachable(peer: ReplicaId): void {
    if (this.stopped) return;
    this.options.logger.debug("unreachable", { peer });
    this.gone.add(peer);
    this.campaigns.lost(peer);
    this.beats.lost(peer);
    for (const replica of this.groups.values()) {
      if (replica.raft.likelyLeader === peer) replica.step({ kind: "peer_unreachable", peer });
    }
  }

  private takeProcessFrame(from: ReplicaId, body: Packable): void {
    const [kind, content] = partsOf(body);
    const nowMs = this.options.clock.monotonicMs();
    if (kind === FrameKind.beat) {
      this.beats.onBeat(from, beatCodec.decode(content, "beat"), nowMs);
    } else if (kind === FrameKind.beatReply) {
      this.beats.onBeatReply(from, beatCodec.decode(content, "beat reply"), nowMs);
    } else if (kind === FrameKind.address) {
      this.options.onAddress?.(from, token.decode(content, "address"));
    } else throw unknownKind(kind);
  }

  private takeGroupFrame(from: ReplicaId, group: string, body: Packable, nowMs: number): void {
    const replica = this.groups.get(group);
    const [kind, content] = partsOf(body);
    if (replica === undefined) {
      this.refused.unknownGroup += 1;
      if (kind === FrameKind.quiesce) this.sendGone(from, group);
      if (kind === FrameKind.raft) this.campaigns.heardAhead(from, nowMs);
      return;
    }
    switch (kind) {
      case FrameKind.raft: {
        const message = plausible(messageFromWire(from, this.self, content), replica.raft.term);
        replica.step({ kind: "message", message });
        if (message.kind === "vote_request") this.campaigns.asked(message, replica, nowMs);
        break;
      }
      case FrameKind.quiesce:
        this.beats.onQuiesce(from, replica, quiesceCodec.decode(content, "quiesce"), nowMs);
        break;
      case FrameKind.gone:
        if (replica.isLeader || replica.raft.leader === from) {
          replica.step({ kind: "peer_unreachable", peer: from });
        }
        break;
      case FrameKind.opened:
        replica.questions.answer(from);
        // It has no leader yet, or was missed while its group rested.
        if (replica.isLeader) this.returns.opened(replica, nowMs);
        else this.campaigns.memberOpened(replica);
        break;
      case FrameKind.acknowledged:
        replica.questions.take(from, claimCodec.decode(content, "acknowledgement"));
        break;
      case FrameKind.entriesWanted:
        replica.repair.answer(from, rangeCodec.decode(content, "wanted entries"));
        break;
      case FrameKind.entries: {
        const { first, entries } = entriesCodec.decode(content, "entries");
        replica.repair.take(from, first, entries);
        break;
      }
      case FrameKind.stateSum:
        replica.divergence.take(from, stateSumCodec.decode(content, "state checksum"));
        break;
      case FrameKind.wake:
        this.beats.wake(replica, from);
        break;
      default:
        this.transfers.take(from, replica, kind, content);
    }
  }

  // Turns and ticks.

  private replicaContext(): ReplicaContext<Replica> {
    const { clock, random, logger, transport } = this.options;
    const bodies = new MessageBodies();
    return {
      self: this.self,
      clock,
      time: new SteadyTime(clock),
      random,
      logger,
      sendMessage: (group, message) =>
        transport.send(message.to, group, bodies.bodyOf(group, message)),
      sendFrame: (to, group, body) => transport.send(to, group, body),
      markDirty: (replica) => {
        this.dirty.add(replica);
        this.scheduleTurn();
      },
      markUnsynced: (replica) => {
        this.unsynced.add(replica);
        this.scheduleTurn();
      },
      lateness: this.lateness,
      wake: (replica, input) => this.beats.wake(replica, input && senderOf(input)),
      restsWith: (replica, member) => this.beats.restsWith(replica, member),
      startSnapshotTransfer: (replica, to) => this.transfers.start(replica, to),
      membershipChanged: (membership) => this.noteAddresses(membership),
      membershipCommitted: (replica, membership, previous) =>
        this.options.onMembership?.(replica.group, membership, previous),
      reachLevel: (level) => this.options.onLevel?.(level),
      wantedLevel: (group) => this.options.wantedLevel?.(group) ?? FIRST_LEVEL,
      addressOf: (id, node) => this.options.addressesOf?.(id, node)[0] ?? node.address,
      silentMs: (id) => clock.monotonicMs() - (this.heardMs.get(id) ?? this.startedMs),
      failed: (replica, error) => this.guarded(() => this.groupFailed(replica.group, error)),
      fatal: (error) => this.fatal(error),
    };
  }

  /** When a member was last heard by a leader here, for people: at rest by its replies to beats. */
  memberHeardMs({ id, lastHeardMs }: ProgressStatus): number | null {
    return lastHeardMs === null ? null : Math.max(lastHeardMs, this.beats.repliedMs(id));
  }

  private noteAddresses(membership: Membership): void {
    for (const [id, node] of Object.entries(membership.nodes)) {
      if (id === this.self) continue;
      const [address, ...others] = this.options.addressesOf?.(id, node) ?? [node.address];
      this.options.transport.setAddress(id, address, others);
    }
  }

  private scheduleTurn(): void {
    if (this.turnScheduled || this.stopped) return;
    this.turnScheduled = true;
    this.options.clock.nextTurn(() => {
      // What comes up within the turn is part of it: only what it leaves needs another.
      this.guarded(() => this.turn());
      this.turnScheduled = false;
      if (this.dirty.size > 0 || this.unsynced.size > 0) this.scheduleTurn();
    });
  }

  /**
   * Carries out what the cores want and starts one sync per group that wrote. After a stretch the
   * rest is left to the next turn, so that what was queued leaves, frames are read and ticks come.
   */
  private turn(): void {
    const { clock } = this.options;
    const endMs = clock.monotonicMs() + STRETCH_MS;
    const isAlone = this.dirty.size === 1;
    do {
      for (const replica of [...this.dirty]) {
        this.dirty.delete(replica);
        this.process(replica);
        if (clock.monotonicMs() < endMs || this.dirty.size === 0) continue;
        return this.startSyncs(isAlone);
      }
      if (this.dirty.size === 0) this.startSyncs(isAlone);
    } while (this.dirty.size > 0);
  }

  private process(replica: Replica): void {
    try {
      replica.process();
    } catch (error) {
      return this.groupFailed(replica.group, error);
    }
    if (replica.raft.leader !== null) this.campaigns.found(replica);
    replica.tickDueMs = Math.min(replica.tickDueMs, replica.nextTickMs);
  }

  /** Wrong files and wrong states concern one group; anything else is about the whole process. */
  private groupFailed(group: string, error: unknown): void {
    const { onCorrupt } = this.options;
    const isOfGroup = error instanceof TrilogError && OF_ONE_GROUP.includes(error.code);
    if (!isOfGroup || onCorrupt === undefined) throw error;
    this.closeAnyhow(group);
    onCorrupt(group, error);
  }

  /** `isAlone`: this turn carried out one replica only. */
  private startSyncs(isAlone: boolean): void {
    const waiting = [...this.unsynced].filter((replica) => replica.wantsSync);
    this.unsynced.clear();
    const [first] = waiting;
    if (waiting.length === 1 && this.pacer.maySyncNow()) {
      if (isAlone && !first.isLeader) this.syncNow(first);
      else this.options.clock.nextTurn(() => this.syncNow(first));
    } else for (const replica of waiting) this.pacer.track(replica.syncLater());
  }

  /**
   * Waits for the disk. A leader does so only when what its turn has to say is on its way: the
   * followers' disks must work at the same time as this one, not after it. A follower has nothing to
   * say before.
   */
  private syncNow(replica: Replica): void {
    if (this.stopped || !replica.wantsSync) return;
    this.guarded(() => this.pacer.timed(() => replica.syncNow()));
  }

  /** While all rest only beats are due, and rarer ones: to wake costs more than a beat. */
  private tickLater(): void {
    const { clock } = this.options;
    const rests = this.active.size === 0 && this.campaigns.isIdle;
    const delayMs = Math.max(this.tickMs, rests ? sparingPauseMs(this.options) : 0);
    this.lateness.plannedMs = delayMs;
    this.nextTick = clock.after(clock.sharedDelay?.(delayMs) ?? delayMs, () => {
      this.nextTick = null;
      if (this.stopped) return;
      this.guarded(() => this.tick());
      this.tickLater();
    });
  }

  /** A replica ticks from now on. */
  private activate(replica: Replica): void {
    replica.tickDueMs = -Infinity;
    const isFirst = this.active.size === 0;
    this.active.add(replica);
    this.woken.add(replica);
    if (!isFirst || this.nextTick === null) return;
    // While all rested the next tick was a long time off.
    this.nextTick.cancel();
    this.tickLater();
  }

  /** A leader's heartbeats leave within the tick, before the bulk work of the next turn. */
  private tick(): void {
    const { clock, electionTimeoutMs } = this.options;
    const nowMs = clock.monotonicMs();
    this.marks.tick(nowMs);
    const starvation = this.lateness.tick(nowMs);
    this.lateness.crowdMs = crowdPatienceMs(this.groups.size, electionTimeoutMs);
    this.campaigns.tick(nowMs, starvation !== undefined);
    this.returns.tick(nowMs, electionTimeoutMs + this.lateness.crowdMs);
    for (const replica of this.active) if (nowMs >= replica.tickDueMs) this.tickOne(replica, nowMs);
    this.beats.tick(nowMs, starvation);
  }

  private tickOne(replica: Replica, nowMs: number): void {
    const quiet = !this.dirty.has(replica);
    if (quiet && this.beats.tryQuiesce(replica, nowMs)) return;
    const held = replica.raft.isCampaignDue(nowMs) && !this.campaigns.mayBegin(replica, nowMs);
    replica.step({ kind: "tick", held });
    replica.tickDueMs = replica.nextTickMs;
    if (quiet && this.dirty.delete(replica)) this.process(replica);
  }

  private guarded(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.fatal(error);
    }
  }

  private fatal(error: unknown): void {
    if (this.stopped) return;
    this.stopped = true;
    this.options.onFatal(error);
  }
}

/** The process that an input comes from or is about. */
function senderOf(input: Input): ReplicaId | null {
  if (input.kind === "message") return input.message.from;
  return input.kind === "peer_unreachable" ? input.peer : null;
}

/** Codes of errors that end one replica: rot, files that were put back, a state that diverged. */
const OF_ONE_GROUP: readonly ErrorCode[] = ["corrupt", "rolled_back", "diverged"];
/** Quiet for so many heartbeats, a group becomes quiescent. */
const QUIESCE_HEARTBEATS = 4;
/** Timeouts grow by at most this many election timeouts while the processor is short. */
const PATIENCE_TIMEOUTS = 2;
const MIN_TICK_MS = 2;
const TICKS_PER_HEARTBEAT = 5;
