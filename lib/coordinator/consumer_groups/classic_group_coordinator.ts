/**
 * This module coordinates the consumer groups that use Kafka's classic protocol (JoinGroup,
 * SyncGroup, Heartbeat and LeaveGroup, with the static membership of KIP-345), in which one member
 * assigns the partitions. Brokers forward the members' requests, and repeat a request for as long
 * as that request is waiting for other members. The coordinator runs on the leader of the group's
 * coordinator partition.
 * `state/kafka_groups.ts` describes the group states and the effects of crashes.
 */

import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import type { ResponseThrottle } from "../../base/load/response_throttle.ts";
import { ChangeNotifier } from "../../base/async/change_notifier.ts";
import { toTrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { every, type PeriodicTask, whileNeeded } from "../../base/async/periodic.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import {
  type JoinedKafkaMember,
  type KafkaGroup,
  metadataOf,
} from "../../manager/metadata/groups/group_records.ts";
import { type GroupCommand, shareOf } from "../../manager/metadata/groups/group_state.ts";
import {
  assignKafkaGroup,
  detachedCopy,
  formKafkaGroup,
  removeKafkaMembers,
  replaceKafkaMember,
} from "../../manager/metadata/groups/kafka_groups.ts";
import { kafkaGroupViews } from "../../manager/metadata/groups/group_views.ts";
import {
  joinKafkaGroupMethod,
  type JoinKafkaGroupRequest,
  type JoinKafkaGroupResponse,
  type KafkaGroupRefusal,
  kafkaGroupsMethod,
  type KafkaGroupView,
  kafkaHeartbeatMethod,
  type KafkaHeartbeatRequest,
  type KafkaHeartbeatResponse,
  leaveKafkaGroupMethod,
  type LeaveKafkaGroupRequest,
  type LeaveKafkaGroupResponse,
  syncKafkaGroupMethod,
  type SyncKafkaGroupRequest,
  type SyncKafkaGroupResponse,
} from "../../protocol/mod.ts";
import { callOnBehalfOf } from "../../protocol/access/delegation.ts";
import { assignedPartitions, subscribedTopics } from "../../protocol/groups/kafka_assignment.ts";
import type { GroupContext, ServeGroups } from "./context.ts";
import { GroupLiveness, type GroupSessions } from "./group_liveness.ts";
import { GroupMemory, MEMBER_BYTES } from "./group_memory.ts";
import {
  canKeepAssignment,
  chosenProtocol,
  ClassicRebalance,
  sameAs,
  sameProtocols,
  sizeOf,
  withoutMatching,
} from "./classic_rebalance.ts";
import { joinedMember, refusedJoin, WAITING_TO_JOIN } from "./classic_joins.ts";
import { ClassicMembers, type SharedMembership } from "./classic_members.ts";
import { PendingSyncs } from "./pending_syncs.ts";

export interface ClassicGroupCoordinatorOptions extends GroupContext {
  readonly responseThrottle: ResponseThrottle;
  readonly nativeGroups: () => SharedMembership;
  readonly mayConsume: (call: Call, topic: string) => boolean;
}

/** The fields that all commands for classic groups have in common. */
interface CommonFields {
  readonly term: number;
  readonly group: string;
}

type MemberIdentity = Pick<JoinedKafkaMember, "id" | "instance">;

/** The interval at which the coordinator checks for expired sessions and rebalance timeouts. */
const CHECK_INTERVAL_MS = 100;
/**
 * A description of groups that is larger than this takes a millisecond or more to build. Such
 * responses are throttled, because all members of a group request the description at the same time.
 */
const EXPENSIVE_DESCRIPTION_BYTES = 32 * 1024;

export class ClassicGroupCoordinator {
  readonly liveness = new GroupLiveness(CHECK_INTERVAL_MS);
  /** The join and sync requests that are waiting for other members. */
  private readonly changes: ChangeNotifier;
  private readonly rebalances = new Map<string, ClassicRebalance>();
  private readonly pendingSyncs = new PendingSyncs();
  private readonly memory: GroupMemory<KafkaGroup>;
  private readonly classicMembers: ClassicMembers;
  private readonly checkTimer: PeriodicTask;

  constructor(private readonly options: ClassicGroupCoordinatorOptions) {
    this.memory = new GroupMemory(storedSizeOf, options.groupsBytes);
    const { serve, clock, responseThrottle, leadership, machine } = options;
    this.changes = new ChangeNotifier(clock);
    this.classicMembers = new ClassicMembers(options, options.nativeGroups);
    leadership.onChange(() => {
      this.liveness.reset();
      this.rebalances.clear();
      this.pendingSyncs.clear();
      this.changes.notify();
      this.checkTimer.reschedule();
    });
    // Only brokers may call these methods. They check the permissions of their clients themselves.
    const serveBrokers: ServeGroups = (method, run) => serve(method, run, "peers");
    serveBrokers(
      joinKafkaGroupMethod,
      (request, call) =>
        options.nativeGroups().expiry.withRoomFor(request.group, () => this.join(request, call)),
    );
    serveBrokers(syncKafkaGroupMethod, (request, call) => this.sync(request, call));
    serveBrokers(kafkaHeartbeatMethod, (request, call) => this.heartbeat(request, call));
    serveBrokers(leaveKafkaGroupMethod, (request) => this.leave(request));
    serveBrokers(kafkaGroupsMethod, async ({ groups }, call) => {
      await leadership.barrier(call);
      if (this.isExpensiveToDescribe(groups)) await responseThrottle.acquire(call);
      const views = kafkaGroupViews(machine.state, groups);
      return { groups: views.map((view) => this.withRebalance(view)) };
    });
    const { rebalances } = this;
    const hasGroups = () => machine.state.kafkaGroups.size + rebalances.size > 0;
    this.checkTimer = every(clock, whileNeeded(CHECK_INTERVAL_MS, hasGroups), () => {
      if (leadership.term !== null) this.check();
    });
  }

  stop(): void {
    this.checkTimer.cancel();
    this.changes.release();
  }

  /**
   * Returns whether the description of these groups (of all groups, if `names` is null) is
   * expensive to build.
   */
  private isExpensiveToDescribe(names: readonly string[] | null): boolean {
    if (names === null) return true;
    const bytesOf = (name: string) => MEMBER_BYTES + this.memory.bytesOf(this.kafkaGroup(name));
    return names.reduce((sum, name) => sum + bytesOf(name), 0) > EXPENSIVE_DESCRIPTION_BYTES;
  }

  /** Adds a rebalance that exists only in memory to the description of a group with members. */
  private withRebalance(view: KafkaGroupView): KafkaGroupView {
    const { name, protocol, members } = view;
    if (!this.rebalances.has(name) || this.membersOf(name).length === 0) return view;
    // A list of all groups omits their members.
    const latest = members.length === 0 ? [] : this.latestMembersOf(name);
    const assignments = new Map(members.map(({ id, assignment }) => [id, assignment]));
    return {
      ...view,
      state: "rebalancing",
      members: latest.map((member) => ({
        ...member,
        metadata: metadataOf(member, protocol),
        assignment: assignments.get(member.id) ?? EMPTY_BYTES,
      })),
    };
  }

  private async join(request: JoinKafkaGroupRequest, call: Call): Promise<JoinKafkaGroupResponse> {
    const { leadership } = this.options;
    const { group, maxWaitMs } = request;
    leadership.require(`join group ${group}`);
    if (this.classicMembers.serves(group)) return await this.classicMembers.join(request);
    const member = joinedMember(request);
    const refusal = this.joinRefusal(request, member);
    if (refusal !== "none") return refusedJoin(refusal);
    if (!this.mayJoin(request, member, call)) return refusedJoin("not_authorized");
    const former = this.replaceableMember(request, member);
    if (former !== null) return await this.replaceStaticMember(request, former, member);
    // There must be no await before the member is added to the rebalance, because the next join is
    // validated against it.
    this.recordHeartbeat(group, member.id);
    if (!this.isInCurrentGeneration(group, member)) {
      const rebalance = this.rebalance(group, request.protocolType);
      rebalance.join(detachedCopy(member), this.nowMs);
      // The waiting join of another process with this instance id must be refused.
      if (member.instance !== null) this.changes.notify();
      this.completeRebalanceIfReady(group);
      const isOver = () => leadership.term === null || !this.rebalances.get(group)?.has(member.id);
      await this.changes.wait(isOver, Math.min(maxWaitMs, call.deadlineMs / 2));
      if (rebalance.wasRemoved(member.id)) {
        const isFenced = rebalance.members.some(sameAs(member));
        return refusedJoin(isFenced ? "fenced_instance" : "unknown_member");
      }
      this.recordHeartbeat(group, member.id);
    }
    await leadership.barrier(call);
    leadership.require(`join group ${group}`);
    return this.isInCurrentGeneration(group, member)
      ? this.joined(group, member.id)
      : WAITING_TO_JOIN;
  }

  /**
   * Returns the reason for refusing a join, or `none`. A member is refused if it is unknown or
   * fenced, if its protocols do not match the group's, or if the group is full.
   */
  private joinRefusal(
    { group, isNew, protocolType }: JoinKafkaGroupRequest,
    member: JoinedKafkaMember,
  ): KafkaGroupRefusal {
    const { state } = this.options.machine;
    const rebalance = this.rebalances.get(group);
    const others = this.latestMembersOf(group).filter((candidate) => !sameAs(candidate)(member));
    const type = rebalance?.protocolType ?? state.kafkaGroups.get(group)?.protocolType;
    const hasOtherProtocolType = others.length > 0 && type !== protocolType;
    if (
      hasOtherProtocolType || this.options.isWorkGroup(group) ||
      chosenProtocol(member, [member, ...others]) === null
    ) {
      return "inconsistent_protocol";
    }
    const identityRefusal = isNew ? "none" : this.identityRefusal(group, member);
    if (identityRefusal !== "none") return identityRefusal;
    const sizeBytes = [member, ...others].reduce((sum, candidate) => sum + sizeOf(candidate), 0);
    const exceedsGroupLimit = !state.groups.has(group) &&
      state.groups.size >= shareOf(state, limits.groups);
    const isFull = others.length >= limits.groupMembers || exceedsGroupLimit ||
      this.isTooLarge(group, others.length + 1, sizeBytes);
    return isFull ? "group_full" : "none";
  }

  /**
   * Returns whether the user may consume the topics of the member that it replaces, or else those of
   * all members. The broker's own check cannot see the members that are joining at the same time.
   */
  private mayJoin(
    { group, protocolType, host, user = "" }: JoinKafkaGroupRequest,
    member: JoinedKafkaMember,
    call: Call,
  ): boolean {
    if (user === "") return true;
    const members = this.latestMembersOf(group);
    const replaced = members.filter(sameAs(member));
    const topics = (replaced.length > 0 ? replaced : members)
      .flatMap(({ protocols }) => protocols)
      .flatMap(({ metadata }) => subscribedTopics(protocolType, metadata));
    const userCall = callOnBehalfOf(call, { kind: "user", user, from: host }, call.method);
    return [...new Set(topics)].every((topic) => this.options.mayConsume(userCall, topic));
  }

  /**
   * Returns the id of the member that a restarted static member can replace without a rebalance, or
   * null if the restarted member has to join in the normal way.
   */
  private replaceableMember(
    { group, isNew }: JoinKafkaGroupRequest,
    joined: JoinedKafkaMember,
  ): string | null {
    const kafkaGroup = this.kafkaGroup(group);
    if (!isNew || joined.instance === null || kafkaGroup === undefined) return null;
    const former = this.membersOf(group).find(({ instance }) => instance === joined.instance);
    const isStable = kafkaGroup.state === "stable" && !this.rebalances.has(group);
    if (former === undefined || former.id === joined.id || !isStable) return null;
    return canKeepAssignment(kafkaGroup, former, joined) ? former.id : null;
  }

  /** Gives a restarted static member the assignment of its predecessor, without a rebalance. */
  private async replaceStaticMember(
    { group, canSkipAssignment }: JoinKafkaGroupRequest,
    former: string,
    joined: JoinedKafkaMember,
  ): Promise<JoinKafkaGroupResponse> {
    this.recordHeartbeat(group, joined.id);
    await this.run(replaceKafkaMember, group, { former, joined });
    // Another process with the same instance id may have joined first, or the leadership may have
    // changed.
    if (this.memberOf(group, joined.id) === undefined) return WAITING_TO_JOIN;
    const response = this.joined(group, joined.id);
    if (response.leader !== joined.id) return response;
    // The group leader must not compute an assignment. If it cannot be told so (KIP-814), the
    // response names its predecessor as the group leader.
    return canSkipAssignment
      ? { ...response, skipsAssignment: true }
      : { ...response, leader: former, members: [] };
  }

  /**
   * Returns whether the current generation already satisfies this join, so that no rebalance is
   * needed.
   */
  private isInCurrentGeneration(group: string, member: JoinedKafkaMember): boolean {
    const kafkaGroup = this.kafkaGroup(group);
    if (kafkaGroup === undefined || this.isRebalancing(group)) return false;
    const existing = this.memberOf(group, member.id)?.joined;
    if (existing === undefined || !sameProtocols(existing, member)) return false;
    // The group leader rejoins in order to trigger a rebalance, for example after partitions were
    // added.
    return kafkaGroup.state === "assigning" || kafkaGroup.leader !== member.id;
  }

  private joined(group: string, member: string): JoinKafkaGroupResponse {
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
      skipsAssignment: false,
    };
  }

  private async sync(request: SyncKafkaGroupRequest, call: Call): Promise<SyncKafkaGroupResponse> {
    const { leadership } = this.options;
    const { group, member, generation, assignments, maxWaitMs } = request;
    leadership.require(`assign partitions of group ${group}`);
    const isAccepted = this.syncRefusal(request) === "none";
    if (isAccepted) this.pendingSyncs.recordSync(group, member);
    if (isAccepted && this.kafkaGroup(group)?.state === "assigning") {
      if (this.kafkaGroup(group)?.leader === member) {
        if (this.isTooLargeWith(request)) return { ...UNASSIGNED, refusal: "group_full" };
        await this.options.refreshTopics(this.topicsIn(request));
        await this.run(assignKafkaGroup, group, { generation, assignments });
      } else {
        const isOver = () =>
          leadership.term === null || this.memberRefusal(request, true) !== "none" ||
          this.kafkaGroup(group)?.state !== "assigning";
        // The repeated request serves as the member's heartbeat, so the wait must end well within
        // the session timeout.
        const sessionMs = this.memberOf(group, member)?.joined.sessionTimeoutMs ?? 0;
        this.recordHeartbeat(group, member);
        await this.changes.wait(isOver, Math.min(maxWaitMs, call.deadlineMs / 2, sessionMs / 3));
      }
    }
    await leadership.barrier(call);
    leadership.require(`assign partitions of group ${group}`);
    if (this.classicMembers.serves(group)) return this.classicMembers.sync(request);
    const refusal = this.syncRefusal(request);
    const kafkaGroup = this.kafkaGroup(group);
    if (refusal !== "none") return { ...UNASSIGNED, refusal };
    this.recordHeartbeat(group, member);
    const assignment = this.memberOf(group, member)?.assignment ?? EMPTY_BYTES;
    return { refusal, pending: kafkaGroup?.state === "assigning", assignment };
  }

  private syncRefusal(request: SyncKafkaGroupRequest): KafkaGroupRefusal {
    const refusal = this.memberRefusal(request, true);
    if (refusal !== "none" && refusal !== "rebalance_in_progress") return refusal;
    const { protocolType, protocol } = this.kafkaGroup(request.group)!;
    const isConsistent = (request.protocolType ?? protocolType) === protocolType &&
      (request.protocol ?? protocol) === protocol;
    return isConsistent ? refusal : "inconsistent_protocol";
  }

  private topicsIn({ group, assignments }: SyncKafkaGroupRequest): readonly string[] {
    const { protocolType } = this.kafkaGroup(group)!;
    const partitions = assignments.flatMap(({ assignment }) =>
      assignedPartitions(protocolType, assignment)
    );
    return [...new Set(partitions.map(({ topic }) => topic))];
  }

  private isTooLargeWith({ group, assignments }: SyncKafkaGroupRequest): boolean {
    const members = this.membersOf(group);
    const joinedBytes = members.reduce((sum, joined) => sum + sizeOf(joined), 0);
    const bytes = assignments.reduce((sum, { assignment }) => sum + assignment.length, joinedBytes);
    return this.isTooLarge(group, members.length, bytes);
  }

  /**
   * Returns whether a group whose members' metadata takes `sizeBytes` would exceed the memory
   * limits.
   */
  private isTooLarge(group: string, members: number, sizeBytes: number): boolean {
    const { state } = this.options.machine;
    const { kafkaGroups } = state;
    const groupBytes = sizeBytes + members * MEMBER_BYTES;
    const joiningBytes = () => {
      let sum = 0;
      for (const [name, { bytes }] of this.rebalances) {
        const storedBytes = this.memory.bytesOf(kafkaGroups.get(name));
        if (name !== group) sum += Math.max(0, bytes - storedBytes);
      }
      return sum;
    };
    return sizeBytes > limits.kafkaGroupBytes ||
      !this.memory.hasCapacity(state, kafkaGroups, group, groupBytes, joiningBytes);
  }

  private async heartbeat(
    request: KafkaHeartbeatRequest,
    call: Call,
  ): Promise<KafkaHeartbeatResponse> {
    const { leadership, machine: { state } } = this.options;
    const { group, member, commits } = request;
    leadership.require("process heartbeat");
    await leadership.barrier(call);
    leadership.require("process heartbeat");
    if (this.classicMembers.serves(group)) {
      // The heartbeat may downgrade the group, whose sessions must then be checked here.
      return await this.classicMembers.heartbeat(request).finally(() =>
        this.checkTimer.reschedule()
      );
    }
    const refusal = this.memberRefusal(request, !commits);
    const isMember = refusal === "none" || refusal === "rebalance_in_progress";
    if (isMember) this.recordHeartbeat(group, member);
    const isAssigning = commits && this.kafkaGroup(group)?.state === "assigning" &&
      !this.rebalances.has(group);
    return {
      refusal: refusal === "none" && isAssigning ? "rebalance_in_progress" : refusal,
      born: state.groups.get(group)?.born ?? 0,
      memberEpoch: null,
    };
  }

  /**
   * Returns the reason for refusing a member's request, or `none`. If `rejoins` is set, the request
   * is also refused during a rebalance, so that the member rejoins.
   */
  private memberRefusal(
    { group, generation, member, instance }: Omit<KafkaHeartbeatRequest, "commits">,
    rejoins: boolean,
  ): KafkaGroupRefusal {
    const refusal = this.identityRefusal(group, { id: member, instance });
    if (refusal !== "none") return refusal;
    if (this.memberOf(group, member) === undefined) return "unknown_member";
    const current = this.options.machine.state.groups.get(group)?.generation;
    if (current !== generation) return "illegal_generation";
    return rejoins && this.isRebalancing(group) ? "rebalance_in_progress" : "none";
  }

  /** Returns `none` if a member has this id and, unless it is null, this instance id. */
  private identityRefusal(group: string, { id, instance }: MemberIdentity): KafkaGroupRefusal {
    const found = this.findMember(group, { id, instance });
    if (found === undefined) return "unknown_member";
    return found.id === id ? "none" : "fenced_instance";
  }

  /**
   * Finds a member by its instance id or, if that is null, by its id. A static member that is
   * waiting to join takes precedence over its predecessor.
   */
  private findMember(
    group: string,
    { id, instance }: MemberIdentity,
  ): JoinedKafkaMember | undefined {
    const matches = (member: JoinedKafkaMember) =>
      instance === null ? member.id === id : member.instance === instance;
    return this.rebalances.get(group)?.members.find(matches) ?? this.membersOf(group).find(matches);
  }

  private isRebalancing(group: string): boolean {
    return this.kafkaGroup(group)?.state === "rebalancing" || this.rebalances.has(group);
  }

  private async leave(
    { group, members }: LeaveKafkaGroupRequest,
  ): Promise<LeaveKafkaGroupResponse> {
    this.options.leadership.require(`leave group ${group}`);
    const leaving = new Set<string>();
    const refusals = members.map((identity): KafkaGroupRefusal => {
      const found = this.findMember(group, identity);
      if (found === undefined || leaving.has(found.id)) return "unknown_member";
      if (identity.id !== "" && found.id !== identity.id) return "fenced_instance";
      leaving.add(found.id);
      // If the member is waiting to replace its predecessor, the predecessor is removed too.
      const stored = this.membersOf(group).find(sameAs(found));
      if (stored !== undefined && identity.instance !== null) leaving.add(stored.id);
      return "none";
    });
    if (leaving.size > 0) await this.remove(group, [...leaving]);
    // An upgrade may have preceded the removal. The broker then removes the members from the
    // upgraded group, as it does for any member that is unknown here.
    const isUpgraded = this.classicMembers.serves(group);
    return { refusals: isUpgraded ? members.map(() => "unknown_member") : refusals };
  }

  /** Removes members from a group. The remaining members have to rejoin. */
  private async remove(group: string, members: readonly string[]): Promise<void> {
    for (const member of members) this.rebalances.get(group)?.leave(member);
    this.changes.notify();
    const isStored = members.some((member) => this.memberOf(group, member) !== undefined);
    if (isStored) await this.run(removeKafkaMembers, group, { members });
    this.completeRebalanceIfReady(group);
  }

  /**
   * Completes the rebalances that are ready, and expels the members whose sessions have expired.
   */
  private check(): void {
    const { state } = this.options.machine;
    for (const { name, protocolType, ...kafkaGroup } of state.kafkaGroups.values()) {
      // This resumes a rebalance that began under an earlier leader.
      if (kafkaGroup.state === "rebalancing" && kafkaGroup.members.length > 0) {
        this.rebalance(name, protocolType);
      }
      // An earlier leader may have received the other members' SyncGroup requests.
      if (kafkaGroup.state === "assigning") this.expectSyncs(name, [kafkaGroup.leader]);
    }
    for (const group of this.rebalances.keys()) this.completeRebalanceIfReady(group);
    if (!this.options.canReceiveHeartbeats()) return;
    const timedOut = this.liveness.expiredMembers(this.sessions(), this.nowMs);
    const expelled = this.pendingSyncs.takeLate(state, this.nowMs);
    for (const { group, member } of timedOut) {
      expelled.set(group, [...expelled.get(group) ?? [], member]);
    }
    for (const [group, members] of expelled) {
      this.options.logger.info("expelling members of a Kafka consumer group", {
        group,
        members: members.join(","),
      });
      this.remove(group, members).catch((thrown) => this.logFailure(group, thrown));
    }
  }

  private expectSyncs(group: string, members: readonly string[]): void {
    const kafkaGroup = this.kafkaGroup(group);
    if (kafkaGroup?.state !== "assigning" || this.rebalances.has(group)) return;
    const { generation } = this.options.machine.state.groups.get(group)!;
    this.pendingSyncs.expect(kafkaGroup, generation, members, this.nowMs);
  }

  /** Returns the members of all groups, including those that are still waiting to join. */
  private sessions(): Map<string, GroupSessions> {
    const groups = new Map<string, GroupSessions>();
    const { kafkaGroups } = this.options.machine.state;
    for (const name of new Set([...kafkaGroups.keys(), ...this.rebalances.keys()])) {
      const current = this.membersOf(name);
      const joining = this.rebalances.get(name)?.members ?? [];
      const existing = new Set(current.map(({ id }) => id));
      const members = [...current, ...joining.filter(({ id }) => !existing.has(id))];
      groups.set(name, { name, members });
    }
    return groups;
  }

  private rebalance(group: string, protocolType: string): ClassicRebalance {
    const existing = this.rebalances.get(group);
    if (existing !== undefined) return existing;
    const started = new ClassicRebalance(protocolType, this.nowMs);
    this.rebalances.set(group, started);
    this.pendingSyncs.cancel(group);
    this.changes.notify();
    this.checkTimer.reschedule();
    return started;
  }

  /** Starts the next generation if the group's rebalance is ready to complete. */
  private completeRebalanceIfReady(group: string): void {
    const { leadership } = this.options;
    const rebalance = this.rebalances.get(group);
    const kafkaGroup = this.kafkaGroup(group);
    if (rebalance === undefined || rebalance.isCompleting) return;
    if (this.classicMembers.serves(group)) {
      // The waiting joins are repeated, and `classicMembers` answers them.
      this.rebalances.delete(group);
      return this.changes.notify();
    }
    if (!rebalance.isReady(kafkaGroup, this.nowMs)) return;
    const { members: joined, protocolType } = rebalance;
    const members = [...joined, ...rebalance.absentStaticMembers(kafkaGroup)];
    const former = this.membersOf(group).map(({ id }) => id);
    const isEmpty = members.length === 0;
    if (isEmpty && former.length === 0) return void this.rebalances.delete(group);
    const leader = isEmpty ? null : rebalance.leader(kafkaGroup);
    const protocol = leader === null ? null : chosenProtocol(leader, members);
    rebalance.isCompleting = true;
    const forming = leader === null || protocol === null
      ? this.run(removeKafkaMembers, group, { members: former })
      : this.run(formKafkaGroup, group, { protocolType, protocol, leader: leader.id, members });
    forming.catch((thrown) => this.logFailure(group, thrown)).finally(() => {
      if (this.rebalances.get(group) === rebalance) this.rebalances.delete(group);
      this.expectSyncs(group, members.map(({ id }) => id));
      this.changes.notify();
      const departed = joined.map(({ id }) => id).filter((id) => !rebalance.has(id));
      if (departed.length === 0 || leadership.term === null) return;
      // These members left after the command was proposed. Unless they are removed, the group waits
      // for them.
      this.remove(group, departed).catch((thrown) => this.logFailure(group, thrown));
    });
  }

  /** Replicates a command that takes effect only in the current term. */
  private async run<Fields extends CommonFields>(
    command: GroupCommand<Fields, unknown>,
    group: string,
    fields: Omit<Fields, keyof CommonFields>,
  ): Promise<void> {
    const { leadership } = this.options;
    await leadership.run(command, { ...fields, group, term: leadership.term ?? 0 } as Fields);
    this.changes.notify();
  }

  private logFailure(group: string, thrown: unknown): void {
    const reason = toTrilogError(thrown).message;
    this.options.logger.debug("cannot change a Kafka consumer group", { group, reason });
  }

  private kafkaGroup(group: string): KafkaGroup | undefined {
    return this.options.machine.state.kafkaGroups.get(group);
  }

  /** Returns the members of the current generation, with the data from their join requests. */
  private membersOf(group: string): JoinedKafkaMember[] {
    return this.kafkaGroup(group)?.members.map(({ joined }) => joined) ?? [];
  }

  /** Returns the members that are waiting to join, and the others of the current generation. */
  private latestMembersOf(group: string): JoinedKafkaMember[] {
    const joining = this.rebalances.get(group)?.members ?? [];
    return [...withoutMatching(this.membersOf(group), joining), ...joining];
  }

  private memberOf(group: string, id: string): KafkaGroup["members"][number] | undefined {
    return this.kafkaGroup(group)?.members.find(({ joined }) => joined.id === id);
  }

  private recordHeartbeat(group: string, member: string): void {
    this.liveness.recordHeartbeat(group, member, this.nowMs);
  }

  private get nowMs(): number {
    return this.options.clock.monotonicMs();
  }
}

const UNASSIGNED = { pending: false, assignment: EMPTY_BYTES };

function storedSizeOf({ members }: KafkaGroup): number {
  return members.reduce(
    (sum, candidate) => sum + sizeOf(candidate.joined) + candidate.assignment.length + MEMBER_BYTES,
    0,
  );
}
