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
import type { PartitionRequest } from "../client/access.ts";
import type { Client } from "../client/client.ts";
import { Coordinator } from "../groups/coordinator.ts";
import type { GroupMachine } from "../groups/machine.ts";
import { MemberKeeper } from "../groups/member_keeper.ts";
import { PositionKeeper } from "../groups/position_keeper.ts";
import { TransactionKeeper } from "../groups/transaction_keeper.ts";
import { AUDITED } from "../members/context.ts";
import { workFamilies } from "../groups/work_metrics.ts";
import { requireNoWork } from "../groups/work_rules.ts";
import { positionIn } from "../partition/positions.ts";
import {
  type AnswerOf,
  changePositionsMethod,
  closeTransactionsMethod,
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
  type RequestOf,
  resetWorkMethod,
  restoreLaneMethod,
  saveJobsMethod,
  saveLaneMethod,
  traceJobMethod,
  type WorkAnswer,
  workMethod,
  type WorkRequest,
} from "../protocol/mod.ts";
import { type Handlers, hasLoginEnded, type Reach, serve } from "../protocol/calls.ts";
import { encodeCommand, groupAnswer, type PositionCommand } from "../partition/commands.ts";
import { type GroupOffsets, offsetMethods } from "./group_offsets.ts";
import { takesPart } from "./participation.ts";
import type { KeptTables } from "./positions.ts";
import { jobsPage, serveHomeBackups } from "./home_backups.ts";
import { serveTransactions } from "./home_transactions.ts";
import {
  describedWork,
  positionsIn,
  restoreLane,
  runAtHome,
  savedLaneOf,
  tracedJob,
} from "./home_work.ts";
import { QueueMessages } from "./queue_messages.ts";
import type { ServedPartition } from "./served_partition.ts";
import { WorkPermissions } from "./work_permissions.ts";

export interface HomesOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly access: Access;
  readonly queue: Client;
  readonly rpc: Handlers<Call>;
  /** Those of which a replica is here. */
  readonly homes: () => Iterable<ServedPartition | undefined>;
  /** The home that a request names; throws `unknown_group`. */
  readonly home: (groupId: string, epoch: number) => ServedPartition;
}

const REQUEST_MS = 5_000;
const CLOSE_MS = 2_500;
/** How often leaderships are looked at that have begun, or ended. */
const LOOK_MS = 200;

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

  serve(): void {
    const { access, queue } = this.options;
    this.serveWork();
    this.handle(groupRequestMethod, (home, { method, request, asker }, call) => {
      if (call.principal.kind !== "peer" && AUDITED.has(method)) {
        const state = "managers note it in the audit log, and have to be asked";
        throw new TrilogError("unauthorized", `Cannot ask for ${method}: ${state}`);
      }
      const made = speaking(call, asker, method);
      return this.leadership(home).then(({ members }) => members.answer(method, request, made));
    });
    this.servePositions();
    this.serveBackups();
    serveTransactions({
      access,
      queue,
      handle: this.handle.bind(this),
      keeperOf: async (home) => (await this.leadership(home)).transactions,
    });
  }

  private serveBackups(): void {
    this.handleGroup(saveJobsMethod, (home, _, request) => jobsPage(home, request));
    serveHomeBackups({
      ...this.options,
      handle: this.handle.bind(this),
      keeperOf: async (home) => (await this.leadership(home)).transactions,
      loadGroups: async (home) => await (await this.leadership(home)).members.ready(),
      wake: async (home) => (await this.coordinator(home)).wake(),
    });
  }

  /** A coordinator tells a home here what has ended. */
  async closeTransactions(home: ServedPartition, ended: readonly EndedTransaction[]) {
    const { transactions } = await this.leadership(home);
    await transactions.close(ended);
  }

  private serveWork(): void {
    const { access, queue } = this.options;
    this.handle(workMethod, (home, request, call) => this.work(home, request, call));
    this.handleGroup(describeWorkMethod, (home, coordinator, { group }) => {
      return describedWork(this.options.clock, home, coordinator, group);
    });
    this.handleGroup(traceJobMethod, tracedJob);
    this.handleGroup(deadJobsMethod, async (_, coordinator, { group, act }) => ({
      jobs: await coordinator.resolveDead(group, act),
    }));
    this.handle(deleteWorkMethod, async (home, { group }, call) => {
      const coordinator = await this.coordinator(home);
      if (home.home!.group(group) === undefined) return { existed: false };
      this.permissions(home, group, call).requireOwnership();
      return { existed: await coordinator.delete(group) };
    });
    this.handleGroup(resetWorkMethod, async (home, coordinator, { group, places }, call) => {
      for (const { topic } of places) access.authorize(call.principal, "consume", topic);
      const begun = places.filter(({ offset }) => offset !== null);
      this.permissions(home, group, call).requireToAdd(begun.map(({ topic }) => topic));
      // Only the topic is authorized. Another partition's id would delete all groups' state of it.
      for (const place of begun) await queue.pinnedRoute(place.topic, place.partition, place);
      coordinator.requireIdle("reset", group);
      await runAtHome(home, { kind: "reset", group, places });
      return {};
    });
    this.handleGroup(saveLaneMethod, (home, _, request) => savedLaneOf(home, request));
    this.handle(restoreLaneMethod, async (home, request, call) => {
      const { lane, settings: { deadLetters } } = request;
      access.authorize(call.principal, "consume", lane?.topic ?? "*");
      if (deadLetters) access.authorize(call.principal, "produce", deadLetters);
      const coordinator = await this.coordinator(home);
      this.permissions(home, request.group, call).requireToAdd(lane === null ? [] : [lane.topic]);
      await restoreLane(home, queue, request);
      coordinator.wake();
      return {};
    });
    this.handle(listWorkMethod, async (home, _, call) => {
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

  private servePositions(): void {
    this.handle(groupOffsetsMethod, async (home, { asks }, call) => {
      const led = await this.leadership(home);
      const answers = asks.map(async ({ place, method, request }) => {
        try {
          this.options.access.authorize(call.principal, "consume", place.topic);
          const known = offsetMethods.get(method);
          if (known === undefined) {
            throw new TrilogError("unknown_method", `Cannot answer ${method}: no home knows it`);
          }
          const { handler, method: { request: asked, answer } } = known;
          const found = await handler(offsetsIn(home, led, place), asked.decode(request, method));
          return { answer: answer.encode(found), error: null };
        } catch (thrown) {
          return { answer: null, error: errorToWire(toTrilogError(thrown)) };
        }
      });
      return { answers: await Promise.all(answers) };
    });
    // Peers only: the calling broker has authorized its client.
    this.handle(changePositionsMethod, async (home, { changes }) => {
      const { positions } = await this.leadership(home);
      return { answers: await Promise.all(changes.map((change) => positions.change(change))) };
    }, "peers");
    this.handle(positionMethod, async (home, request) => {
      return await positionAt(home, await this.leadership(home), request);
    }, "peers");
    this.handle(finishedMethod, async (home, { place }) => {
      const machine = await knowing(home, await this.leadership(home), place);
      return { offset: machine.finishedIn(place.groupId) };
    }, "peers");
    this.handle(positionsMethod, (home, { groupIds }) => {
      home.requireLeader("ask");
      return Promise.resolve({ partitions: positionsIn(home.home!, groupIds) });
    }, "peers");
  }

  stop(): void {
    this.looks.cancel();
    for (const home of this.led.keys()) this.end(home);
  }

  /** Starts and stops the coordinators as leadership changes, even without requests. */
  private look(): void {
    for (const [home, { term }] of this.led) if (!home.leadsIn(term)) this.end(home);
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

  /** The positions in the homes that are led here, for the removal of stale ones. */
  *kept(): Iterable<KeptTables> {
    for (const [led, { term, positions }] of this.led) {
      if (!led.leadsIn(term)) continue;
      for (const { groups, consumers, ...place } of led.home!.positions.all()) {
        yield {
          groups: groups.generations(),
          consumers: consumers.ids(),
          change: (commands) => Promise.all(commands.map((one) => move(positions, place, one))),
        };
      }
    }
  }

  /** Forgets what groups had in partitions that do not exist any more: their ids never return. */
  async forgetDeleted(): Promise<void> {
    for (const [led, { term, positions }] of this.led) {
      if (!led.leadsIn(term)) continue;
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

  private handle<Request extends PartitionRequest, Answer>(
    method: Method<Request, Answer>,
    run: (home: ServedPartition, request: Request, call: Call) => Promise<Answer>,
    reach: Reach = "clients",
  ): void {
    const { home, rpc } = this.options;
    const answer = (request: Request, call: Call) =>
      run(home(request.groupId, request.epoch), request, call);
    serve(rpc, method, answer, reach);
  }

  /** Serves a method about an existing work group, for callers that may consume all its topics. */
  private handleGroup<Request extends PartitionRequest & { readonly group: string }, Answer>(
    method: Method<Request, Answer>,
    run: (
      home: ServedPartition,
      leads: Coordinator,
      request: Request,
      call: Call,
    ) => Answer | Promise<Answer>,
  ): void {
    this.handle(method, async (home, request, call) => {
      const coordinator = await this.coordinator(home);
      if (home.home!.group(request.group) === undefined) throw noSuchWork(request.group);
      this.permissions(home, request.group, call).requireAllTopics();
      return await run(home, coordinator, request, call);
    });
  }

  private permissions({ home }: ServedPartition, group: string, call: Call): WorkPermissions {
    return new WorkPermissions(this.options.access, call.principal, home!.group(group));
  }

  /** A worker's request may wait for jobs, and its permissions may end during the wait. */
  private async work(home: ServedPartition, request: WorkRequest, call: Call): Promise<WorkAnswer> {
    const { access } = this.options;
    const { group, topics } = request;
    this.permissions(home, group, call).requireConsume(topics);
    const coordinator = await this.coordinator(home);
    const permissions = this.permissions(home, group, call);
    permissions.requireToWork(request);
    const isRevoked = () =>
      hasLoginEnded(call) ||
      !topics.every((topic) => access.allows(call.principal, "consume", topic));
    const isGone = () => call.signal.aborted || isRevoked();
    const answer = await coordinator.work(request, call.from, isGone);
    // A retry gets the first answer again, and the caller may have named another user's worker.
    const others = answer.jobs.map(({ topic }) => topic).filter((topic) => !topics.includes(topic));
    permissions.requireConsume(others);
    return answer;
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
    const led = this.begin(home, term);
    this.led.set(home, led);
    return led;
  }

  private async coordinator(home: ServedPartition): Promise<Coordinator> {
    const led = await this.leadership(home);
    return led.work ??= this.newCoordinator(home, led.term);
  }

  /** What the keepers of one leadership of a home share. */
  private contextOf(home: ServedPartition, term: number) {
    const { replica } = home;
    return {
      clock: this.options.clock,
      logger: this.options.logger,
      machine: home.home!,
      home: home.partition,
      term,
      isOver: () => !home.leadsIn(term),
      stampMs: () => replica.stampMs(),
      propose: (command: Uint8Array) => replica.propose(command),
    };
  }

  private begin(home: ServedPartition, term: number): Led {
    const { access, queue } = this.options;
    const context = this.contextOf(home, term);
    const ask = <Request extends PartitionRequest, Answer>(
      { topic, partition, groupId }: Place,
      method: Method<Request, Answer>,
      request: Omit<Request, keyof PartitionRequest>,
      deadlineMs: number,
    ) =>
      queue.partitionRequest(topic, partition, method, request, { deadlineMs, pin: { groupId } });
    const members = new MemberKeeper({
      ...context,
      epoch: home.epoch,
      barrier: () => home.replica.readBarrier(),
      managers: queue.managers,
      requireConsume: (call, topic) => access.authorize(call.principal, "consume", topic),
      mayConsume: (call, topic) => access.allows(call.principal, "consume", topic),
    });
    const positions = new PositionKeeper({
      ...context,
      kept: (place) => ask(place, keptPositionsMethod, { home: home.partition }, REQUEST_MS),
    });
    const transactions = new TransactionKeeper({
      ...context,
      random: queue.random,
      know: (place) => positions.know(place),
      close: (place, ended) => ask(place, closeTransactionsMethod, { ended }, CLOSE_MS),
      outcomeOf: async (producer) => (await takesPart(queue, { ...producer, place: home })).ended,
    });
    // Dead jobs are copied, and metrics shown, though no worker comes.
    const work = home.home!.hasWork ? this.newCoordinator(home, term) : null;
    return { term, positions, members, transactions, work };
  }

  private newCoordinator(home: ServedPartition, term: number): Coordinator {
    const { replica } = home;
    return new Coordinator({
      ...this.contextOf(home, term),
      messages: new QueueMessages(this.options.queue),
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

/** The home's state, with the positions in a partition, as new as any that was acknowledged before. */
async function knowing(home: ServedPartition, led: Led, place: Place): Promise<GroupMachine> {
  await led.positions.know(place);
  await home.replica.readBarrier();
  return home.home!;
}

async function positionAt(
  home: ServedPartition,
  led: Led,
  { place, ...owners }: Omit<RequestOf<typeof positionMethod>, keyof PartitionRequest>,
  born = 0,
): Promise<AnswerOf<typeof positionMethod>> {
  const { positions, heldOffsets } = await knowing(home, led, place);
  const { kept, ...ofConsumer } = positionIn(positions.get(place.groupId), owners, born);
  const undecided = kept !== null && heldOffsets.has(place.groupId, owners.group!);
  return { kept: kept && { ...kept, undecided }, ...ofConsumer };
}

/** The offsets of groups in a partition, as their home serves them. */
function offsetsIn(home: ServedPartition, led: Led, place: Place): GroupOffsets {
  return {
    label: `${place.topic}/${place.partition}`,
    keptBy: async (group, born) =>
      (await positionAt(home, led, { place, group, consumer: null }, born)).kept,
    async change(command) {
      if (command.kind === "claim") {
        requireNoWork(home.home!.group(command.group) !== undefined, command.group);
        const { members } = await knowing(home, led, place);
        // The partition's owner has claimed it already, and only reads the group's offset.
        if (members.isOwner(place.groupId, command)) return groupAnswer.encode({ offset: null });
      }
      return await move(led.positions, place, command);
    },
  };
}

function move(positions: PositionKeeper, place: Place, command: PositionCommand) {
  return positions.change({ place, command: encodeCommand(command), offsets: null });
}
