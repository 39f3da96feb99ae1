/**
 * Makes what this broker hosts as the managers want it: takes in assignments, has `reconcile.ts`
 * plan, and carries the plan out piece by piece, so that a thousand new replicas do not keep the
 * ones that serve waiting. Nothing depends on a plan being finished: it is made again all the time.
 */

import { Chores } from "../../base/chores.ts";
import { sleep, STRETCH_MS, type Timer } from "../../base/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { every } from "../../base/periodic.ts";
import type { AssignedReplica, Assignments } from "../protocol/mod.ts";
import type { Membership, RaftStatus, ReplicaId } from "../../consensus/raft/types.ts";
import { NO_MEMBERS } from "../../consensus/raft/membership.ts";
import { leadingOf, settledOf } from "./leading.ts";
import { type BrokerContext, rebuild } from "./rebuilding.ts";
import { type Action, type HostedGroup, isReleased, reconcile } from "./reconcile.ts";
import type { Hosted, ServedPartition } from "./served_partition.ts";
import { succeed } from "./succession.ts";

export interface SteeringOptions extends BrokerContext {
  readonly logger: Logger;
  readonly electionTimeoutMs: number;
  /** The managers should hear from this broker before its next heartbeat. */
  readonly onNews: () => void;
  /** The disk has failed while a replica was closed. */
  readonly onFailed: (error: unknown) => void;
}

/** How often leaderships are looked at, and how often what has changed is reconciled. */
const LOOK_MS = 100;
const RECONCILE_MS = 500;
/** For so many partitions more, news is told one look later. */
const PARTITIONS_A_LOOK = 1_000;
/** Everything is reconciled at least so often: members come and go while partitions rest. */
const RECONCILE_ALL_MS = 5_000;
/** The same after a time that found nothing to do. */
const RECONCILE_SETTLED_MS = 15_000;
/** So many new replicas take part at a time: to name them writes a file, however many there are. */
const ADMITTED_TOGETHER = 64;
/** A timer that fires so much too late shows that the process has enough to do. */
const LATE_MS = 10;
const LONGEST_PAUSE_MS = 50;
/** However busy the process is, creating and removing replicas goes on after this time. */
const LONGEST_REST_MS = 100;

/** What is remembered of a partition while this process runs. */
interface Memory {
  /** Term that this replica leads in, or 0. */
  ledTerm: number;
  ledSinceMs: number;
  /** Index of the last settled membership that was noticed, or 0. */
  settledIndex: number;
  transferredMs: number;
}

/** A leader of less than this age stays, and hands over no more often than this. */
const SETTLE_MS = 1_000;
const TRANSFER_PAUSE_MS = 5_000;
/** Each is an election: when a broker returns, thousands may be due. */
const MOST_HAND_OVERS = 64;

export class Steering {
  /** Elections of partitions that this broker has won since it started. */
  leaderships = 0;
  private readonly memories = new WeakMap<ServedPartition, Memory>();
  /** New groups that have a replica here, and who is to lead them first. */
  private readonly founded: (readonly [groupId: string, firstLeader: ReplicaId])[] = [];
  private running = false;
  /** Whether new replicas are about to take part. */
  private admitting = false;
  private reconciledMs = -Infinity;
  /** The next time for all, and the version of the assignments that left nothing to do. */
  private allDueMs = -Infinity;
  private settledVersion = -1;
  /** How many were closed here until the last look. */
  private closings = 0;
  /** Leaderships that may still be handed over in this round. */
  private handOvers = 0;
  /** Partitions that were not at rest since they were last reconciled. */
  private readonly changed = new Set<ServedPartition>();
  /** Those that have not rested since the last look: most are idle. */
  readonly awake = new Set<ServedPartition>();
  private busyLooks = 0;
  /** When each partition at rest last woke. */
  private readonly resting = new WeakMap<ServedPartition, number>();
  private hasNews = false;
  private toldMs = -Infinity;
  private stopped = false;
  private looks: Timer | null = null;
  private readonly rebuilding: Chores;
  private readonly succession: Chores;

  constructor(private readonly options: SteeringOptions) {
    const { logger } = options;
    this.rebuilding = new Chores(logger, "a rotted replica has to wait for its group");
    this.succession = new Chores(logger, "a replica cannot go on in the next epoch yet", "warn");
  }

  start(): void {
    this.looks = every(this.options.clock, LOOK_MS, () => this.look());
  }

  stop(): void {
    this.stopped = true;
    this.looks?.cancel();
  }

  /** How many looks have found a partition that did not rest; null: the last one did. */
  get activity(): number | null {
    return this.awake.size > 0 ? null : this.busyLooks;
  }

  /** Takes in newer assignments. */
  take(assignments: Assignments): void {
    if (!this.options.assignments.take(assignments)) return;
    this.refuseClients();
    this.reconcileSoon();
  }

  /**
   * Deleting many replicas takes a while. A client that knows only a topic that was deleted must not
   * write to it meanwhile: a topic of the same name may be there already.
   */
  private refuseClients(): void {
    const { self, hosting, assignments } = this.options;
    for (const { groupId, epoch } of this.tombstones()) {
      const { notes, partition } = hosting.get(groupId)!;
      const wanted = assignments.replica(groupId);
      if (isReleased(self, wanted, epoch, notes.epoch)) partition?.close();
    }
  }

  private look(): void {
    const nowMs = this.options.clock.monotonicMs();
    const { hosting } = this.options;
    for (const partition of hosting.woken()) this.awake.add(partition);
    if (this.awake.size > 0) this.busyLooks += 1;
    for (const partition of this.awake) {
      const isOpen = hosting.get(partition.groupId)?.partition === partition;
      if (!isOpen || this.isAtRest(partition)) {
        this.awake.delete(partition);
        continue;
      }
      this.changed.add(partition);
      if (this.noticeChange(partition, nowMs)) this.hasNews = true;
    }
    // One that was closed may have to begin again.
    if (hosting.closings !== this.closings) this.settledVersion = -1;
    this.closings = hosting.closings;
    if (this.tellNews(nowMs) || nowMs - this.reconciledMs >= RECONCILE_MS) this.reconcileSoon();
  }

  /** Whether it did. A heartbeat looks through all partitions: among thousands, news is gathered. */
  private tellNews(nowMs: number): boolean {
    const pauseMs = Math.floor(this.options.hosting.size / PARTITIONS_A_LOOK) * LOOK_MS;
    if (!this.hasNews || nowMs - this.toldMs < pauseMs) return false;
    this.hasNews = false;
    this.toldMs = nowMs;
    this.options.onNews();
    return true;
  }

  /** Whether nothing has happened in a partition since the last look. */
  private isAtRest(partition: ServedPartition): boolean {
    const { quiescent, awakeSinceMs, waitsForTurn } = partition.replica;
    if (waitsForTurn) return this.memoryOf(partition).ledTerm === 0;
    if (!quiescent) return false;
    if (this.resting.get(partition) === awakeSinceMs) return true;
    this.resting.set(partition, awakeSinceMs);
    return false;
  }

  /** Whether the managers should hear of this partition at once. */
  private noticeChange(partition: ServedPartition, nowMs: number): boolean {
    const { replica } = partition;
    const memory = this.memoryOf(partition);
    const ledTerm = replica.isLeader ? replica.raft.term : 0;
    let news = false;
    if (ledTerm !== memory.ledTerm) {
      if (ledTerm !== 0 && !replica.status().readReady) return false;
      memory.ledTerm = ledTerm;
      memory.ledSinceMs = nowMs;
      news = ledTerm !== 0;
      this.leaderships += Number(news);
    }
    if (ledTerm === 0) {
      // Fetches that wait here are answered with the leader's address.
      partition.wakeAll();
      return false;
    }
    const settled = settledOf(replica.status());
    if (settled !== null && settled.index !== memory.settledIndex) {
      memory.settledIndex = settled.index;
      news = true;
    }
    return news;
  }

  private memoryOf(partition: ServedPartition): Memory {
    let memory = this.memories.get(partition);
    if (memory === undefined) {
      memory = { ledTerm: 0, ledSinceMs: 0, settledIndex: 0, transferredMs: -Infinity };
      this.memories.set(partition, memory);
    }
    return memory;
  }

  private reconcileSoon(): void {
    this.reconciledMs = this.options.clock.monotonicMs();
    if (this.running || this.stopped) return;
    this.running = true;
    this.run().catch(this.options.onFailed).finally(() => this.running = false);
  }

  /**
   * Plans and acts. What is quick comes first; making and removing replicas takes long, so others
   * get their turn after each stretch, and after a while the plan is made again.
   */
  private async run(): Promise<void> {
    const { clock, hosting } = this.options;
    for (let finished = false; !finished && !this.stopped;) {
      const { current: assignments } = this.options.assignments;
      const plannedMs = clock.monotonicMs();
      const plan = this.plan(assignments, plannedMs);
      this.handOvers = MOST_HAND_OVERS;
      for (const action of plan.filter(isQuick)) this.attempt(action);
      finished = true;
      let stretchMs = clock.monotonicMs();
      const slow = plan.filter((one) => !isQuick(one)).sort(removalsFirst)
        .map((action) => ({ action, meant: hosting.get(action.groupId) }));
      for (const { action, meant } of slow) {
        // During a pause another replica may have taken the place of the one that the plan saw.
        if (hosting.get(action.groupId) !== meant) continue;
        if (!this.attempt(action)) return await this.admit();
        const busyMs = clock.monotonicMs() - stretchMs;
        if (busyMs < STRETCH_MS) continue;
        // Their files are synced while the next ones are made.
        const isDue = hosting.waiting >= ADMITTED_TOGETHER;
        if (isDue && !this.admitting) void this.admit();
        await this.pause(busyMs);
        stretchMs = clock.monotonicMs();
        finished = assignments === this.options.assignments.current &&
          stretchMs - plannedMs < RECONCILE_MS;
        if (!finished || this.stopped) break;
      }
      await this.admit();
    }
  }

  /** What is to be done; as long as nothing is left of the last time, for what has changed alone. */
  private plan(assignments: Assignments, nowMs: number): readonly Action[] {
    const { self, hosting } = this.options;
    const changed = [...this.changed];
    this.changed.clear();
    const isPart = this.settledVersion === assignments.version &&
      nowMs < this.allDueMs;
    if (isPart) {
      const hosted = changed.map(({ groupId }) => hosting.get(groupId))
        .filter((one) => one !== undefined);
      const replicas = hosted.map(({ notes }) => this.options.assignments.replica(notes.groupId))
        .filter((one) => one !== undefined);
      return reconcile(self, { replicas, tombstones: [] }, this.hostedGroups(hosted, nowMs));
    }
    const wanted = { replicas: assignments.replicas, tombstones: this.tombstones() };
    const plan = reconcile(self, wanted, this.hostedGroups([...hosting.all()], nowMs));
    this.allDueMs = nowMs + (plan.length === 0 ? RECONCILE_SETTLED_MS : RECONCILE_ALL_MS);
    this.settledVersion = plan.every(isQuick) ? assignments.version : -1;
    this.closeOutlived();
    return plan;
  }

  /** Replicas that were made so far take part from then on, and lead where that is preferred. */
  private async admit(): Promise<void> {
    const { hosting, assignments } = this.options;
    const founded = this.founded.splice(0);
    this.admitting = true;
    try {
      await hosting.admit(({ groupId, epoch }) => assignments.replica(groupId)?.epoch === epoch);
      if (this.stopped) return;
      // Those that were made while this admission waited for the one before may be part of it.
      const later = this.founded.splice(0);
      this.founded.push(...later.filter(([groupId]) => hosting.get(groupId) === undefined));
      for (const [groupId, firstLeader] of [...founded, ...later]) {
        const replica = hosting.get(groupId)?.partition?.replica;
        if (replica === undefined) continue;
        replica.firstLeader = firstLeader;
        if (firstLeader === this.options.self) replica.step({ kind: "campaign" });
      }
    } catch (thrown) {
      const reason = toTrilogError(thrown).message;
      this.options.logger.warn("new replicas cannot take part yet", { reason });
    } finally {
      this.admitting = false;
    }
  }

  /**
   * Leaves the process to messages and heartbeats for as long as it was kept from them, and longer
   * while they are late: groups that lose their leaders over it make more work than they save.
   * `busyMs` is elapsed time, which includes any time for which the process was suspended.
   */
  private async pause(busyMs: number): Promise<void> {
    const { clock } = this.options;
    const endMs = clock.monotonicMs() + LONGEST_REST_MS;
    for (let pauseMs = Math.min(busyMs, LONGEST_REST_MS);;) {
      const startMs = clock.monotonicMs();
      await sleep(clock, pauseMs);
      const nowMs = clock.monotonicMs();
      const lateMs = nowMs - startMs - pauseMs;
      if (lateMs < LATE_MS || nowMs >= endMs) return;
      pauseMs = Math.min(lateMs * 2, LONGEST_PAUSE_MS);
    }
  }

  /** False where going on makes no sense for now. */
  private attempt(action: Action): boolean {
    try {
      this.carryOut(action);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      this.options.logger.warn("could not do what is wanted", {
        action: action.kind,
        group: action.groupId,
        reason: error.message,
      });
      return error.code !== "disk_full";
    }
    return true;
  }

  /** A tombstone is about the replica that was there when it was made, not about a later one. */
  private tombstones(): Assignments["tombstones"] {
    const { version, tombstones } = this.options.assignments.current;
    return tombstones.filter(({ groupId }) => {
      const hosted = this.options.hosting.get(groupId);
      return hosted !== undefined && hosted.notes.assignedVersion < version;
    });
  }

  private hostedGroups(hosted: readonly Hosted[], nowMs: number): HostedGroup[] {
    const { electionTimeoutMs } = this.options;
    return hosted.map(({ notes: { groupId, epoch }, partition }) => {
      const led = partition === null ? null : leadingOf(partition, nowMs, electionTimeoutMs);
      if (led !== null) wakeForNew(partition!, led.status);
      return { groupId, epoch, open: partition !== null, leading: led?.leading ?? null };
    });
  }

  /** A replica of an epoch that was given up must not go on serving; its files stay. */
  private closeOutlived(): void {
    const { hosting, assignments } = this.options;
    for (const hosted of hosting.all()) {
      const wanted = assignments.replica(hosted.notes.groupId);
      if (wanted !== undefined && wanted.epoch > hosted.notes.epoch) hosting.close(hosted);
    }
  }

  private carryOut(action: Action): void {
    const { options } = this;
    const { self, hosting, assignments } = options;
    const { groupId: group } = action;
    const hosted = hosting.get(group);
    const assigned = assignments.replica(group);
    if (hosted === undefined) {
      if (action.kind === "create") this.create(assigned!);
      return;
    }
    switch (action.kind) {
      case "open":
        if (hosted.notes.state !== "quarantined") return hosting.open(hosted);
        if (!assigned?.replicas.includes(self)) return;
        return this.rebuilding.begin(() => rebuild(options, hosted, assigned), group, { group });
      case "succeed":
        return this.succession.begin(() => succeed(options, hosted, assigned!), group, { group });
      case "give_up":
        return hosting.giveUp(hosted);
      case "delete":
        return hosting.delete(hosted);
      case "change_members":
        return this.changeMembers(hosted.partition!, action.voters, action.learners);
      case "transfer_leadership":
        return this.transferLeadership(hosted.partition!, action.to);
    }
  }

  private create(assigned: AssignedReplica): void {
    const { groupId, bootstrap, founders } = assigned;
    if (assigned.begun) return this.options.hosting.recordLost(assigned);
    if (bootstrap) this.founded.push([groupId, founders[0]]);
    this.options.hosting.make({
      ...assigned,
      bootstrap: bootstrap ? this.firstMembership(founders) : null,
      assignedVersion: this.options.assignments.version,
      rejoinFence: bootstrap
        ? { index: 0, term: 0 }
        : { index: assigned.membershipIndex, term: assigned.leaderTerm },
    });
  }

  private firstMembership(founders: readonly ReplicaId[]): Membership {
    const voters = [...founders].sort();
    const nodes = Object.fromEntries(voters.map((id) => [id, this.options.assignments.nodeOf(id)]));
    return { ...NO_MEMBERS, voters, nodes };
  }

  private changeMembers(
    partition: ServedPartition,
    voters: readonly ReplicaId[],
    learners: readonly ReplicaId[],
  ): void {
    if (partition.changingMembers) return;
    partition.changingMembers = true;
    const { replica } = partition;
    const { logger, assignments } = this.options;
    const known = replica.raft.membership.nodes;
    const nodes = Object.fromEntries(
      [...voters, ...learners].map((id) => [id, assignments.nodeOf(id, known[id])]),
    );
    const fields = {
      partition: partition.label,
      voters: voters.map((id) => nodes[id].name).join(","),
      learners: learners.map((id) => nodes[id].name).join(","),
    };
    logger.info("changing the members of a partition", fields);
    replica.changeMembers({ voters, learners, nodes }).catch((thrown) => {
      logger.debug("members not changed yet", { ...fields, reason: toTrilogError(thrown).message });
    }).finally(() => {
      partition.changingMembers = false;
    });
  }

  private transferLeadership(partition: ServedPartition, to: ReplicaId): void {
    const memory = this.memoryOf(partition);
    const nowMs = this.options.clock.monotonicMs();
    const isTooSoon = memory.ledTerm === 0 || nowMs - memory.ledSinceMs < SETTLE_MS ||
      nowMs - memory.transferredMs < TRANSFER_PAUSE_MS;
    if (isTooSoon || this.handOvers === 0) {
      this.changed.add(partition);
      return;
    }
    this.handOvers -= 1;
    memory.transferredMs = nowMs;
    this.options.logger.debug("handing over to the preferred leader", {
      partition: partition.label,
      to: this.options.assignments.nodeOf(to).name,
    });
    partition.replica.transferLeadership(to);
  }
}

/**
 * A group whose only voter has everything rests, perhaps before a new member has made its replica, or
 * while that was restarted. It hears of its leader, and catches up, when the group speaks again.
 */
function wakeForNew(
  { replica }: ServedPartition,
  { membership, progress, last }: RaftStatus,
): void {
  const isNew = progress.some(({ id, lastHeardMs, match }) =>
    membership.learners.includes(id) && (lastHeardMs === null || match < last.index)
  );
  if (isNew && replica.quiescent) replica.readBarrier().catch(() => {});
}

/** On a full disk nothing is made until something was removed. */
function removalsFirst(left: Action, right: Action): number {
  return Number(right.kind === "delete") - Number(left.kind === "delete");
}

function isQuick({ kind }: Action): boolean {
  return kind === "change_members" || kind === "transfer_leadership";
}
