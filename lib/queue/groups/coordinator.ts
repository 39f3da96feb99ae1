/**
 * The leader of a home of groups: hands out jobs, and records their outcomes. All that workers
 * have reported since the last turn makes one entry; a job leaves for its worker when the entry is
 * committed, so no other leader can hand it out as well.
 *
 * A coordinator lives as long as one leadership. Its memory (who has what, what was read ahead) can
 * be made anew from the tables, and is, where an entry did not get through.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/msgpack.ts";
import { every, type Repeated, whileNeeded } from "../../base/periodic.ts";
import {
  type Delivery,
  FULL_TABLE,
  type WorkAnswer,
  type WorkJob,
  type WorkRequest,
} from "../protocol/work.ts";
import { type ChangeKind, LaneChanges } from "./changes.ts";
import { encodeCommand, type HomeCommand } from "./commands.ts";
import { DeadLetters } from "./dead_letters.ts";
import { Enrolment } from "./enrolment.ts";
import { HandOuts } from "./hand_outs.ts";
import { Lapses } from "./lapses.ts";
import { LaneSupply, type Messages } from "./lane_supply.ts";
import { type HomeLeadership, isOfDeletedTopic } from "./leadership.ts";
import { type Lane, longestLeaseMs, type WorkGroup } from "./machine.ts";
import { fateOf, USUAL_SETTINGS } from "./work_rules.ts";
import { jobOf, Worker, Workers } from "./workers.ts";

export interface CoordinatorOptions extends HomeLeadership {
  readonly messages: Messages;
  /** Gives the entry's index, too. */
  readonly propose: (command: Uint8Array) => Promise<{ index: number; answer: Packable }>;
  /** Resolves when it is certain that no other broker led the home at the time of the call. */
  readonly barrier: () => Promise<unknown>;
}

/** A change that no worker asked for. */
interface Order {
  readonly lane: number;
  readonly kind: ChangeKind;
  readonly from: number;
  readonly to: number;
  readonly resolve: () => void;
  readonly reject: (reason: unknown) => void;
}

interface Ask {
  readonly request: WorkRequest;
  /** The same for requests that the same jobs would do for. */
  readonly wants: string;
  readonly worker: Worker;
  readonly endMs: number;
  readonly isGone: () => boolean;
  readonly jobs: WorkJob[];
  bytes: number;
  readonly resolve: (answer: WorkAnswer) => void;
  readonly reject: (reason: unknown) => void;
}

/** How often the leader looks for jobs that are due and workers that are silent. */
const LOOK_EVERY_MS = 50;
/**
 * After a turn with so many requests the next one waits for what the network has at that moment: more
 * share an entry then.
 */
const MANY_ASKS = 8;
/** Messages that could not be read are asked for again after so long. */
const READ_PAUSE_MS = 200;

export class Coordinator {
  readonly handOuts = new HandOuts();
  private readonly workers = new Workers();
  private readonly supplies = new Map<number, LaneSupply>();
  /** Groups with new settings: what was read ahead for them goes by the old ones. */
  private readonly altered = new Set<string>();
  /** Not looked at yet. */
  private readonly arrived: Ask[] = [];
  /** Those that wait for jobs. */
  private readonly waiting: Ask[] = [];
  private readonly orders: Order[] = [];
  private readonly deadLetters: DeadLetters;
  private busy = false;
  /** Something has come since the last turn began. */
  private isWanted = false;
  private scheduled = false;
  private stopped = false;
  /** The last turn had many requests. */
  private isCrowded = false;
  private readonly lapses: Lapses;
  private readonly enrolment: Enrolment;
  private turnCount = 0;
  private readonly looks: Repeated;

  constructor(private readonly options: CoordinatorOptions) {
    const { clock, machine } = options;
    const run = (command: HomeCommand) => this.run(command);
    const { workers } = this;
    this.lapses = new Lapses({ ...options, run, workers, lookEveryMs: LOOK_EVERY_MS });
    this.enrolment = new Enrolment({ ...options, run, onSet: (group) => this.altered.add(group) });
    this.deadLetters = new DeadLetters({ ...options, run, end: this.order.bind(this) });
    const isBusy = () => machine.hasWork || this.waiting.length > 0;
    this.looks = every(clock, whileNeeded(LOOK_EVERY_MS, isBusy), () => this.look());
  }

  /** The leadership is over: workers are to ask the next leader. */
  stop(): void {
    if (this.stopped) return;
    this.stopped = true;
    this.looks.cancel();
    for (const queue of [this.arrived, this.waiting, this.orders]) {
      for (const { reject } of queue.splice(0)) reject(deposed());
    }
  }

  /** Changes jobs of one lane; resolves when the log has it. */
  order({ number: lane }: Lane, kind: ChangeKind, from: number, to: number): Promise<void> {
    if (this.stopped) return Promise.reject(deposed());
    return new Promise((resolve, reject) => {
      this.orders.push({ lane, kind, from, to, resolve, reject });
      this.schedule();
    });
  }

  /** Dead jobs of a group wait again, or are finished; gives how many there were. */
  async resolveDead(group: string, act: "revive" | "drop"): Promise<number> {
    const kind = act === "revive" ? "revive" : "finish";
    const dead = this.options.machine.lanesOf(group).flatMap((lane) =>
      [...lane.table.list()].filter(({ state }) => state === "dead").map((jobs) => ({ lane, jobs }))
    );
    await Promise.all(dead.map(({ lane, jobs: { from, to } }) => this.order(lane, kind, from, to)));
    return dead.reduce((sum, { jobs }) => sum + jobs.to - jobs.from, 0);
  }

  /** Forgets a group and how far it has come. */
  async delete(group: string): Promise<boolean> {
    const existed = this.options.machine.group(group) !== undefined;
    this.requireIdle("delete", group);
    if (existed) await this.run({ kind: "delete_group", group });
    this.enrolment.forget(group);
    return existed;
  }

  /** Throws where workers have jobs, or wait for some: they would do all that is finished again. */
  requireIdle(act: string, group: string): void {
    const waits = ({ worker, isGone }: Ask) =>
      worker.group === group && !worker.hasLeft && !isGone();
    const hasJobs = this.workers.of(group).some(({ jobs }) => jobs.size > 0);
    if (!hasJobs && !this.waiting.some(waits)) return;
    const state = "stop its workers first; a dead one counts until its lease is over";
    throw new TrilogError("group_not_empty", `Cannot ${act} work group ${group}: ${state}`);
  }

  /** There may be a group now, where the home had none. */
  wake(): void {
    this.looks.hasten();
  }

  /** Live workers of a group, with the jobs that they have. */
  workersOf(group: string): readonly Worker[] {
    return this.workers.of(group);
  }

  /** `isGone`: whether the worker does not wait for the answer any more. */
  async work(
    request: WorkRequest,
    host: string,
    isGone: () => boolean = () => false,
  ): Promise<WorkAnswer> {
    const { group, worker: id, client, turn } = request;
    const nowMs = this.options.clock.monotonicMs();
    const worker = this.workers.heard(id, nowMs, () => new Worker(id, group, client, host));
    if (turn > 0 && worker.last?.turn === turn) {
      // The stored response may name a length that a renewal has shortened since.
      return { ...await worker.last.answer, leaseMs: this.tellLease(worker) };
    }
    const answer = this.answer(request, worker, isGone);
    if (turn > 0) worker.last = { turn, answer };
    try {
      return await answer;
    } catch (thrown) {
      // The repeat of a call that failed is tried anew.
      if (worker.last?.answer === answer) worker.last = null;
      throw thrown;
    }
  }

  private async answer(
    request: WorkRequest,
    worker: Worker,
    isGone: () => boolean,
  ): Promise<WorkAnswer> {
    await this.enrolment.prepare(request);
    this.wake();
    if (this.stopped) throw deposed();
    return await new Promise<WorkAnswer>((resolve, reject) => {
      const endMs = this.options.clock.monotonicMs() + request.maxWaitMs;
      const { group, topics, places } = request;
      const wants = JSON.stringify([group, topics, places]);
      const given = { jobs: [], bytes: 0 };
      this.arrived.push({ request, wants, worker, endMs, isGone, ...given, resolve, reject });
      this.schedule();
    });
  }

  private async run(command: HomeCommand): Promise<number> {
    const { propose, term } = this.options;
    const { index, answer } = await propose(encodeCommand(command, term));
    if (answer !== true) throw deposed();
    return index;
  }

  private schedule(): void {
    this.isWanted = true;
    if (this.busy || this.scheduled || this.stopped) return;
    this.scheduled = true;
    this.options.clock.nextTurn(() => {
      this.scheduled = false;
      void this.turn();
    }, this.isCrowded);
  }

  private async turn(): Promise<void> {
    if (this.busy || this.stopped) return;
    this.busy = true;
    this.isWanted = false;
    const asks = this.arrived.splice(0);
    this.isCrowded = asks.length >= MANY_ASKS;
    const orders = this.orders.splice(0);
    for (const name of this.altered) {
      for (const { number } of this.options.machine.lanesOf(name)) this.supplies.delete(number);
    }
    this.altered.clear();
    const changes = new LaneChanges();
    for (const { lane, kind, from, to } of orders) changes.note(lane, kind, from, to);
    for (const ask of asks) {
      this.judge(ask.request, changes);
      this.returnLost(ask, changes);
    }
    this.lapses.collect(changes);
    this.waiting.push(...asks.filter(({ request }) => request.room > 0));
    const nowMs = this.options.stampMs();
    // Hundreds may wait for what one message brings.
    const empty = new Set<string>();
    for (const ask of this.waiting) {
      if (empty.has(ask.wants) || ask.isGone() || ask.worker.hasLeft) continue;
      this.handOut(ask, nowMs, changes);
      if (ask.jobs.length === 0) empty.add(ask.wants);
    }
    try {
      const index = changes.isEmpty ? 0 : await this.run({ kind: "work", lanes: changes.encode() });
      // Without an entry nothing has shown that this is still the leader, which may renew leases.
      if (changes.isEmpty && asks.some(namesJobs)) await this.options.barrier();
      this.settle(changes);
      for (const { resolve } of orders) resolve();
      this.answerAll(asks, index);
    } catch (thrown) {
      for (const { reject } of orders) reject(thrown);
      this.failed(asks, thrown);
    } finally {
      this.busy = false;
    }
    if (this.isWanted) this.schedule();
  }

  /** Takes the outcomes that a worker reports, in topics that they may consume. */
  private judge({ group, topics, results }: WorkRequest, changes: LaneChanges): void {
    const known = this.options.machine.group(group);
    if (known === undefined || results.length === 0) return;
    const own = [...known.lanes.values()].filter(({ topic }) => topics.includes(topic));
    const lanes = new Map(own.map((lane) => [lane.number, lane]));
    const nowMs = this.options.stampMs();
    for (const { lane: number, offset, delivery, outcome, pauseMs } of results) {
      const job = lanes.get(number)?.table.at(offset) ?? null;
      const { settings } = known;
      const fate = fateOf(outcome, job, delivery, { settings, nowMs, pauseMs });
      if (fate !== null) changes.note(number, fate.kind, offset, offset + 1, fate);
    }
  }

  /** Jobs that went to a worker in an answer which it never got: it lists all that it holds. */
  private returnLost({ request, worker }: Ask, changes: LaneChanges): void {
    const { held, results, turn } = request;
    if (held === null || turn === 0) return;
    const known = new Set([...held, ...results].map(({ lane, offset }) => `${lane}/${offset}`));
    for (const [place, { lane, offset, delivery, turn: given }] of worker.jobs) {
      if (given >= turn || known.has(place)) continue;
      changes.note(lane, "release", offset, offset + 1, { delivery });
    }
  }

  private handOut(ask: Ask, nowMs: number, changes: LaneChanges): void {
    const { request: { group: name, topics, places, room, roomBytes }, jobs } = ask;
    const group = this.options.machine.group(name);
    if (group === undefined) return;
    const isWanted = ({ topic, partition }: Lane) =>
      topics.includes(topic) &&
      (places?.some((place) => place.topic === topic && place.partition === partition) ?? true);
    const lanes = [...group.lanes.values()].filter(isWanted);
    // Another lane first each time, so that none waits for the others.
    const first = this.turnCount++ % Math.max(1, lanes.length);
    const order = [...lanes.slice(first), ...lanes.slice(0, first)];
    for (const lane of order) {
      const supply = this.supplyOf(group, lane);
      while (jobs.length < room && (jobs.length === 0 || ask.bytes < roomBytes)) {
        const record = supply.take(nowMs, (kind, from, to, untilMs = 0) => {
          changes.note(lane.number, kind, from, to, { untilMs });
        });
        if (record === null) break;
        ask.bytes += (record.value?.length ?? 0) + (record.key?.length ?? 0);
        jobs.push(jobOf(lane, record));
      }
      supply.fill(nowMs);
    }
  }

  private supplyOf({ settings: { ordered } }: WorkGroup, lane: Lane): LaneSupply {
    const known = this.supplies.get(lane.number);
    if (known !== undefined) return known;
    const supply = new LaneSupply({
      table: lane.table,
      ordered,
      read: (offset) => this.options.messages.read(lane, offset),
      onNews: () => this.waiting.length > 0 && this.schedule(),
      onFailed: (thrown) => this.unread(lane, thrown),
      onFull: () => {
        const { group, topic, partition } = lane;
        this.options.logger.warn(`no new jobs: ${FULL_TABLE}`, { group, topic, partition });
      },
    });
    this.supplies.set(lane.number, supply);
    return supply;
  }

  private unread(lane: Lane, thrown: unknown): void {
    const reason = toTrilogError(thrown).message;
    if (!isOfDeletedTopic(thrown)) this.options.logger.debug("cannot read jobs yet", { reason });
    else this.run({ kind: "forget", groupIds: [lane.groupId] }).catch(() => {});
    this.options.clock.after(READ_PAUSE_MS, () => this.waiting.length > 0 && this.schedule());
  }

  /** The log has the changes. */
  private settle(changes: LaneChanges): void {
    for (const [lane, list] of changes.lanes) {
      for (const change of list) {
        this.supplies.get(lane)?.applied(change);
        if (change.kind === "take" || change.kind === "lose" || change.kind === "pass") continue;
        for (let offset = change.from; offset < change.to; offset += 1) {
          this.workers.takes({ lane, offset });
        }
      }
    }
  }

  /** `index`: the entry that handed the jobs out. */
  private answerAll(asks: readonly Ask[], index: number): void {
    const nowMs = this.options.clock.monotonicMs();
    for (const ask of asks) if (ask.request.room === 0) this.finish(ask, nowMs);
    const wallMs = this.options.clock.wallMs();
    for (const ask of this.waiting.splice(0)) {
      if (ask.jobs.length === 0 && nowMs < ask.endMs) {
        this.waiting.push(ask);
        continue;
      }
      const lanes = this.options.machine.lanesOf(ask.request.group);
      const tables = new Map(lanes.map(({ number, table }) => [number, table]));
      const given = ask.jobs.splice(0).flatMap((job) => {
        const known = tables.get(job.lane)?.at(job.offset);
        // An entry that had got lost may have handed it out before this one.
        if (known?.state !== "taken" || known.mark !== index) return [];
        return [{ ...job, delivery: index, attempt: known.tries }];
      });
      const { group, turn } = ask.request;
      const lease = { sinceMs: nowMs, turn, leaseMs: this.leaseMsOf(group) };
      for (const job of given) this.workers.gives(ask.worker, job, lease);
      for (const job of given) this.handOuts.note(job, ask.worker, wallMs);
      ask.jobs.push(...given);
      if (given.length > 0 || nowMs >= ask.endMs) this.finish(ask, nowMs);
      else this.waiting.push(ask);
    }
  }

  private finish({ request, worker, jobs, resolve }: Ask, nowMs: number): void {
    const { group, held, room, turn } = request;
    const lanes = this.options.machine.lanesOf(group);
    const lost = (held ?? []).filter((one) => {
      const lane = lanes.find(({ number }) => number === one.lane);
      const job = lane?.table.at(one.offset);
      const isHis = job?.state === "taken" && job.mark === one.delivery;
      if (isHis && !this.workers.isHeld(one)) {
        const leaseMs = longestLeaseMs(this.options.machine.group(group)!);
        this.workers.gives(worker, one, { sinceMs: nowMs, turn: 0, leaseMs });
      }
      return !isHis;
    });
    if (room === 0 && held?.length === 0 && worker.jobs.size === 0) this.workers.leaves(worker);
    // A request for jobs lists the held ones only to find lost responses; it is not their renewal.
    resolve({ jobs, leaseMs: this.tellLease(worker, turn === 0 ? held ?? [] : []), lost });
  }

  /** Returns the lease length for a response, and records that the worker was told it. */
  private tellLease({ id, group }: Worker, renewed: readonly Delivery[] = []): number {
    const leaseMs = this.leaseMsOf(group);
    this.workers.tell(id, leaseMs, renewed);
    return leaseMs;
  }

  private leaseMsOf(group: string): number {
    return (this.options.machine.group(group)?.settings ?? USUAL_SETTINGS).leaseMs;
  }

  /** What was to be handed out is read anew: the entry may be in the log, or come there later. */
  private failed(asks: readonly Ask[], thrown: unknown): void {
    this.supplies.clear();
    this.lapses.entryLost();
    for (const { reject } of [...asks, ...this.waiting.splice(0)]) reject(thrown);
  }

  private look(): void {
    if (this.options.isOver()) return this.stop();
    this.deadLetters.look();
    for (const lane of this.supplies.keys()) {
      if (!this.options.machine.hasLane(lane)) this.supplies.delete(lane);
    }
    const nowMs = this.options.clock.monotonicMs();
    const stampMs = this.options.stampMs();
    const isOver = this.waiting.some(({ endMs }) => endMs <= nowMs);
    const isDue = this.waiting.length > 0 &&
      [...this.supplies.values()].some(({ dueMs }) => dueMs !== null && dueMs <= stampMs);
    if (this.lapses.look() || isOver || isDue) this.schedule();
  }
}

function namesJobs({ request: { held, results } }: Ask): boolean {
  return results.length + (held?.length ?? 0) > 0;
}

function deposed(): TrilogError {
  const message = "Cannot hand out jobs: another broker leads the group's home by now";
  return new TrilogError("not_leader", message);
}
