/**
 * The leader of a home, as the coordinator of the consumer groups that live there. It lives as long as
 * one leadership. It imports the managers' state of these groups before its first answer, and gets the
 * metadata of topics from them.
 */

import { Chores } from "../../base/chores.ts";
import { CostlyAnswers } from "../../base/costly_answers.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { Gatherer } from "../../base/gatherer.ts";
import { FIRST_LEVEL, SECOND_LEVEL } from "../../base/levels.ts";
import { isValidName } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import { every, type Repeated, whileNeeded } from "../../base/periodic.ts";
import { type Call, RpcServer } from "../../consensus/net/rpc.ts";
import type { ManagerRequests } from "../access/delegation.ts";
import type { GroupContext, GroupLeadership } from "../members/context.ts";
import { GroupCoordinator } from "../members/group_coordinator.ts";
import { KafkaGroupCoordinator } from "../members/kafka_group_coordinator.ts";
import { decodeAnswer, encodeCommand as encodeChange } from "../metadata/command.ts";
import type { ConsumerGroup } from "../metadata/group_records.ts";
import type { GroupCommand } from "../metadata/group_state.ts";
import { serve } from "../protocol/calls.ts";
import {
  joinGroupMethod,
  type KeptGroups,
  keptGroupsMethod,
  metadataUpdateMethod,
  takenGroupsMethod,
} from "../protocol/mod.ts";
import type { HomeCommand } from "./commands.ts";
import { type HomeLeadership, replicate } from "./leadership.ts";
import { idsOf } from "./members.ts";
import { requireNoWork } from "./work_rules.ts";

export interface MemberKeeperOptions extends HomeLeadership {
  /** That of the home's log. */
  readonly epoch: number;
  /** Resolves when the machine is as new as any answer before. */
  readonly barrier: () => Promise<unknown>;
  readonly managers: ManagerRequests;
  /** Throws where the caller may not consume a topic. */
  readonly requireConsume: (call: Call, topic: string) => void;
  readonly mayConsume: (call: Call, topic: string) => boolean;
}

const REQUEST_MS = 2_500;
/** How often topics are looked at for new partitions, while groups have members. */
const LOOK_MS = 500;
/**
 * Clients of earlier releases send heartbeats through the managers. When these have not answered for
 * so long, a missing heartbeat proves nothing.
 */
const CUT_OFF_MS = 2_000;
/** How often the managers are told that their groups were taken over, and say what they keep. */
const REPORT_MS = 60_000;
const DEPOSED = "this broker does not lead the group's home";

export class MemberKeeper {
  private readonly rpc: RpcServer;
  /** Called when the leadership begins and when it ends. */
  private readonly turns: (() => void)[] = [];
  /** Called when groups have changed. */
  private changed: (() => void)[] = [];
  /** Topics that a caller waits for; null refreshes the known ones. */
  private readonly lookups: Gatherer<readonly string[] | null, null>;
  private readonly topicsOf = new WeakMap<ConsumerGroup, readonly string[]>();
  private readonly groups: GroupCoordinator;
  private readonly kafkaGroups: KafkaGroupCoordinator;
  private readonly looks: Repeated;
  private readonly duty: Chores;
  private preparing: Promise<void> | null = null;
  private isReady = false;
  /** Version of the cluster's metadata from which all topics of the home's groups are known. */
  private version = 0;
  /** When managers answered last. */
  private answeredMs = -Infinity;
  private retentionMs = 0;
  private reportedMs = -Infinity;

  constructor(private readonly options: MemberKeeperOptions) {
    const { clock, logger, machine, requireConsume, mayConsume } = options;
    this.rpc = new RpcServer({ clock, logger });
    this.duty = new Chores(logger, "could not look after the groups of a home");
    this.lookups = new Gatherer({
      clock,
      pauseMs: () => 0,
      run: async (wanted) => {
        await this.lookUp(wanted);
        return wanted.map(() => null);
      },
    });
    machine.onMembers = () => {
      this.changed.forEach((listener) => listener());
      this.looks.hasten();
    };
    const context: GroupContext = {
      machine: {
        get state() {
          return machine.members;
        },
        onGroups: (listener) => void this.changed.push(listener),
      },
      clock,
      logger,
      leadership: this.newLeadership(),
      serve: (method, run, reach) => serve(this.rpc, method, run, reach),
      canBeHeard: () => clock.monotonicMs() - this.answeredMs < CUT_OFF_MS,
      learn: async (topics) => void await this.lookups.add(topics),
    };
    const costly = new CostlyAnswers(clock);
    this.kafkaGroups = new KafkaGroupCoordinator({ ...context, costly });
    this.groups = new GroupCoordinator({
      ...context,
      costly,
      requireConsume,
      mayConsume,
      groupRetentionMs: () => this.retentionMs,
      kafkaMembers: this.kafkaGroups.liveness,
    });
    const isBusy = () => machine.members.groups.size > 0 || this.isReportDue;
    this.looks = every(clock, whileNeeded(LOOK_MS, isBusy), () => this.look());
  }

  /**
   * The answer to a request by the name of the managers' method. Not an async function: it would keep the
   * request while the answer is held back.
   */
  answer(method: string, request: Packable, call: Call): Promise<Packable> {
    const handler = this.rpc.handler(method, call.principal);
    const { machine } = this.options;
    return this.ready().then(() => {
      if (method === joinGroupMethod.name) {
        const { group } = joinGroupMethod.request.decode(request, method);
        requireNoWork(machine.group(group) !== undefined, group);
      }
      return handler(request, call);
    });
  }

  /** The leadership is over: waiting callers must ask the next leader. */
  stop(): void {
    this.isReady = false;
    this.changed = [];
    this.looks.cancel();
    for (const listener of this.turns) listener();
    this.groups.stop();
    this.kafkaGroups.stop();
  }

  private newLeadership(): GroupLeadership {
    const { options } = this;
    const termOf = () => this.isReady && !options.isOver() ? options.term : null;
    return {
      get term() {
        return termOf();
      },
      onChange: (listener) => void this.turns.push(listener),
      require(act) {
        if (termOf() === null) throw new TrilogError("not_leader", `Cannot ${act}: ${DEPOSED}`);
      },
      run: (command, fields, requestId) => this.run(command, fields, requestId),
      barrier: async (_, consistency) => {
        if (consistency !== "stale") await options.barrier();
      },
      // Brokers follow the users all the time.
      rightsKnown: () => Promise.resolve(),
      stampMs: options.stampMs,
    };
  }

  private async run<Fields, Answer>(
    command: GroupCommand<Fields, Answer>,
    fields: Fields,
    requestId?: string,
  ): Promise<Answer> {
    const bytes = encodeChange(command, fields, requestId);
    const answer = await this.propose({ kind: "members", command: bytes });
    try {
      return decodeAnswer(command, answer);
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "malformed" || !needsThirdLevel(command, fields)) {
        throw thrown;
      }
      // The broker that sent the request has heard of the level's rise before this one.
      const reason = "its coordinator does not have the cluster's feature level yet; try again";
      throw new TrilogError("unavailable", `Cannot change group: ${reason}`);
    }
  }

  private propose(command: HomeCommand): Promise<Packable> {
    return replicate(this.options, command, `Cannot change groups: ${DEPOSED}`);
  }

  ready(): Promise<void> {
    this.preparing ??= this.prepare().catch((thrown) => {
      this.preparing = null;
      throw thrown;
    });
    return this.preparing;
  }

  private async prepare(): Promise<void> {
    const { machine, epoch } = this.options;
    if (!machine.members.isWhole) await this.takeOver();
    if (machine.members.epoch < epoch) await this.propose({ kind: "leap", epoch });
    // Without managers the groups go on with what was known of topics before.
    const known = machine.members.version > 0;
    await this.lookups.add([]).catch((thrown) => {
      if (!known) throw thrown;
    });
    this.isReady = true;
    for (const listener of this.turns) listener();
  }

  private async takeOver(): Promise<void> {
    const { managers, home } = this.options;
    let after: string | null = "";
    while (after !== null) {
      const request = { home, after };
      const kept: KeptGroups = await managers.request(keptGroupsMethod, request, REQUEST_MS);
      const { groups, generation, last } = kept;
      const isFirst = after === "";
      const isLast = last === null;
      await this.propose({ kind: "adopt_groups", isFirst, isLast, generation, groups });
      after = last;
    }
  }

  /** Learns the partitions of all topics that groups consume, and of these. */
  private async lookUp(asked: readonly (readonly string[] | null)[]): Promise<void> {
    const { machine: { members }, managers, clock } = this.options;
    const consistency = asked.some((topics) => topics !== null) ? "linearizable" : "stale";
    const wanted = asked.flatMap((topics) => topics ?? []);
    const used = [...members.groups.values()].flatMap((group) => this.subscribed(group));
    const all = new Set([...members.topics.keys(), ...used, ...wanted]);
    // Kafka clients may name anything, and the managers would refuse it all.
    const names = [...all].filter(isValidName);
    const isCovered = this.version > 0 && wanted.every((name) => members.topics.has(name));
    const knownVersion = isCovered ? this.version : 0;
    const request = { topics: names, consistency, knownVersion } as const;
    const { metadata } = await managers.request(metadataUpdateMethod, request, REQUEST_MS);
    this.answeredMs = clock.monotonicMs();
    if (metadata === null) return;
    const present = new Map(metadata.topics.map((topic) => [topic.name, idsOf(topic)]));
    const topics = names.map((name) => ({ name, partitions: present.get(name) ?? null }))
      .filter(({ name, partitions }) => {
        const known = members.topics.get(name);
        return (known && idsOf(known).join()) !== partitions?.join();
      });
    const { version } = metadata;
    if (topics.length > 0) await this.propose({ kind: "topics", version, topics });
    this.version = version;
    this.groups.look();
  }

  private subscribed(group: ConsumerGroup): readonly string[] {
    const known = this.topicsOf.get(group) ??
      [...new Set([...group.topics, ...group.members.flatMap(({ topics }) => topics)])];
    this.topicsOf.set(group, known);
    return known;
  }

  private get isReportDue(): boolean {
    return this.options.clock.monotonicMs() - this.reportedMs >= REPORT_MS;
  }

  private look(): void {
    const { machine: { members }, isOver } = this.options;
    if (isOver() || this.duty.isBusy()) return;
    const isDue = this.isReportDue;
    const hasMembers = () =>
      [...members.groups.keys()].some((name) => members.memberCount(name) > 0);
    if (!isDue && !hasMembers()) return;
    this.duty.begin(() => isDue ? this.ready().then(() => this.report()) : this.lookups.add(null));
  }

  /** Has the managers forget what was taken over. */
  private async report(): Promise<void> {
    const { clock, managers, home } = this.options;
    const { retentionMs } = await managers.request(takenGroupsMethod, { home }, REQUEST_MS);
    this.retentionMs = retentionMs;
    this.reportedMs = clock.monotonicMs();
  }
}

function needsThirdLevel<Fields>(command: GroupCommand<Fields, unknown>, fields: Fields): boolean {
  let isLater = (command.since ?? FIRST_LEVEL) > SECOND_LEVEL;
  command.fields.encode(fields, SECOND_LEVEL, () => isLater = true);
  return isLater;
}
