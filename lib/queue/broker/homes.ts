/**
 * The homes of groups that this broker leads. Each has a keeper of positions, and a coordinator of work
 * where it has work groups, or that is asked for.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { errorToWire, toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import { every } from "../../base/periodic.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import type { Access } from "../access/access.ts";
import { speaking } from "../access/delegation.ts";
import type { Client } from "../client/client.ts";
import { Coordinator } from "../groups/coordinator.ts";
import { MemberKeeper } from "../groups/member_keeper.ts";
import { PositionKeeper } from "../groups/position_keeper.ts";
import type { TransactionKeeper } from "../groups/transaction_keeper.ts";
import { AUDITED } from "../members/context.ts";
import { workFamilies } from "../groups/work_metrics.ts";
import { maySet } from "../groups/work_rules.ts";
import {
  changePositionsMethod,
  deadJobsMethod,
  deleteWorkMethod,
  describeWorkMethod,
  type EndedTransaction,
  finishedMethod,
  groupOffsetsMethod,
  groupRequestMethod,
  keptPositionsMethod,
  listWorkMethod,
  type Method,
  noSuchWork,
  type Place,
  positionMethod,
  positionsMethod,
  resetWorkMethod,
  restoreLaneMethod,
  saveLaneMethod,
  traceJobMethod,
  workMethod,
  type WorkRequest,
} from "../protocol/mod.ts";
import { type Handlers, type Reach, serve } from "../protocol/calls.ts";
import { encodeCommand, type PositionCommand } from "../partition/commands.ts";
import { offsetMethods } from "./group_offsets.ts";
import { offsetsIn } from "./home_offsets.ts";
import type { KeptTables } from "./positions.ts";
import { newTransactionKeeper, serveTransactions } from "./home_transactions.ts";
import { QueueMessages } from "./queue_messages.ts";
import { resetWork, restoreLane, savedLaneOf } from "./saved_work.ts";
import type { ServedPartition } from "./served_partition.ts";
import { describedWork, positionsIn, tracedJob } from "./shown_work.ts";

export interface HomesOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly access: Access;
  readonly queue: Client;
  /** Those of which a replica is here. */
  readonly homes: () => Iterable<ServedPartition | undefined>;
  /** The home that a request names; throws `unknown_group`. */
  readonly home: (groupId: string, epoch: number) => ServedPartition;
}

const REQUEST_MS = 5_000;
/** How often leaderships are looked at that have begun, or ended. */
const LOOK_MS = 250;

/** One leadership of a home. */
interface Led {
  readonly term: number;
  readonly positions: PositionKeeper;
  readonly members: MemberKeeper;
  readonly transactions: TransactionKeeper;
  /** Null while there is no work group, and none was asked for. */
  work: Coordinator | null;
}

export class Homes {
  private readonly led = new Map<ServedPartition, Led>();
  private readonly looks: Timer;

  constructor(private readonly options: HomesOptions) {
    this.looks = every(options.clock, LOOK_MS, () => this.look());
  }

  serve(rpc: Handlers<Call>): void {
    const { access, queue } = this.options;
    this.serveWork(rpc);
    this.handle(rpc, groupRequestMethod, (home, { method, request, asker }, call) => {
      if (call.principal.kind !== "peer" && AUDITED.has(method)) {
        const state = "managers note it in the audit log, and have to be asked";
        throw new TrilogError("unauthorized", `Cannot ask for ${method}: ${state}`);
      }
      const made = speaking(call, asker, method);
      return this.leadership(home).then(({ members }) => members.answer(method, request, made));
    });
    this.servePositions(rpc);
    serveTransactions({
      access,
      queue,
      handle: (method, run, reach) => this.handle(rpc, method, run, reach),
      keeperOf: async (home) => (await this.leadership(home)).transactions,
    });
  }

  /** A coordinator tells a home here what has ended. */
  async closeTransactions(home: ServedPartition, ended: readonly EndedTransaction[]) {
    const { transactions } = await this.leadership(home);
    await transactions.close(ended);
  }

  private serveWork(rpc: Handlers<Call>): void {
    const { access } = this.options;
    this.handle(rpc, workMethod, async (home, request, call) => {
      for (const topic of request.topics) access.authorize(call.principal, "consume", topic);
      const coordinator = await this.coordinator(home);
      this.authorizeSettings(home, request, call);
      return await coordinator.work(request, call.from, () => call.signal.aborted);
    });
    this.handle(rpc, describeWorkMethod, async (home, { group }, call) => {
      const coordinator = await this.coordinator(home);
      this.authorize(home, group, call);
      return describedWork(this.options.clock, home, coordinator, group);
    });
    this.handle(rpc, traceJobMethod, async (home, request, call) => {
      const coordinator = await this.coordinator(home);
      this.authorize(home, request.group, call);
      return tracedJob(home, coordinator, request);
    });
    this.handle(rpc, deadJobsMethod, async (home, { group, act }, call) => {
      const coordinator = await this.coordinator(home);
      this.authorize(home, group, call);
      return { jobs: await coordinator.resolveDead(group, act) };
    });
    this.handle(rpc, deleteWorkMethod, async (home, { group }, call) => {
      const coordinator = await this.coordinator(home);
      if (home.home!.group(group) === undefined) return { existed: false };
      this.authorize(home, group, call);
      return { existed: await coordinator.delete(group) };
    });
    this.handle(rpc, resetWorkMethod, async (home, request, call) => {
      const coordinator = await this.coordinator(home);
      this.authorize(home, request.group, call);
      for (const { topic } of request.places) access.authorize(call.principal, "consume", topic);
      coordinator.requireIdle("reset", request.group);
      await resetWork(home, request);
      return {};
    });
    this.handle(rpc, saveLaneMethod, async (home, request, call) => {
      await this.coordinator(home);
      this.authorize(home, request.group, call);
      return savedLaneOf(home, request);
    });
    this.handle(rpc, restoreLaneMethod, async (home, request, call) => {
      const { lane, settings: { deadLetters } } = request;
      access.authorize(call.principal, "consume", lane?.topic ?? "*");
      if (deadLetters) access.authorize(call.principal, "produce", deadLetters);
      const coordinator = await this.coordinator(home);
      await restoreLane(home, this.options.queue, request);
      coordinator.wake();
      return {};
    });
    this.handle(rpc, listWorkMethod, async (home, _, call) => {
      const coordinator = await this.coordinator(home);
      const groups = home.home!.list().map(({ name, lanes }) => ({
        group: name,
        topics: [...new Set([...lanes.values()].map(({ topic }) => topic))].sort(),
        workers: coordinator.workersOf(name).length,
        partitions: lanes.size,
      }));
      const isVisible = (topic: string) => access.allows(call.principal, "consume", topic);
      return { groups: groups.filter(({ topics }) => topics.every(isVisible)) };
    });
  }

  private servePositions(rpc: Handlers<Call>): void {
    this.handle(rpc, groupOffsetsMethod, async (home, { asks }, call) => {
      const led = await this.leadership(home);
      const answers = asks.map(async ({ place, method, request }) => {
        try {
          this.options.access.authorize(call.principal, "consume", place.topic);
          const answer = offsetMethods.get(method);
          if (answer !== undefined) {
            const offsets = offsetsIn(home, led.positions, place);
            return { answer: await answer(offsets, request), error: null };
          }
          throw new TrilogError("unknown_method", `Cannot answer ${method}: no home knows it`);
        } catch (thrown) {
          return { answer: null, error: errorToWire(toTrilogError(thrown)) };
        }
      });
      return { answers: await Promise.all(answers) };
    });
    // For these other brokers have checked what their clients may do.
    this.handle(rpc, changePositionsMethod, async (home, { changes }) => {
      const { positions } = await this.leadership(home);
      return { answers: await Promise.all(changes.map((change) => positions.change(change))) };
    }, "peers");
    this.handle(rpc, positionMethod, async (home, { place, group, consumer }) => {
      const { positions } = await this.leadership(home);
      await positions.know(place);
      await home.replica.readBarrier();
      const { positions: all, heldOffsets } = home.home!;
      const { groups, consumers } = all.get(place.groupId) ?? {};
      const kept = group === null ? null : groups?.kept(group, 0) ?? null;
      return {
        kept: kept && { ...kept, undecided: heldOffsets.has(place.groupId, group!) },
        next: consumer === null ? null : consumers?.next(consumer) ?? null,
        turn: consumer === null ? 0 : consumers?.turn(consumer) ?? 0,
      };
    }, "peers");
    this.handle(rpc, finishedMethod, async (home, { place }) => {
      const { positions } = await this.leadership(home);
      await positions.know(place);
      await home.replica.readBarrier();
      return { offset: home.home!.finishedIn(place.groupId) };
    }, "peers");
    this.handle(rpc, positionsMethod, (home, { groupIds }) => {
      home.requireLeader("ask");
      return Promise.resolve({ partitions: positionsIn(home.home!, groupIds) });
    }, "peers");
  }

  stop(): void {
    this.looks.cancel();
    for (const home of this.led.keys()) this.end(home);
  }

  /** Groups are looked after though nobody asks for them. */
  private look(): void {
    for (const [home, { term }] of this.led) if (!leadsIn(home, term)) this.end(home);
    for (const home of this.options.homes()) {
      if (!home?.replica.isLeader || this.led.has(home)) continue;
      // It may be deposed meanwhile.
      this.leadership(home).catch(() => {});
    }
  }

  private end(home: ServedPartition): void {
    const { work, members, transactions } = this.led.get(home)!;
    this.led.delete(home);
    work?.stop();
    members.stop();
    transactions.stop();
  }

  /** The positions in the homes that are led here, for those who look for superfluous ones. */
  *kept(): Iterable<KeptTables> {
    for (const [led, { term, positions }] of this.led) {
      if (!leadsIn(led, term)) continue;
      for (const { groups, consumers, ...place } of led.home!.positions.all()) {
        const change = (command: PositionCommand) => ({
          place,
          command: encodeCommand(command),
          offsets: null,
        });
        yield {
          groups: groups.generations(),
          consumers: consumers.ids(),
          change: (commands) =>
            Promise.all(commands.map((command) => positions.change(change(command)))),
        };
      }
    }
  }

  /** Forgets what groups had in partitions that do not exist any more: their ids never return. */
  async forgetDeleted(): Promise<void> {
    for (const [led, { term, positions }] of this.led) {
      if (!leadsIn(led, term)) continue;
      const lanes = led.home!.list().flatMap(({ lanes }) => [...lanes.values()]);
      const places = [...led.home!.positions.all(), ...lanes];
      const isThere = await Promise.all(places.map((place) => this.seemsThere(place)));
      if (isThere.every((there) => there)) continue;
      // What this broker knows of topics may be old.
      const { topics } = await this.options.queue.refresh();
      const present = new Set(
        topics.flatMap(({ partitions }) => partitions.map(({ groupId }) => groupId)),
      );
      const gone = places.map(({ groupId }) => groupId).filter((id) => !present.has(id));
      if (gone.length > 0) await positions.forget(gone);
    }
  }

  private async seemsThere({ topic, partition, groupId }: Place): Promise<boolean> {
    try {
      const { partitions } = await this.options.queue.topic(topic);
      return partitions[partition]?.groupId === groupId;
    } catch (thrown) {
      return toTrilogError(thrown).code !== "no_such_topic";
    }
  }

  private handle<Request extends { readonly groupId: string; readonly epoch: number }, Answer>(
    rpc: Handlers<Call>,
    method: Method<Request, Answer>,
    run: (home: ServedPartition, request: Request, call: Call) => Promise<Answer>,
    reach: Reach = "clients",
  ): void {
    const { home } = this.options;
    const answer = (request: Request, call: Call) =>
      run(home(request.groupId, request.epoch), request, call);
    serve(rpc, method, answer, reach);
  }

  /** Throws unless the caller may consume all that the group works on, or where there is none. */
  private authorize({ home }: ServedPartition, group: string, call: Call): void {
    const lanes = home!.group(group)?.lanes;
    if (lanes === undefined) throw noSuchWork(group);
    for (const { topic } of lanes.values()) {
      this.options.access.authorize(call.principal, "consume", topic);
    }
  }

  /** Settings hold for all topics of a group, and its dead letters are written in the worker's name. */
  private authorizeSettings(home: ServedPartition, request: WorkRequest, call: Call): void {
    const { group: name, topics, settings } = request;
    const group = home.home!.group(name);
    const sets = maySet(request) && Object.values(settings).some((value) => value !== null);
    if (sets && group !== undefined) this.authorize(home, name, call);
    const isNew = (topic: string) => !group!.lanes.values().some((lane) => lane.topic === topic);
    const present = group?.settings.deadLetters;
    const toPresent = present && topics.some(isNew) ? present : null;
    for (const topic of [settings.deadLetters, toPresent]) {
      if (topic) this.options.access.authorize(call.principal, "produce", topic);
    }
  }

  /** The present one, whose state is as new as any that was acknowledged before. */
  private async leadership(home: ServedPartition): Promise<Led> {
    home.requireLeader("ask");
    const { replica } = home;
    const known = this.led.get(home);
    if (known?.term === replica.raft.term) return known;
    await replica.readBarrier();
    home.requireLeader("ask");
    const { term } = replica.raft;
    const present = this.led.get(home);
    if (present?.term === term) return present;
    if (present !== undefined) this.end(home);
    const members = this.newMembers(home, term);
    const positions = this.newKeeper(home, term);
    const isOver = () => !leadsIn(home, term);
    const { queue } = this.options;
    const transactions = newTransactionKeeper({ home, term, isOver, positions, queue });
    // Dead jobs are copied, and metrics shown, though no worker comes.
    const work = home.home!.hasWork ? this.newCoordinator(home, term) : null;
    const led = { term, positions, members, transactions, work };
    this.led.set(home, led);
    return led;
  }

  private async coordinator(home: ServedPartition): Promise<Coordinator> {
    const led = await this.leadership(home);
    return led.work ??= this.newCoordinator(home, led.term);
  }

  private newKeeper({ home, partition, replica }: ServedPartition, term: number): PositionKeeper {
    return new PositionKeeper({
      clock: this.options.clock,
      machine: home!,
      term,
      propose: (command) => replica.propose(command),
      kept: ({ topic, partition: number, groupId }) => {
        const bounds = { deadlineMs: REQUEST_MS, pin: { groupId } };
        const request = { home: partition };
        return this.options.queue.partitionRequest(
          topic,
          number,
          keptPositionsMethod,
          request,
          bounds,
        );
      },
    });
  }

  private newMembers(home: ServedPartition, term: number): MemberKeeper {
    const { clock, logger, access, queue } = this.options;
    const { replica, partition, epoch } = home;
    return new MemberKeeper({
      clock,
      logger,
      machine: home.home!,
      home: partition,
      epoch,
      term,
      isOver: () => !leadsIn(home, term),
      stampMs: () => replica.stampMs(),
      propose: (command) => replica.propose(command),
      barrier: () => replica.readBarrier(),
      managers: queue.managers,
      requireConsume: (call, topic) => access.authorize(call.principal, "consume", topic),
    });
  }

  private newCoordinator(home: ServedPartition, term: number): Coordinator {
    const { clock, logger } = this.options;
    const { replica } = home;
    return new Coordinator({
      clock,
      logger,
      machine: home.home!,
      messages: new QueueMessages(this.options.queue),
      term,
      stampMs: () => replica.stampMs(),
      isOver: () => !leadsIn(home, term),
      barrier: () => replica.mayAnswerAlone ? Promise.resolve() : replica.readBarrier(),
      propose: async (command) => {
        const { id, answer } = await replica.propose(command);
        return { index: id.index, answer };
      },
    });
  }

  /** Metrics of the work groups that are led here. */
  families(): MetricFamily[] {
    const groups = [...this.led].flatMap(([home, { work }]) =>
      work === null || !home.replica.isLeader ? [] : home.home!.list().map((group) => ({
        group,
        workers: work.workersOf(group.name).length,
        stampMs: home.replica.stampMs(),
      }))
    );
    return workFamilies(groups);
  }
}

function leadsIn({ replica }: ServedPartition, term: number): boolean {
  return replica.isLeader && replica.raft.term === term;
}
