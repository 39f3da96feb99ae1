/**
 * This harness runs several Raft cores in one process. Nothing happens automatically. The test
 * advances time, delivers messages, acts as the disk and the state machine, and crashes nodes. All
 * invariants are checked before and after every step.
 */

import { assert } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { ClusterInvariants } from "../../../lib/consensus/raft/cluster_invariants.ts";
import { checkReady, checkState, checkTransition } from "../../../lib/consensus/raft/invariants.ts";
import { Raft } from "../../../lib/consensus/raft/raft.ts";
import type {
  Entry,
  Index,
  Input,
  MembershipTarget,
  Message,
  Outcome,
  RaftOptions,
  RaftStatus,
  Ready,
  ReplicaId,
  SnapshotMeta,
} from "../../../lib/consensus/raft/types.ts";
import {
  type Durable,
  ELECTION_MS,
  emptyDisk,
  initialOf,
  membershipOf,
  optionsOf,
  persist,
} from "./disks.ts";

export class TestNode {
  readonly id: ReplicaId;
  raft!: Raft;
  /** The Readys that were taken but are not yet durable, oldest first. */
  unsynced: Ready[] = [];
  /** The committed entries that have not been reported as applied. */
  unapplied: Entry[] = [];
  fetches: Ready["fetches"][number][] = [];
  snapshotsToSend: ReplicaId[] = [];
  /** All entries that this incarnation has applied, in order. */
  applied: Entry[] = [];
  outcomes: Outcome[] = [];
  alive = true;

  constructor(readonly options: RaftOptions, public disk: Durable) {
    this.id = options.id;
  }

  get status(): RaftStatus {
    return this.raft.status();
  }

  outcome(requestId: number): Outcome | undefined {
    return this.outcomes.findLast((outcome) => outcome.requestId === requestId);
  }
}

export interface ClusterOptions {
  readonly voters?: readonly ReplicaId[];
  readonly learners?: readonly ReplicaId[];
  /** The nodes that start empty, outside the membership. */
  readonly emptyNodes?: readonly ReplicaId[];
  readonly options?: Partial<RaftOptions>;
  readonly optionsById?: Readonly<Record<ReplicaId, Partial<RaftOptions>>>;
  readonly seed?: number;
  readonly disks?: Readonly<Record<ReplicaId, Durable>>;
}

export class Cluster {
  nowMs = 0;
  readonly nodes: Map<ReplicaId, TestNode> = new Map();
  /** The messages in flight, oldest first. */
  network: Message[] = [];
  readonly invariants = new ClusterInvariants();
  readonly random: Prng;
  /** The directed links that drop all messages, as `from>to`. */
  readonly cut: Set<string> = new Set();
  /** The clock rates of the nodes whose clocks do not run at the speed of `nowMs`. */
  readonly clockRates: Map<ReplicaId, number> = new Map();
  onReady: (node: TestNode, ready: Ready) => void = () => {};
  onDeliver: (message: Message) => void = () => {};
  private requests = 0;
  /** For each read, the highest commit index of any node when the read was requested. */
  private readonly commitAtRead: Map<number, Index> = new Map();

  constructor(setup: ClusterOptions = {}) {
    const voters = setup.voters ?? ["1", "2", "3"];
    const learners = setup.learners ?? [];
    const membership = membershipOf(voters, learners);
    this.random = new Prng(setup.seed ?? 1);
    for (const id of [...voters, ...learners, ...(setup.emptyNodes ?? [])]) {
      const disk = setup.disks?.[id] ??
        emptyDisk(setup.emptyNodes?.includes(id) ? membershipOf([]) : membership);
      const options = optionsOf(id, { ...setup.options, ...setup.optionsById?.[id] });
      const node = new TestNode(options, disk);
      this.nodes.set(id, node);
      this.seedInvariants(node);
      this.boot(node);
    }
  }

  /** Reports a node's initial log to the invariant checker, as if it had been written earlier. */
  private seedInvariants(node: TestNode): void {
    this.invariants.started(node.id, initialOf({ ...node.disk, entries: [] }));
    this.invariants.onReady(node.id, {
      sequence: 0,
      hardState: null,
      mustSync: true,
      snapshot: null,
      entries: node.disk.entries,
      messages: [],
      messagesAfterSync: [],
      committed: [],
      fetches: [],
      snapshotsToSend: [],
      outcomes: [],
    });
  }

  private boot(node: TestNode): void {
    const initial = initialOf(node.disk);
    node.raft = new Raft(node.options, initial, this.random.fork());
    this.invariants.started(node.id, initial);
    checkState(node.status);
  }

  node(id: ReplicaId): TestNode {
    return this.nodes.get(id)!;
  }

  status(id: ReplicaId): RaftStatus {
    return this.node(id).status;
  }

  /** Passes one input to one node. */
  step(id: ReplicaId, input: Input): void {
    const node = this.node(id);
    if (!node.alive) return;
    const before = node.status;
    node.raft.step(input, this.nowMs * (this.clockRates.get(id) ?? 1));
    const after = node.status;
    checkState(after);
    checkTransition(before, after, input);
    this.invariants.observe(after);
  }

  /** Takes a node's Ready. Its messages go to the network, and the rest waits for the test. */
  take(id: ReplicaId): Ready | null {
    const node = this.node(id);
    if (!node.alive) return null;
    const ready = node.raft.takeReady();
    if (ready === null) return null;
    const status = node.status;
    checkState(status);
    checkReady(ready, status);
    this.invariants.onReady(id, ready);
    this.invariants.observe(status);
    this.send(ready.messages);
    if (ready.mustSync) node.unsynced.push(ready);
    else {
      this.invariants.synced(id, ready);
      this.send(ready.messagesAfterSync);
    }
    if (ready.snapshot !== null) {
      node.unapplied = [];
      node.applied = [];
    }
    node.unapplied.push(...ready.committed);
    node.fetches.push(...ready.fetches);
    node.snapshotsToSend.push(...ready.snapshotsToSend);
    node.outcomes.push(...ready.outcomes);
    this.checkReads(ready.outcomes);
    this.onReady(node, ready);
    return ready;
  }

  /** Checks that each read sees everything that was committed when it was requested. */
  private checkReads(outcomes: readonly Outcome[]): void {
    for (const outcome of outcomes) {
      if (outcome.kind !== "readable") continue;
      const floor = this.commitAtRead.get(outcome.requestId)!;
      assert(outcome.index >= floor, `a read at ${outcome.index} misses commit ${floor}`);
    }
  }

  private send(messages: readonly Message[]): void {
    for (const message of messages) {
      if (!this.cut.has(`${message.from}>${message.to}`)) this.network.push(message);
    }
  }

  /** Completes the sync of the oldest `count` Readys. */
  sync(id: ReplicaId, count = Infinity): void {
    const node = this.node(id);
    const done = node.unsynced.splice(0, Math.min(count, node.unsynced.length));
    if (done.length === 0) return;
    for (const ready of done) {
      persist(node.disk, ready);
      this.invariants.synced(id, ready);
      this.send(ready.messagesAfterSync);
    }
    this.step(id, { kind: "synced", sequence: done[done.length - 1].sequence });
  }

  /** Applies all of a node's committed entries. */
  apply(id: ReplicaId): void {
    const node = this.node(id);
    const entries = node.unapplied.splice(0);
    if (entries.length === 0) return;
    node.applied.push(...entries);
    this.step(id, { kind: "applied", index: entries[entries.length - 1].index });
  }

  /** Completes a node's pending fetches. */
  fetch(id: ReplicaId): void {
    const node = this.node(id);
    for (const { to, from, maxBytes } of node.fetches.splice(0)) {
      const entries: Entry[] = [];
      let bytes = 0;
      for (const entry of node.disk.entries) {
        if (entry.index < from) continue;
        bytes += entry.data.length;
        if (entries.length > 0 && bytes > maxBytes) break;
        entries.push(entry);
      }
      this.step(id, { kind: "fetched", to, entries: entries[0]?.index === from ? entries : [] });
    }
  }

  /** Completes a node's snapshot transfers, which succeed if `ok` is true. */
  sendSnapshots(id: ReplicaId, ok = true): void {
    const node = this.node(id);
    for (const to of node.snapshotsToSend.splice(0)) {
      const { snapshot } = node.disk;
      const arrives = ok && snapshot !== null && (this.nodes.get(to)?.alive ?? false) &&
        !this.cut.has(`${id}>${to}`);
      if (arrives) {
        const installed = { from: id, to, term: node.status.term, meta: snapshot };
        this.step(to, { kind: "message", message: { kind: "snapshot_installed", ...installed } });
      }
      this.step(id, { kind: "snapshot_sent", to, ok: arrives });
    }
  }

  deliver(message: Message): void {
    const node = this.nodes.get(message.to);
    if (node === undefined || this.cut.has(`${message.from}>${message.to}`)) return;
    if (!node.alive) return;
    this.onDeliver(message);
    this.step(message.to, { kind: "message", message });
  }

  /** Delivers a message that the test fabricated. */
  receive(message: Message): void {
    this.invariants.recordResponse(message);
    this.step(message.to, { kind: "message", message });
  }

  /** Returns the terms of a node's durable log, from its first index on. */
  terms(id: ReplicaId): number[] {
    return this.node(id).disk.entries.map((entry) => entry.term);
  }

  /**
   * Delivers the messages in flight that `filter` selects, in order, but not the messages that they
   * cause.
   */
  deliverAll(filter: (message: Message) => boolean = () => true): number {
    const now = this.network.filter(filter);
    this.network = this.network.filter((message) => !filter(message));
    for (const message of now) this.deliver(message);
    return now.length;
  }

  /** Drops the messages in flight that `filter` selects. */
  drop(filter: (message: Message) => boolean = () => true): void {
    this.network = this.network.filter((message) => !filter(message));
  }

  /** Takes one Ready from each of these nodes and syncs it. */
  store(...ids: readonly ReplicaId[]): void {
    for (const id of ids) {
      this.take(id);
      this.sync(id);
    }
  }

  /**
   * Processes Readys, syncs, applies and messages until nothing is left to do. Time does not
   * advance.
   */
  settle(ids: readonly ReplicaId[] = [...this.nodes.keys()]): void {
    const among = (message: Message) => ids.includes(message.to);
    for (let turn = 0; turn < 10_000; turn += 1) {
      let busy = false;
      for (const id of ids) {
        this.doHostWork(id);
        while (this.take(id) !== null) {
          busy = true;
          this.doHostWork(id);
        }
      }
      if (this.deliverAll(among) === 0 && !busy) return;
    }
    throw new Error("the cluster does not settle");
  }

  /** Performs all of the host's pending work for a node. */
  private doHostWork(id: ReplicaId): void {
    this.sync(id);
    this.apply(id);
    this.fetch(id);
    this.sendSnapshots(id);
  }

  /** Advances time tick by tick, and settles the cluster after each tick. */
  advance(durationMs: number, ids?: readonly ReplicaId[], tickMs = 5): void {
    const end = this.nowMs + durationMs;
    while (this.nowMs < end) {
      this.nowMs = Math.min(end, this.nowMs + tickMs);
      for (const id of ids ?? this.nodes.keys()) this.step(id, { kind: "tick" });
      this.settle(ids);
    }
  }

  static ledBy(id: ReplicaId, setup: ClusterOptions = {}): Cluster {
    const cluster = new Cluster(setup);
    cluster.elect(id);
    return cluster;
  }

  /** Advances time and ticks only this node. */
  tickAfter(delayMs: number, id: ReplicaId): void {
    this.nowMs += delayMs;
    this.step(id, { kind: "tick" });
  }

  /** Makes a node the leader by letting its timer expire first. */
  elect(id: ReplicaId): void {
    for (let attempts = 0; attempts < 100 && this.status(id).role !== "leader"; attempts += 1) {
      this.tickAfter(2 * ELECTION_MS, id);
      this.settle();
    }
    assert(this.status(id).role === "leader", `node ${id} becomes leader`);
  }

  leader(): TestNode | undefined {
    const leaders = [...this.nodes.values()].filter((node) =>
      node.alive && node.status.role === "leader"
    );
    return leaders.sort((left, right) => right.status.term - left.status.term)[0];
  }

  propose(id: ReplicaId, text: string): number {
    const requestId = ++this.requests;
    this.step(id, { kind: "propose", requestId, data: utf8(text), timeMs: 1_000 + this.nowMs });
    return requestId;
  }

  read(id: ReplicaId): number {
    this.requests += 1;
    const commits = [...this.nodes.values()].map((node) => node.status.commit);
    this.commitAtRead.set(this.requests, Math.max(...commits));
    this.step(id, { kind: "read", requestId: this.requests });
    return this.requests;
  }

  change(id: ReplicaId, next: MembershipTarget): number {
    this.requests += 1;
    this.step(id, { kind: "change_members", requestId: this.requests, next, timeMs: 0 });
    return this.requests;
  }

  /** Disconnects a node from all others in both directions. */
  isolate(id: ReplicaId): void {
    for (const other of this.nodes.keys()) {
      if (other === id) continue;
      this.cut.add(`${id}>${other}`);
      this.cut.add(`${other}>${id}`);
    }
    this.drop((message) => message.from === id || message.to === id);
  }

  heal(): void {
    this.cut.clear();
  }

  /** Stops a node and discards everything that was not synced. */
  crash(id: ReplicaId): void {
    const node = this.node(id);
    node.alive = false;
    node.unsynced = [];
    node.unapplied = [];
    node.applied = [];
    node.fetches = [];
    node.snapshotsToSend = [];
  }

  restart(id: ReplicaId): void {
    if (this.node(id).alive) this.crash(id);
    this.node(id).alive = true;
    this.boot(this.node(id));
  }

  /** Compacts a node's log up to an applied and durable index. */
  compact(id: ReplicaId, index: Index): void {
    const node = this.node(id);
    const at = node.disk.entries.findIndex((entry) => entry.index === index);
    assert(at >= 0 && index <= node.status.applied, "only what is durable and applied is cut");
    const { term, timeMs } = node.disk.entries[at];
    const { memberships, baseMembership } = initialOf(node.disk);
    const membership = memberships.findLast((change) => change.index <= index)?.membership ??
      baseMembership;
    const meta: SnapshotMeta = { last: { index, term }, timeMs, membership };
    node.disk.snapshot = meta;
    node.disk.entries = node.disk.entries.slice(at + 1);
    this.invariants.compacted(id, meta.last);
    this.step(id, { kind: "compacted", snapshot: meta });
  }
}
