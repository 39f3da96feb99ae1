/**
 * This module implements one server of a replicated service by connecting the Raft core to storage,
 * a network and the service. Each input is handled in one synchronous step. The core processes it,
 * its output is persisted, sent and applied, and only then is the next input accepted.
 *
 * The core is the Raft algorithm without any I/O (`Raft` in lib/consensus/raft/raft.ts).
 */

import { assert } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { TrilogError } from "../../base/errors.ts";
import { HIGHEST_LEVEL } from "../../base/levels.ts";
import { EMBEDDED_CHECKSUMS_LEVEL, FIRST_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import { oncePerTurn } from "../../base/async/periodic.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { systemRandom } from "../../base/system_random.ts";
import { Raft } from "../raft/raft.ts";
import {
  type Entry,
  EntryKind,
  type Fetch,
  type HardState,
  type InitialState,
  type Input,
  type Membership,
  type Message,
  type Ready,
  type ReplicaId,
  type SnapshotMeta,
  type TermRun,
} from "../raft/types.ts";
import type { Base, NumberedLog } from "./numbered_log.ts";
import type { Persister } from "./persister.ts";
import { checkedState, checkSnapshot, LOST_STATE_ADVICE } from "./state_frames.ts";
import type { ApplyMessage, Peer, ServerOptions, ServerState, StartResult } from "./types.ts";
import {
  decodeCall,
  decodeResponse,
  decodeState,
  encodeCall,
  encodeRecord,
  encodeResponse,
} from "./wire.ts";

/** The interval between ticks of the core. */
const TICK_MS = 10;
/** The number of obsolete bytes that the stored state may contain before it is rewritten. */
const SLACK_BYTES = 1024;
/** A snapshot gets the time that it needs at this rate before it is sent again. */
const SNAPSHOT_BYTES_PER_MS = 1_000;
const RESPONSE_KINDS: readonly string[] = [
  "vote_response",
  "append_response",
  "heartbeat_response",
];

/**
 * Creates and starts server number `me` of `peers.length` servers. `persister` holds what this
 * server wrote before it was restarted. `apply` receives the committed commands and snapshots in
 * order. It is called from within the server's step and must not throw, but it may call `start` and
 * `snapshot`.
 *
 * A server that starts with a snapshot applies it first. Throws `malformed` if the persister does
 * not contain a server's intact state. lib/consensus/embedded/README.md has a complete program.
 */
export function make(
  peers: readonly Peer[],
  me: number,
  persister: Persister,
  apply: (message: ApplyMessage) => void,
  options: ServerOptions = {},
): RaftServer {
  return new RaftServer(peers, me, persister, apply, options);
}

/** One server of a Raft cluster. Use {@link make} to create it. */
export class RaftServer {
  private readonly id: ReplicaId;
  private readonly clock: Clock;
  private readonly electionTimeoutMs: number;
  private readonly level: number;
  private readonly membership: Membership;
  private readonly raft: Raft;
  private readonly log: NumberedLog;
  private hardState: HardState;
  /** The number of the last command that was delivered to the service. */
  private applied: number;
  /**
   * Whether the service has received the snapshot that this server started with, or there is none.
   */
  private restored: boolean;
  private ticker: Timer;
  /**
   * Schedules processing for the next event-loop turn, so that the commands of one turn are sent
   * together.
   */
  private readonly scheduleProcessing: () => void;
  private applying = false;
  private killed = false;
  /**
   * The size of the state at its last rewrite, and the size appended since. The first write is
   * always a rewrite, because a crash may have left a partial record at the end, and records that
   * were appended after it would be unreadable.
   */
  private replacedBytes = 0;
  private appendedBytes = Infinity;
  /** The responses produced while handling the current call. */
  private responses: Message[] = [];
  /** The snapshot from another server that is being offered to the core. */
  private offeredSnapshot: { readonly base: Base; readonly bytes: Uint8Array } | null = null;
  /** For each server with snapshots in flight, the timeout of the next snapshot sent to it. */
  private readonly snapshotTimeoutsMs = new Map<ReplicaId, number>();
  private readonly snapshotTimers = new Set<Timer>();
  /** The checksum of the stored snapshot, or null if it is unknown. */
  private snapshotChecksum: number | null;
  /** A snapshot that the service submitted from within `apply`. */
  private pendingSnapshot: { readonly index: number; readonly bytes: Uint8Array } | null = null;

  /** @internal */
  constructor(
    private readonly peers: readonly Peer[],
    me: number,
    private readonly persister: Persister,
    private readonly apply: (message: ApplyMessage) => void,
    options: ServerOptions,
  ) {
    const { electionTimeoutMs = 500, heartbeatMs = 65, leaseMs = 0, clockErrorRatio = 0.01 } =
      options;
    this.level = checkLevel(options.level ?? FIRST_LEVEL);
    this.clock = options.clock ?? systemClock;
    this.scheduleProcessing = oncePerTurn(this.clock, () => this.processReady());
    this.electionTimeoutMs = electionTimeoutMs;
    this.id = String(me);
    this.membership = membershipOf(peers.length);
    const stored = decodeState(persister.readState());
    if (stored.isEmpty && options.restart) {
      const reason = `its persister is empty. ${LOST_STATE_ADVICE}`;
      throw new TrilogError("malformed", `Cannot restart server ${me}: ${reason}`);
    }
    ({ hard: this.hardState, log: this.log, snapshotChecksum: this.snapshotChecksum } = stored);
    if (this.snapshotChecksum !== null) this.readSnapshot();
    this.applied = this.log.base.commands;
    this.restored = this.log.base.last.index === 0;
    this.raft = new Raft(
      {
        id: this.id,
        electionTimeoutMs,
        heartbeatMs,
        leaseMs,
        clockErrorRatio,
        maxAppendBytes: limits.appendBytes,
        maxInflightMessages: limits.inflightMessages,
        maxInflightBytes: limits.inflightBytes,
        maxUncommittedBytes: limits.uncommittedBytes,
        entryCacheBytes: limits.entryCacheBytes,
        diskStallMs: Infinity,
      },
      this.initialState(),
      options.random ?? systemRandom,
    );
    // With this record, a server that has run can be told from one that has lost its disk.
    if (stored.isEmpty) this.rewrite();
    this.ticker = this.clock.after(0, () => this.tick());
  }

  /**
   * Proposes `command` and returns at once. The result holds the number that the command will have,
   * or has `isLeader` false if this server is not the leader. The command may still be lost if
   * leadership changes, and another command is then applied with that number. Throws `overloaded`
   * if too much data is uncommitted, and `shutting_down` after `kill`.
   */
  start(command: Uint8Array): StartResult {
    if (this.killed) throw new TrilogError("shutting_down", "Cannot start command: server killed");
    const { term, isLeader } = this.getState();
    if (!isLeader) return { index: 0, term, isLeader };
    const before = this.raft.lastIndex;
    const timeMs = this.clock.wallMs();
    this.step({ kind: "propose", requestId: 0, data: new Uint8Array(command), timeMs });
    if (this.raft.lastIndex === before) {
      throw new TrilogError(
        "overloaded",
        "Cannot start command: too much data is waiting to be committed",
      );
    }
    this.scheduleProcessing();
    // The entries that the core has not yet passed to `log` were all proposed by this method, so
    // they are all commands.
    const index = this.log.commands + this.raft.lastIndex - this.log.last.index;
    return { index, term, isLeader };
  }

  /** Returns the current term, and whether this server believes that it is the leader. */
  getState(): ServerState {
    return { term: this.raft.term, isLeader: !this.killed && this.raft.role === "leader" };
  }

  /**
   * Whether the service may answer a read from its local state right now, without contacting
   * another server. This requires that the server is the leader, has a valid lease and has applied
   * all committed commands. It is always false without {@link ServerOptions.leaseMs}.
   */
  mayRead(): boolean {
    if (this.killed || this.log.commandsAt(this.raft.commitIndex) > this.applied) return false;
    return this.raft.leaseValid(this.clock.monotonicMs());
  }

  /**
   * Stores the service's state after the applied command `index` and discards the log up to that
   * command. A snapshot that is older than the current one is ignored. Throws `invalid_argument` if
   * the command has not been applied. Throws `storage_full` if the state exceeds
   * 256 MiB, because it is sent to other servers as one message.
   */
  snapshot(index: number, bytes: Uint8Array): void {
    if (index > this.applied) {
      const reason = `command ${index} is not applied`;
      throw new TrilogError("invalid_argument", `Cannot take snapshot: ${reason}`);
    }
    if (bytes.length > limits.wholeSnapshotBytes) {
      const reason = `its ${bytes.length} bytes exceed the limit of ${limits.wholeSnapshotBytes}`;
      throw new TrilogError("storage_full", `Cannot take snapshot: ${reason}`);
    }
    if (this.killed) return;
    this.pendingSnapshot = { index, bytes: new Uint8Array(bytes) };
    if (!this.applying) this.processReady();
  }

  /**
   * Handles a request that another server sent through {@link Peer.call}. Throws `malformed` if the
   * bytes are not a valid request, and `shutting_down` after `kill`. A non-member is ignored.
   */
  handle(request: Uint8Array): Uint8Array {
    if (this.killed) throw new TrilogError("shutting_down", "Cannot answer call: server killed");
    const call = decodeCall(this.id, request);
    this.responses = [];
    const { from } = call.kind === "message" ? call.message : call;
    if (!this.membership.voters.includes(from)) return encodeResponse(undefined);
    if (call.kind === "message") this.step(call);
    else {
      this.offeredSnapshot = call;
      const installed = { from, to: this.id, term: call.term, meta: this.metaOf(call.base) };
      this.step({ kind: "message", message: { kind: "snapshot_installed", ...installed } });
    }
    this.processReady();
    this.offeredSnapshot = null;
    return encodeResponse(this.responses.find((response) => response.to === from));
  }

  /** Stops the server permanently. It no longer applies, sends or writes anything. */
  kill(): void {
    this.killed = true;
    this.ticker.cancel();
    for (const timer of this.snapshotTimers) timer.cancel();
  }

  private tick(): void {
    this.ticker = this.clock.after(TICK_MS, () => this.tick());
    this.step({ kind: "tick" });
    this.processReady();
  }

  private step(input: Input): void {
    this.raft.step(input, this.clock.monotonicMs());
  }

  /**
   * Processes the core's output until there is none left. If the persister or the service throws,
   * the server is killed, because it must not continue from state that was not stored or applied.
   */
  private processReady(): void {
    if (this.killed) return;
    try {
      if (!this.restored) this.applySnapshot();
      this.compact();
      while (!this.killed) {
        const ready = this.raft.takeReady();
        if (ready === null) return;
        this.handleReady(ready);
      }
    } catch (thrown) {
      this.kill();
      throw thrown;
    }
  }

  private handleReady(ready: Ready): void {
    this.persist(ready);
    for (const message of ready.messages) this.send(message);
    for (const message of ready.messagesAfterSync) this.send(message);
    for (const to of ready.snapshotsToSend) this.sendSnapshot(to);
    // Entries are applied before the sync is reported to the core. Reporting it could make the core
    // append a no-op. The service may call `start` from `apply`, and `start` assumes that all new
    // entries in the core are commands.
    if (ready.snapshot !== null) this.applySnapshot();
    this.applyEntries(ready.committed);
    if (ready.mustSync) this.step({ kind: "synced", sequence: ready.sequence });
    for (const fetch of ready.fetches) this.fetch(fetch);
    this.compact();
  }

  /** Persists the changes in a Ready. */
  private persist(ready: Ready): void {
    const { hardState, snapshot, entries } = ready;
    if (hardState !== null) this.hardState = hardState;
    if (snapshot !== null) {
      const { base, bytes } = this.offeredSnapshot!;
      assert(base.last.index === snapshot.last.index, "the snapshot adopted is the one offered");
      this.log.rebase(base);
      this.log.append(entries);
      return this.rewrite(bytes);
    }
    this.log.append(entries);
    if (hardState === null && entries.length === 0) return;
    const bytes = encodeRecord(null, hardState, entries, this.level);
    if (this.appendedBytes + bytes.length > 2 * this.replacedBytes + SLACK_BYTES) {
      return this.rewrite();
    }
    this.persister.append(bytes);
    this.appendedBytes += bytes.length;
  }

  /** Rewrites the whole state without its obsolete records. */
  private rewrite(snapshot?: Uint8Array): void {
    let bytes = encodeRecord(this.log.base, this.hardState, this.log.entries, this.level);
    if (snapshot !== undefined) this.snapshotChecksum = null;
    if (this.level >= EMBEDDED_CHECKSUMS_LEVEL) {
      this.snapshotChecksum ??= crc32c(snapshot ?? this.readSnapshot());
      bytes = checkedState(this.snapshotChecksum, bytes);
    }
    this.persister.replace(bytes, snapshot);
    this.replacedBytes = bytes.length;
    this.appendedBytes = 0;
  }

  /** Every read is checked, so that damage reaches neither the service nor another server. */
  private readSnapshot(): Uint8Array {
    const snapshot = this.persister.readSnapshot();
    checkSnapshot(snapshot, this.snapshotChecksum);
    return snapshot;
  }

  private send(message: Message): void {
    if (RESPONSE_KINDS.includes(message.kind)) this.responses.push(message);
    else this.call(message.to, encodeCall({ kind: "message", message }, this.level));
  }

  /** Calls a peer and passes its response to the core. A call without a response has no effect. */
  private async call(to: ReplicaId, request: Uint8Array): Promise<boolean> {
    const bytes = await this.peers[Number(to)].call(request);
    if (bytes === null || this.killed) return false;
    const message = decodeResponse(to, this.id, bytes);
    if (message === null) return false;
    this.step({ kind: "message", message });
    this.processReady();
    return true;
  }

  /**
   * Sends the latest snapshot as one message. A call may hang for a long time, so the transfer is
   * reported to the core as failed after a timeout. Concurrent transfers to one server slow each
   * other down, so the timeout doubles with each further transfer.
   */
  private sendSnapshot(to: ReplicaId): void {
    const request = encodeCall({
      kind: "snapshot",
      from: this.id,
      term: this.raft.term,
      base: this.log.base,
      bytes: this.readSnapshot(),
    }, this.level);
    const timeoutMs = this.snapshotTimeoutsMs.get(to) ??
      this.electionTimeoutMs + Math.floor(request.length / SNAPSHOT_BYTES_PER_MS);
    this.snapshotTimeoutsMs.set(to, 2 * timeoutMs);
    let open = true;
    const close = (ok: boolean) => {
      if (!open || this.killed) return;
      open = false;
      timer.cancel();
      this.snapshotTimers.delete(timer);
      this.step({ kind: "snapshot_sent", to, ok });
      this.processReady();
    };
    const timer = this.clock.after(timeoutMs, () => close(false));
    this.snapshotTimers.add(timer);
    this.call(to, request).then((ok) => {
      this.snapshotTimeoutsMs.delete(to);
      close(ok);
    });
  }

  private applySnapshot(): void {
    const { commands, last } = this.log.base;
    this.restored = true;
    this.applied = commands;
    const snapshot = new Uint8Array(this.readSnapshot());
    this.deliver({ kind: "snapshot", index: commands, term: last.term, snapshot });
  }

  private applyEntries(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    for (const { index, term, kind, data } of entries) {
      if (kind !== EntryKind.command || this.killed) continue;
      this.applied += 1;
      assert(
        this.applied === this.log.commandsAt(index),
        "commands are applied in order",
        "inOrder",
      );
      const command = new Uint8Array(data);
      this.deliver({ kind: "command", index: this.applied, term, command });
    }
    this.step({ kind: "applied", index: entries[entries.length - 1].index });
  }

  private deliver(message: ApplyMessage): void {
    this.applying = true;
    try {
      this.apply(message);
    } finally {
      this.applying = false;
    }
  }

  /** Reads entries that the core has evicted from its cache. */
  private fetch({ to, from, maxBytes }: Fetch): void {
    const entries: Entry[] = [];
    let bytes = 0;
    for (let entry = this.log.entryAt(from); entry !== undefined;) {
      bytes += entry.data.length;
      if (entries.length > 0 && bytes > maxBytes) break;
      entries.push(entry);
      entry = this.log.entryAt(entry.index + 1);
    }
    this.step({ kind: "fetched", to, entries });
  }

  /** Discards the part of the log that the service's snapshot covers. */
  private compact(): void {
    if (this.pendingSnapshot === null || this.killed) return;
    const { index, bytes } = this.pendingSnapshot;
    this.pendingSnapshot = null;
    const entry = this.log.commandEntry(index);
    if (entry === undefined) return;
    const { index: position, term, timeMs } = entry;
    const base = { last: { index: position, term }, timeMs, commands: index };
    this.log.rebase(base);
    this.rewrite(bytes);
    this.step({ kind: "compacted", snapshot: this.metaOf(base) });
  }

  private metaOf({ last, timeMs }: Base): SnapshotMeta {
    return { last, timeMs, membership: this.membership };
  }

  private initialState(): InitialState {
    const { base, entries, last } = this.log;
    const termRuns: TermRun[] = base.last.index > 0 ? [[base.last.term, base.last.index]] : [];
    for (const { term, index } of entries) {
      if (termRuns[termRuns.length - 1]?.[0] !== term) termRuns.push([term, index]);
    }
    return {
      hardState: this.hardState,
      snapshot: base.last.index > 0 ? this.metaOf(base) : null,
      applied: base.last.index,
      last: { index: last.index, term: last.term },
      termRuns,
      lastTimeMs: entries[entries.length - 1]?.timeMs ?? base.timeMs,
      memberships: [],
      baseMembership: this.membership,
    };
  }
}

/** Returns a membership in which all servers vote and each id is the server's index. */
function membershipOf(count: number): Membership {
  const voters = Array.from({ length: count }, (_, position) => String(position));
  const nodes = Object.fromEntries(voters.map((id) => [id, { name: id, address: id }]));
  return { voters: voters.sort(), outgoing: [], learners: [], learnersNext: [], nodes };
}

/** Throws `unsupported_version` for a feature level that this release does not support. */
function checkLevel(level: number): number {
  if (Number.isInteger(level) && level >= FIRST_LEVEL && level <= HIGHEST_LEVEL) return level;
  const reason =
    `this release supports feature levels ${FIRST_LEVEL} to ${HIGHEST_LEVEL}, but level ` +
    `${level} was requested`;
  throw new TrilogError("unsupported_version", `Cannot start server: ${reason}`);
}
