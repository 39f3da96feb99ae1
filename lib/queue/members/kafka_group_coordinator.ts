/**
 * Consumer groups of Kafka clients. Brokers pass on what members ask for, and repeat what waits for
 * other members; the leading manager answers, or from level 2 on the leader of the group's home.
 * `../metadata/kafka_groups.ts` has the states and what follows where a process dies.
 */

import { EMPTY_BYTES } from "../../base/bytes.ts";
import type { CostlyAnswers } from "../../base/costly_answers.ts";
import { Changes } from "../../base/changes.ts";
import { toTrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { every, type Repeated, whileNeeded } from "../../base/periodic.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import type { JoinedKafkaMember, KafkaGroup } from "../metadata/group_records.ts";
import { type GroupCommand, shareOf } from "../metadata/group_state.ts";
import {
  assignKafkaGroup,
  formKafkaGroup,
  owned,
  removeKafkaMembers,
  replaceKafkaMember,
} from "../metadata/kafka_groups.ts";
import { kafkaGroupViews } from "../metadata/group_views.ts";
import {
  type JoinKafkaGroupAnswer,
  joinKafkaGroupMethod,
  type JoinKafkaGroupRequest,
  type KafkaGroupRefusal,
  kafkaGroupsMethod,
  type KafkaHeartbeatAnswer,
  kafkaHeartbeatMethod,
  type KafkaHeartbeatRequest,
  type LeaveKafkaGroupAnswer,
  leaveKafkaGroupMethod,
  type LeaveKafkaGroupRequest,
  type SyncKafkaGroupAnswer,
  syncKafkaGroupMethod,
  type SyncKafkaGroupRequest,
} from "../protocol/mod.ts";
import { assignedPartitions } from "../protocol/kafka_assignment.ts";
import type { GroupContext, ServeGroups } from "./context.ts";
import { GroupLiveness, type LivingGroup } from "./group_liveness.ts";
import { GroupMemory, MEMBER_BYTES } from "./group_memory.ts";
import {
  KafkaRebalance,
  metadataOf,
  sameAs,
  sameMetadata,
  sharedProtocol,
  sizeOf,
  withoutPlaces,
} from "./kafka_rebalance.ts";

export interface KafkaGroupCoordinatorOptions extends GroupContext {
  readonly costly: CostlyAnswers;
}

/** What all commands about these groups begin with. */
interface Decision {
  readonly term: number;
  readonly group: string;
}

/** How often the leader looks for members that are silent and for rebalances whose time is over. */
const LOOK_EVERY_MS = 100;
/** A longer description of groups takes a millisecond or more: all members of a group ask for it together. */
const LONG_BYTES = 32 * 1024;

export class KafkaGroupCoordinator {
  readonly liveness = new GroupLiveness(LOOK_EVERY_MS);
  /** Joins and syncs that wait for other members. */
  private readonly changes: Changes;
  private readonly rebalances = new Map<string, KafkaRebalance>();
  private readonly memory = new GroupMemory(keptOf);
  private readonly looks: Repeated;

  constructor(private readonly options: KafkaGroupCoordinatorOptions) {
    const { serve, clock, costly, leadership, machine } = options;
    this.changes = new Changes(clock);
    leadership.onChange(() => {
      this.liveness.reset();
      this.rebalances.clear();
      this.changes.notify();
      this.looks.hasten();
    });
    // Brokers check the rights of the clients that they speak for.
    const serveBrokers: ServeGroups = (method, run) => serve(method, run, "peers");
    serveBrokers(joinKafkaGroupMethod, (request, call) => this.join(request, call));
    serveBrokers(syncKafkaGroupMethod, (request, call) => this.sync(request, call));
    serveBrokers(kafkaHeartbeatMethod, (request, call) => this.heartbeat(request, call));
    serveBrokers(leaveKafkaGroupMethod, (request) => this.leave(request));
    serveBrokers(kafkaGroupsMethod, async ({ groups }, call) => {
      await leadership.barrier(call);
      if (this.isLong(groups)) await costly.turn(call);
      return { groups: kafkaGroupViews(machine.state, groups) };
    });
    const { rebalances } = this;
    const hasGroups = () => machine.state.kafkaGroups.size + rebalances.size > 0;
    this.looks = every(clock, whileNeeded(LOOK_EVERY_MS, hasGroups), () => {
      if (leadership.term !== null) this.look();
    });
  }

  stop(): void {
    this.looks.cancel();
    this.changes.release();
  }

  /** Whether it takes long to describe these groups, or all. */
  private isLong(names: readonly string[] | null): boolean {
    if (names === null) return true;
    const bytesOf = (name: string) => MEMBER_BYTES + this.memory.bytesOf(this.kafka(name));
    return names.reduce((sum, name) => sum + bytesOf(name), 0) > LONG_BYTES;
  }

  private async join(request: JoinKafkaGroupRequest, call: Call): Promise<JoinKafkaGroupAnswer> {
    const { leadership } = this.options;
    const { group, maxWaitMs } = request;
    leadership.require(`join group ${group}`);
    const member = joinedMember(request);
    const refusal = this.refuseJoin(request, member);
    if (refusal !== "none") return { ...waitingToJoin, refusal, pending: false };
    const former = this.placeOf(request, member);
    if (former !== null) return await this.takeOver(group, former, member);
    // No await until it is counted among those that join: the next one is judged by them.
    this.heard(group, member.id);
    if (!this.isPresent(group, member)) {
      this.rebalance(group, request.protocolType).join(owned(member), this.nowMs);
      this.formWhereReady(group);
      const isOver = () => leadership.term === null || !this.rebalances.get(group)?.has(member.id);
      await this.changes.wait(isOver, Math.min(maxWaitMs, call.deadlineMs / 2));
      this.heard(group, member.id);
    }
    await leadership.barrier(call);
    leadership.require(`join group ${group}`);
    return this.isPresent(group, member) ? this.joined(group, member.id) : waitingToJoin;
  }

  /** Why a member may not join: it is unknown, fenced, or of another kind than the others. */
  private refuseJoin(
    { group, isNew, protocolType }: JoinKafkaGroupRequest,
    member: JoinedKafkaMember,
  ): KafkaGroupRefusal {
    const { state } = this.options.machine;
    const { id, instance } = member;
    const present = this.membersOf(group);
    const rebalance = this.rebalances.get(group);
    const isMember = present.some((one) => one.id === id) || (rebalance?.has(id) ?? false);
    if (!isNew && !isMember) return this.refuseStranger(group, instance);
    const joining = rebalance?.members ?? [];
    const others = [...withoutPlaces(present, joining), ...joining]
      .filter((one) => !sameAs(one)(member));
    const type = rebalance?.protocolType ?? state.kafkaGroups.get(group)?.protocolType;
    const isOther = others.length > 0 && type !== protocolType;
    const ownMembers = state.groups.get(group)?.members.length ?? 0;
    if (ownMembers > 0 || isOther || sharedProtocol(member, [member, ...others]) === null) {
      return "inconsistent_protocol";
    }
    const sizeBytes = [member, ...others].reduce((sum, one) => sum + sizeOf(one), 0);
    const isOneTooMany = !state.groups.has(group) &&
      state.groups.size >= shareOf(state, limits.groups);
    const isFull = others.length >= limits.groupMembers || isOneTooMany ||
      this.isTooLarge(group, others.length + 1, sizeBytes);
    return isFull ? "group_full" : "none";
  }

  /** Id of the member whose place one takes that was restarted; null where it has to join like any other. */
  private placeOf(
    { group, isNew }: JoinKafkaGroupRequest,
    joined: JoinedKafkaMember,
  ): string | null {
    const kafka = this.kafka(group);
    if (!isNew || joined.instance === null || kafka === undefined) return null;
    const former = this.membersOf(group).find(({ instance }) => instance === joined.instance);
    const isSettled = kafka.state === "stable" && !this.rebalances.has(group);
    if (former === undefined || former.id === joined.id || !isSettled) return null;
    return sameMetadata(former, joined, kafka.protocol) ? former.id : null;
  }

  /** The member gets what the one before it had, and no other member is asked for anything. */
  private async takeOver(
    group: string,
    former: string,
    joined: JoinedKafkaMember,
  ): Promise<JoinKafkaGroupAnswer> {
    this.heard(group, joined.id);
    await this.run(replaceKafkaMember, group, { former, joined });
    // Another member of that name may have been quicker, or another manager may lead.
    if (this.memberOf(group, joined.id) === undefined) return waitingToJoin;
    // The leader that it names is another one, so it does not divide the partitions again.
    return { ...this.joined(group, joined.id), leader: former, members: [] };
  }

  /** Whether the present generation is what this join asks for. */
  private isPresent(group: string, member: JoinedKafkaMember): boolean {
    const kafka = this.kafka(group);
    if (kafka === undefined || this.isRebalancing(group)) return false;
    const known = this.memberOf(group, member.id)?.joined;
    if (known === undefined || !sameMetadata(known, member, kafka.protocol)) return false;
    // The leader joins again to have the partitions divided again, such as where there are more.
    return kafka.state === "assigning" || kafka.leader !== member.id;
  }

  private joined(group: string, member: string): JoinKafkaGroupAnswer {
    const { state } = this.options.machine;
    const { protocol, leader, members } = state.kafkaGroups.get(group)!;
    const all = members.map(({ joined }) => ({
      id: joined.id,
      instance: joined.instance,
      metadata: metadataOf(joined, protocol),
    }));
    return {
      refusal: "none",
      pending: false,
      generation: state.groups.get(group)!.generation,
      protocol,
      leader,
      members: leader === member ? all : [],
    };
  }

  private async sync(request: SyncKafkaGroupRequest, call: Call): Promise<SyncKafkaGroupAnswer> {
    const { leadership } = this.options;
    const { group, member, generation, assignments, maxWaitMs } = request;
    leadership.require(`divide partitions of group ${group}`);
    if (this.refuse(request, true) === "none" && this.kafka(group)?.state === "assigning") {
      if (this.kafka(group)?.leader === member) {
        if (this.isTooLargeWith(request)) return { ...UNASSIGNED, refusal: "group_full" };
        await this.options.learn(this.topicsIn(request));
        await this.run(assignKafkaGroup, group, { generation, assignments });
      } else {
        const isOver = () =>
          leadership.term === null || this.refuse(request, true) !== "none" ||
          this.kafka(group)?.state !== "assigning";
        // The repeat is a sign that the member lives: it is to come within the session.
        const sessionMs = this.memberOf(group, member)?.joined.sessionTimeoutMs ?? 0;
        this.heard(group, member);
        await this.changes.wait(isOver, Math.min(maxWaitMs, call.deadlineMs / 2, sessionMs / 3));
      }
    }
    await leadership.barrier(call);
    leadership.require(`divide partitions of group ${group}`);
    const refusal = this.refuse(request, true);
    const kafka = this.kafka(group);
    if (refusal !== "none") return { ...UNASSIGNED, refusal };
    this.heard(group, member);
    const assignment = this.memberOf(group, member)?.assignment ?? EMPTY_BYTES;
    return { refusal, pending: kafka?.state === "assigning", assignment };
  }

  private topicsIn({ group, assignments }: SyncKafkaGroupRequest): readonly string[] {
    const { protocolType } = this.kafka(group)!;
    const places = assignments.flatMap(({ assignment }) =>
      assignedPartitions(protocolType, assignment)
    );
    return [...new Set(places.map(({ topic }) => topic))];
  }

  private isTooLargeWith({ group, assignments }: SyncKafkaGroupRequest): boolean {
    const members = this.membersOf(group);
    const joinedBytes = members.reduce((sum, joined) => sum + sizeOf(joined), 0);
    const bytes = assignments.reduce((sum, { assignment }) => sum + assignment.length, joinedBytes);
    return this.isTooLarge(group, members.length, bytes);
  }

  /** Whether a group whose members say so much is beyond what can be kept. */
  private isTooLarge(group: string, members: number, sizeBytes: number): boolean {
    const { state } = this.options.machine;
    const { kafkaGroups } = state;
    const ownBytes = sizeBytes + members * MEMBER_BYTES;
    const joiningBytes = () => {
      let sum = 0;
      for (const [name, { bytes }] of this.rebalances) {
        const keptBytes = this.memory.bytesOf(kafkaGroups.get(name));
        if (name !== group) sum += Math.max(0, bytes - keptBytes);
      }
      return sum;
    };
    return sizeBytes > limits.kafkaGroupBytes ||
      !this.memory.hasRoom(state, kafkaGroups, group, ownBytes, joiningBytes);
  }

  private async heartbeat(
    request: KafkaHeartbeatRequest,
    call: Call,
  ): Promise<KafkaHeartbeatAnswer> {
    const { leadership, machine: { state } } = this.options;
    const { group, member, commits } = request;
    leadership.require("take heartbeat");
    await leadership.barrier(call);
    leadership.require("take heartbeat");
    const refusal = this.refuse(request, !commits);
    const isMember = refusal === "none" || refusal === "rebalance_in_progress";
    if (isMember) this.heard(group, member);
    const isAssigning = commits && this.kafka(group)?.state === "assigning" &&
      !this.rebalances.has(group);
    return {
      refusal: refusal === "none" && isAssigning ? "rebalance_in_progress" : refusal,
      born: state.groups.get(group)?.born ?? 0,
    };
  }

  /** Why a member of a generation is refused; `rejoins`: also where it has to join again. */
  private refuse(
    { group, generation, member, instance }: Omit<KafkaHeartbeatRequest, "commits">,
    rejoins: boolean,
  ): KafkaGroupRefusal {
    if (this.memberOf(group, member) === undefined) return this.refuseStranger(group, instance);
    const present = this.options.machine.state.groups.get(group)?.generation;
    if (present !== generation) return "illegal_generation";
    return rejoins && this.isRebalancing(group) ? "rebalance_in_progress" : "none";
  }

  /** The refusal of a caller that is no member. */
  private refuseStranger(group: string, instance: string | null): KafkaGroupRefusal {
    const isTaken = this.membersOf(group).some((one) => one.instance === instance);
    return instance !== null && isTaken ? "fenced_instance" : "unknown_member";
  }

  private isRebalancing(group: string): boolean {
    return this.kafka(group)?.state === "rebalancing" || this.rebalances.has(group);
  }

  private async leave({ group, members }: LeaveKafkaGroupRequest): Promise<LeaveKafkaGroupAnswer> {
    this.options.leadership.require(`leave group ${group}`);
    const rebalance = this.rebalances.get(group);
    const leaving: string[] = [];
    const refusals = members.map(({ id, instance }): KafkaGroupRefusal => {
      const found = this.kafka(group)?.members.find(({ joined }) =>
        instance === null ? joined.id === id : joined.instance === instance
      )?.joined;
      const isNew = rebalance?.has(id) ?? false;
      rebalance?.leave(id);
      if (found === undefined) return isNew ? "none" : "unknown_member";
      if (id !== "" && found.id !== id) return "fenced_instance";
      leaving.push(found.id);
      return "none";
    });
    if (leaving.length > 0) await this.remove(group, leaving);
    return { refusals };
  }

  /** Takes members out; those that are left have to join again. */
  private async remove(group: string, members: readonly string[]): Promise<void> {
    for (const member of members) this.rebalances.get(group)?.leave(member);
    await this.run(removeKafkaMembers, group, { members });
    this.formWhereReady(group);
  }

  /** The leader's duties. */
  private look(): void {
    const { state } = this.options.machine;
    for (const { name, protocolType, ...kafka } of state.kafkaGroups.values()) {
      // What an earlier leader had begun to gather.
      if (kafka.state === "rebalancing" && kafka.members.length > 0) {
        this.rebalance(name, protocolType);
      }
    }
    for (const group of this.rebalances.keys()) this.formWhereReady(group);
    if (!this.options.canBeHeard()) return;
    const silent = this.liveness.judge(this.living(), this.nowMs);
    for (const [group, ofGroup] of Map.groupBy(silent, ({ group }) => group)) {
      const members = ofGroup.map(({ member }) => member);
      this.options.logger.info("expelling members of a Kafka consumer group", {
        group,
        members: members.join(","),
      });
      this.remove(group, members).catch((thrown) => this.failed(group, thrown));
    }
  }

  /** Members of all groups, those that only wait to join among them. */
  private living(): Map<string, LivingGroup> {
    const groups = new Map<string, LivingGroup>();
    const { kafkaGroups } = this.options.machine.state;
    for (const name of new Set([...kafkaGroups.keys(), ...this.rebalances.keys()])) {
      const present = this.membersOf(name);
      const joining = this.rebalances.get(name)?.members ?? [];
      const known = new Set(present.map(({ id }) => id));
      const members = [...present, ...joining.filter(({ id }) => !known.has(id))];
      groups.set(name, { name, members });
    }
    return groups;
  }

  private rebalance(group: string, protocolType: string): KafkaRebalance {
    const known = this.rebalances.get(group);
    if (known !== undefined) return known;
    const begun = new KafkaRebalance(protocolType, this.nowMs);
    this.rebalances.set(group, begun);
    this.changes.notify();
    this.looks.hasten();
    return begun;
  }

  /** Begins the next generation where all members have joined it. */
  private formWhereReady(group: string): void {
    const { leadership } = this.options;
    const rebalance = this.rebalances.get(group);
    const kafka = this.kafka(group);
    if (rebalance === undefined || rebalance.forming || !rebalance.isReady(kafka, this.nowMs)) {
      return;
    }
    const { members, protocolType } = rebalance;
    const former = this.membersOf(group).map(({ id }) => id);
    const isEmpty = members.length === 0;
    if (isEmpty && former.length === 0) return void this.rebalances.delete(group);
    const leader = isEmpty ? null : rebalance.leader(kafka);
    const protocol = leader === null ? null : sharedProtocol(leader, members);
    rebalance.forming = true;
    const forming = leader === null || protocol === null
      ? this.run(removeKafkaMembers, group, { members: former })
      : this.run(formKafkaGroup, group, { protocolType, protocol, leader: leader.id, members });
    forming.catch((thrown) => this.failed(group, thrown)).finally(() => {
      if (this.rebalances.get(group) === rebalance) this.rebalances.delete(group);
      this.changes.notify();
      const gone = members.map(({ id }) => id).filter((id) => !rebalance.has(id));
      if (gone.length === 0 || leadership.term === null) return;
      // They have left since the command was made, and would be waited for.
      this.remove(group, gone).catch((thrown) => this.failed(group, thrown));
    });
  }

  /** Replicates a decision of this leadership. */
  private async run<Fields extends Decision>(
    command: GroupCommand<Fields, unknown>,
    group: string,
    fields: Omit<Fields, keyof Decision>,
  ): Promise<void> {
    const { leadership } = this.options;
    await leadership.run(command, { ...fields, group, term: leadership.term ?? 0 } as Fields);
    this.changes.notify();
  }

  private failed(group: string, thrown: unknown): void {
    const reason = toTrilogError(thrown).message;
    this.options.logger.debug("could not change a Kafka consumer group", { group, reason });
  }

  private kafka(group: string): KafkaGroup | undefined {
    return this.options.machine.state.kafkaGroups.get(group);
  }

  /** Those of the present generation, as they have joined. */
  private membersOf(group: string): JoinedKafkaMember[] {
    return this.kafka(group)?.members.map(({ joined }) => joined) ?? [];
  }

  private memberOf(group: string, id: string): KafkaGroup["members"][number] | undefined {
    return this.kafka(group)?.members.find(({ joined }) => joined.id === id);
  }

  private heard(group: string, member: string): void {
    this.liveness.heard(group, member, this.nowMs);
  }

  private get nowMs(): number {
    return this.options.clock.monotonicMs();
  }
}

const UNASSIGNED = { pending: false, assignment: EMPTY_BYTES };
const waitingToJoin: JoinKafkaGroupAnswer = {
  refusal: "none",
  pending: true,
  generation: 0,
  protocol: "",
  leader: "",
  members: [],
};

function joinedMember(request: JoinKafkaGroupRequest): JoinedKafkaMember {
  const { member: id, instance, client, host, protocols } = request;
  const { sessionTimeoutMs, rebalanceTimeoutMs } = request;
  return { id, instance, client, host, sessionTimeoutMs, rebalanceTimeoutMs, protocols };
}

function keptOf({ members }: KafkaGroup): number {
  return members.reduce(
    (sum, one) => sum + sizeOf(one.joined) + one.assignment.length + MEMBER_BYTES,
    0,
  );
}
