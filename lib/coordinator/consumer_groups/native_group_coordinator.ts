/**
 * This module coordinates the consumer groups whose partitions are assigned by the server. These
 * are the groups of trilog's native clients and of Kafka clients that use the consumer protocol of
 * KIP-848. The coordinator handles joins and heartbeats, and expels members whose sessions have
 * expired. It runs on the leader of the group's coordinator partition.
 */

import { ChangeNotifier } from "../../base/async/change_notifier.ts";
import { BackgroundTasks } from "../../base/async/background_tasks.ts";
import type { ResponseThrottle } from "../../base/load/response_throttle.ts";
import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { Batcher } from "../../base/async/batcher.ts";
import { limits } from "../../base/limits.ts";
import { every, oncePerTurn, type PeriodicTask, whileNeeded } from "../../base/async/periodic.ts";
import {
  deletedGroupsMethod,
  deleteGroupMethod,
  describeGroupMethod,
  type GroupAssignment,
  type GroupDescription,
  type GroupGeneration,
  groupHeartbeatMethod,
  type GroupHeartbeatRequest,
  joinGroupMethod,
  type JoinGroupRequest,
  leaveGroupMethod,
  type LeaveGroupRequest,
  listGroupsMethod,
  reserveGenerationMethod,
} from "../../protocol/mod.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { CLUSTER } from "../../protocol/access/access.ts";
import {
  describedTopics,
  topicsOrAny,
  visibleDescription,
} from "../../protocol/access/group_visibility.ts";
import { storedGroupName } from "../../protocol/groups/group_names.ts";
import { subscribedTopics } from "../../protocol/groups/kafka_assignment.ts";
import { requireLogin } from "../../protocol/calls.ts";
import { type GroupContext, maxLongPollMs } from "./context.ts";
import { MAX_COMMAND_PARTITIONS, splitIntoChunks } from "./command_chunks.ts";
import {
  expelMany,
  joinMembers,
  leaveMembers,
  type MemberJoin,
  type Refusal,
  releaseMany,
} from "../../manager/metadata/groups/group_batches.ts";
import { upgradeGroup } from "../../manager/metadata/groups/group_migration.ts";
import {
  type ConsumerGroup,
  type GroupMember,
  metadataOf,
} from "../../manager/metadata/groups/group_records.ts";
import { sizeOf as classicSizeOf } from "./classic_rebalance.ts";
import { GenerationReservations } from "./generation_reservations.ts";
import { GroupExpiry, type GroupRetention } from "./group_expiry.ts";
import { GroupLiveness } from "./group_liveness.ts";
import { GroupMemory, MEMBER_BYTES } from "./group_memory.ts";
import { AssignmentChanges } from "./group_notifications.ts";
import {
  deletedOffsets,
  deleteGroup,
  inventedClaims,
} from "../../manager/metadata/groups/group_removal.ts";
import {
  assignmentView,
  descriptionView,
  groupSummaries,
} from "../../manager/metadata/groups/group_views.ts";
import {
  countAssignablePartitions,
  type GroupMemberName,
  isBalanced,
  rebalanceGroups,
  refuseTopicCount,
  type ReleaseFields,
  requireGroup,
  suspendMember,
  validateJoin,
} from "../../manager/metadata/groups/groups.ts";
import { errorOfReason } from "../../base/refusals/refusal.ts";

export interface NativeGroupCoordinatorOptions extends GroupContext {
  /** Throws if the caller lacks permission to consume the topic. */
  readonly requireConsume: (call: Call, topic: string) => void;
  readonly mayConsume: (call: Call, topic: string) => boolean;
  readonly responseThrottle: ResponseThrottle;
  readonly groupRetention: () => GroupRetention;
  /** The times of the last heartbeats of the members of classic Kafka groups. */
  readonly kafkaMembers: Pick<GroupLiveness, "lastHeartbeatMs">;
}

/** A heartbeat request without its list of released partitions. */
type Heartbeat = Omit<GroupHeartbeatRequest, "released">;

/** The interval at which the coordinator checks for expired sessions and changed topics. */
const CHECK_INTERVAL_MS = 250;
/**
 * The limit on the total size of the joins in flight. The memory limit for groups counts a member
 * only after its join is stored.
 */
const MAX_JOINING_BYTES = limits.groupsBytes / 4;

export class NativeGroupCoordinator {
  readonly expiry: GroupExpiry;
  private readonly liveness = new GroupLiveness(CHECK_INTERVAL_MS);
  /** The heartbeats that are waiting for a new assignment. */
  private readonly changes: ChangeNotifier;
  private readonly assignmentChanges = new AssignmentChanges();
  private readonly memory: GroupMemory<ConsumerGroup>;
  private joiningBytes = 0;
  private readonly joins: Batcher<MemberJoin, Refusal | null>;
  private readonly leaves: Batcher<GroupMemberName, null>;
  private readonly releases: Batcher<ReleaseFields, null>;
  /**
   * For each group, the placement version at which its assignment was last found to cover all
   * partitions. The placement version changes whenever the partitions of a topic change.
   */
  private readonly balancedAtVersion = new WeakMap<ConsumerGroup, number>();
  /** The highest generation that each member has sent in a heartbeat to this coordinator. */
  private readonly acknowledgedGenerations = new WeakMap<GroupMember, number>();
  private readonly reservations: GenerationReservations;
  private readonly checkTimer: PeriodicTask;
  /** Runs at most one command at a time for expired sessions, changed topics or expired groups. */
  private readonly backgroundTask: BackgroundTasks;

  constructor(private readonly options: NativeGroupCoordinatorOptions) {
    this.memory = new GroupMemory<ConsumerGroup>(
      ({ members }) =>
        members.reduce((sum, member) => sum + sizeOf(member) + classicBytesOf(member), 0),
      options.groupsBytes,
    );
    const { machine, clock, leadership } = options;
    this.joins = new Batcher({
      clock,
      intervalMs: (joins) => this.batchDelayFor(joins.map(({ fields }) => fields.group)),
      run: (joins) => this.joinAll(joins),
    });
    this.leaves = this.newBatcher(
      (leaves) => this.batchDelayFor(leaves.map(({ group }) => group)),
      (members) => leadership.run(leaveMembers, { members }),
    );
    this.releases = this.newBatcher(
      () => 20,
      (releases) => leadership.run(releaseMany, { releases }),
    );
    this.reservations = new GenerationReservations(
      options,
      () => options.groupRetention().retentionMs,
    );
    this.expiry = new GroupExpiry(options, options.groupRetention, this.reservations);
    this.backgroundTask = new BackgroundTasks(options.logger, "cannot maintain consumer groups");
    this.changes = new ChangeNotifier(clock);
    // The listeners run once per event-loop turn, because each scans all groups and one log entry
    // may make a thousand changes.
    machine.onGroups(
      oncePerTurn(clock, () => this.assignmentChanges.observe(machine.state.groups)),
    );
    machine.onGroups(oncePerTurn(clock, () => this.changes.notify()));
    leadership.onChange(() => {
      this.liveness.reset();
      this.assignmentChanges.reset();
      this.changes.release();
    });
    this.serveAll();
    const hasGroups = () => machine.state.groups.size > 0;
    this.checkTimer = every(clock, whileNeeded(CHECK_INTERVAL_MS, hasGroups), () => this.check());
    machine.onGroups(() => this.checkTimer.reschedule());
  }

  stop(): void {
    this.checkTimer.cancel();
    this.changes.release();
  }

  recordHeartbeat(group: string, member: string, host: string): void {
    this.liveness.recordHeartbeat(group, member, this.options.clock.monotonicMs(), host);
  }

  /** Returns whether the memory limit allows a group to grow by `addedBytes`. */
  hasCapacity(group: string, addedBytes: number): boolean {
    const { state } = this.options.machine;
    const bytes = this.memory.bytesOf(state.groups.get(group)) + addedBytes;
    return this.memory.hasCapacity(state, state.groups, group, bytes);
  }

  private serveAll(): void {
    const { machine, serve, leadership, refreshTopics, requireConsume, responseThrottle } =
      this.options;
    serve(joinGroupMethod, (request, call) => this.join(request, call));
    serve(groupHeartbeatMethod, (request, call) => this.heartbeat(request, call));
    serve(leaveGroupMethod, (request, call) => this.leave(request, call));
    serve(listGroupsMethod, async ({ consistency }, call) => {
      await leadership.barrier(call, consistency);
      await responseThrottle.acquire(call);
      return { groups: groupSummaries(machine.state) };
    });
    serve(describeGroupMethod, ({ group }, call) => this.describe(group, call));
    serve(reserveGenerationMethod, async (request, call) => {
      await leadership.awaitCurrentUsers(call);
      requireConsume(call, request.topic);
      await refreshTopics([request.topic]);
      return await this.expiry.withRoomFor(
        request.group,
        () => this.reservations.reserve(request, call),
      );
    });
    serve(deleteGroupMethod, async (request, call) => {
      await leadership.barrier(call);
      await call.received?.admitChange();
      const existing = machine.state.groups.get(request.group);
      // A group with no recorded topics may still have committed offsets in any topic, so the
      // caller then needs a cluster-wide permission.
      const topics = existing?.topics.length === 0 ? [CLUSTER] : existing?.topics ?? [];
      // The deletion follows the reservations in flight in the log, and would undo them too.
      const gained = this.reservations.topicsInFlight(request.group);
      for (const topic of [...topics, ...gained]) requireConsume(call, topic);
      return await leadership.run(deleteGroup, request, request.requestId, call);
    });
    serve(deletedGroupsMethod, async ({ groups }, call) => {
      await leadership.barrier(call);
      const { state } = machine;
      return { groups: deletedOffsets(state, groups), neverIssued: inventedClaims(state, groups) };
    }, "peers");
  }

  /**
   * Throws unless the caller may consume the topics in `requestedTopics` and the topics of every
   * member that the request names. The check is needed because member ids and instance ids are not
   * secret.
   *
   * The local state may lack recent members and permissions, so the check waits for a read barrier.
   * The barrier is skipped for an existing member that requests no topics.
   */
  private async requirePermissions(
    { group, member, instance }: Pick<GroupHeartbeatRequest, "group" | "member" | "instance">,
    call: Call,
    requestedTopics: readonly string[] = [],
  ): Promise<void> {
    const isKnownMember = requestedTopics.length === 0 && this.isMember(group, member);
    if (!isKnownMember) await this.options.leadership.barrier(call);
    const topics = this.membersOf(group)
      .filter((candidate) =>
        candidate.id === member || (instance !== null && candidate.instance === instance)
      )
      .flatMap((candidate) => candidate.topics);
    for (const topic of topicsOrAny([...requestedTopics, ...topics])) {
      this.options.requireConsume(call, topic);
    }
  }

  private async join(request: JoinGroupRequest, call: Call): Promise<GroupGeneration> {
    const { group } = request;
    refuseTopicCount({
      groupsShare: this.options.machine.state.groupsShare,
      allowsLargeGroups: true,
    }, request);
    this.options.leadership.require(`join group ${group}`);
    if (this.joiningBytes > MAX_JOINING_BYTES) {
      const state = "too many members are joining at the same time; try again";
      throw new TrilogError("overloaded", `Cannot join group ${group}: ${state}`);
    }
    const bytes = sizeOf(request);
    this.joiningBytes += bytes;
    try {
      return await this.admit(request, call);
    } finally {
      this.joiningBytes -= bytes;
    }
  }

  private async admit(request: JoinGroupRequest, call: Call): Promise<GroupGeneration> {
    const { group, member } = request;
    await this.requirePermissions(request, call, request.topics);
    // A new member without topics would still delay the other members and block an offset reset, so
    // it needs permission for the group's topics.
    if (request.topics.length === 0 && !this.isMember(group, member)) {
      const consumed = this.options.machine.state.groups.get(group)?.topics ?? [];
      const subscribed = this.membersOf(group).flatMap(({ topics }) => topics);
      const topics = new Set([...consumed, ...subscribed]);
      for (const topic of topics) this.options.requireConsume(call, topic);
    }
    this.requireCapacity(request);
    await this.options.refreshTopics(request.topics);
    const { returning, exclusive = false, ...fields } = request;
    if (this.needsUpgrade(group)) await this.upgrade(request, call);
    const refusal = await this.expiry.withRoomFor(
      group,
      () => this.joins.add({ fields, returning, exclusive }),
    );
    if (refusal !== null && this.needsUpgrade(group)) {
      const reason = "it has just become a classic group; try again";
      throw new TrilogError("unavailable", `Cannot join group ${group}: ${reason}`);
    }
    if (refusal !== null) {
      const { code, reason, retryable } = refusal;
      throw errorOfReason(code as ErrorCode, reason, { retryable });
    }
    this.liveness.recordHeartbeat(group, member, this.options.clock.monotonicMs());
    // A member that joins again under its id starts without an assignment.
    const joined = this.membersOf(group).find(({ id }) => id === member);
    if (joined !== undefined) this.acknowledgedGenerations.delete(joined);
    return { generation: this.options.machine.state.groups.get(group)?.generation ?? 0 };
  }

  private needsUpgrade(group: string): boolean {
    return Boolean(this.options.machine.state.kafkaGroups.get(group)?.members.length);
  }

  /**
   * Upgrades the classic group that a member is about to join. That affects all its members, so the
   * caller needs permission for their topics, and its join must be valid.
   */
  private async upgrade(request: JoinGroupRequest, call: Call): Promise<void> {
    const { machine: { state }, leadership, requireConsume, refreshTopics } = this.options;
    validateJoin(state, request, request.returning);
    const { protocolType, protocol, members } = state.kafkaGroups.get(request.group)!;
    const topics = new Set(
      members.flatMap(({ joined }) => subscribedTopics(protocolType, metadataOf(joined, protocol))),
    );
    for (const topic of topics) requireConsume(call, topic);
    await refreshTopics([...topics]);
    await leadership.run(upgradeGroup, { group: request.group, strategy: request.strategy });
  }

  private requireCapacity(request: JoinGroupRequest): void {
    const { group } = request;
    if (this.hasCapacity(group, sizeOf(request))) return;
    const message =
      `Cannot join group ${group}: the coordinator has reached the memory limit for group members`;
    throw new TrilogError("too_many_groups", message);
  }

  /**
   * Replicates a batch of joins in as few commands as possible, because each command rebalances its
   * groups.
   */
  private async joinAll(joins: readonly MemberJoin[]): Promise<(Refusal | null)[]> {
    const { machine: { state: { topics } }, leadership } = this.options;
    const partitionsOf = ({ fields }: MemberJoin) =>
      fields.topics.reduce((sum, topic) => sum + (topics.get(topic)?.partitions.length ?? 0), 0);
    const refusals = new Map<MemberJoin, Refusal | null>();
    for (const chunk of splitIntoChunks(joins, ({ fields }) => fields.group, partitionsOf)) {
      const response = await leadership.run(joinMembers, { joins: chunk });
      chunk.forEach((joining, index) => refusals.set(joining, response.refusals[index]));
    }
    return joins.map((joining) => refusals.get(joining)!);
  }

  /**
   * Splits the leaves, expulsions or releases of existing members into chunks of one command each.
   */
  private splitChanges<Item extends GroupMemberName>(changes: readonly Item[]): Item[][] {
    const { groups } = this.options.machine.state;
    const sizeOf = ({ group }: Item) => groups.get(group)?.partitions.length ?? 0;
    return splitIntoChunks(changes, ({ group }) => group, sizeOf);
  }

  private async leave(request: LeaveGroupRequest, call: Call): Promise<GroupGeneration> {
    await this.requirePermissions({ ...request, instance: null }, call);
    const { group, member } = request;
    await this.leaves.add({ group, member });
    return {
      generation: requireGroup(this.options.machine.state, "leave_group", group).generation,
    };
  }

  /** Returns a batcher that turns the changes of existing members into commands. */
  private newBatcher<Item extends GroupMemberName>(
    intervalMs: (changes: readonly Item[]) => number,
    replicate: (chunk: readonly Item[]) => Promise<unknown>,
  ): Batcher<Item, null> {
    const run = async (changes: readonly Item[]) => {
      for (const chunk of this.splitChanges(changes)) await replicate(chunk);
      return changes.map(() => null);
    };
    return new Batcher({ clock: this.options.clock, intervalMs, run });
  }

  /**
   * Returns how long changes are batched, which is one millisecond per member of the largest group,
   * up to 250 ms.
   */
  private batchDelayFor(groups: readonly string[]): number {
    // `Math.max(...)` is avoided because a large batch, spread into arguments, could overflow the
    // stack.
    const largest = groups.reduce((max, group) => Math.max(max, this.membersOf(group).length), 0);
    return Math.min(250, largest);
  }

  /**
   * Handles a heartbeat. This is not an async function, because that would keep its parameters,
   * which may take megabytes, in memory during a long poll.
   */
  private heartbeat(
    { released, ...heartbeat }: GroupHeartbeatRequest,
    call: Call,
  ): Promise<GroupAssignment> {
    return this.processHeartbeat(heartbeat, released, call).then(() =>
      this.answerHeartbeat(heartbeat, call)
    );
  }

  private async processHeartbeat(
    heartbeat: Heartbeat,
    released: GroupHeartbeatRequest["released"],
    call: Call,
  ): Promise<void> {
    const { clock, leadership } = this.options;
    leadership.require("process heartbeat");
    await this.requirePermissions(heartbeat, call);
    this.requireMember(heartbeat);
    const { group, member, generation } = heartbeat;
    this.liveness.recordHeartbeat(group, member, clock.monotonicMs(), call.from);
    // If a newer heartbeat has overtaken this one, the list of released partitions is out of date
    // and is ignored.
    if (this.isNewestHeartbeat(group, member, generation)) await this.release(heartbeat, released);
    if (heartbeat.suspends) await leadership.run(suspendMember, { group, member });
  }

  private isNewestHeartbeat(group: string, id: string, generation: number): boolean {
    const member = this.membersOf(group).find((candidate) => candidate.id === id)!;
    if (generation < (this.acknowledgedGenerations.get(member) ?? 0)) return false;
    // A generation that was never issued would make all later heartbeats look out of date.
    if (generation > this.options.machine.state.groups.get(group)!.generation) return false;
    this.acknowledgedGenerations.set(member, generation);
    return true;
  }

  private async answerHeartbeat(heartbeat: Heartbeat, call: Call): Promise<GroupAssignment> {
    const { machine, leadership } = this.options;
    const { group, member, generation } = heartbeat;
    const isUnchanged = () => {
      const current = machine.state.groups.get(group);
      return current !== undefined &&
        this.assignmentChanges.isUpToDate(current, member, generation);
    };
    const waitMs = Math.min(heartbeat.maxWaitMs, maxLongPollMs(call));
    if (isUnchanged() && waitMs > 0) {
      // Every change wakes every waiting heartbeat, but only the affected members get a response.
      await this.changes.wait(() => !isUnchanged(), waitMs, call.signal);
    }
    // A deposed leader must not answer from its old state.
    await leadership.barrier(call);
    leadership.require("answer heartbeat");
    if (waitMs > 0) {
      requireLogin(call);
      await this.requirePermissions(heartbeat, call);
    }
    return assignmentView(machine.state, this.requireMember(heartbeat), member);
  }

  private async release(
    { group, member }: Heartbeat,
    released: GroupHeartbeatRequest["released"],
  ): Promise<void> {
    if (released.length === 0) return;
    const { partitions: all } = this.options.machine.state.groups.get(group) ?? { partitions: [] };
    const owned = new Map(
      all.filter(({ owner }) => owner === member).map((
        candidate,
      ) => [candidate.raftGroupId, candidate.generation]),
    );
    // A partition that the member lists several times is released only once.
    const partitions = released.filter(({ raftGroupId, generation }) =>
      owned.get(raftGroupId) === generation && owned.delete(raftGroupId)
    );
    if (partitions.length === 0) return;
    await this.releases.add({ group, member, partitions });
  }

  private async describe(groupName: string, call: Call): Promise<GroupDescription> {
    const { machine, clock, responseThrottle, leadership, kafkaMembers } = this.options;
    leadership.require("describe group");
    await leadership.barrier(call);
    await responseThrottle.acquire(call);
    const group = requireGroup(machine.state, "describe_group", groupName);
    const description = descriptionView(machine.state, group, (member) => {
      const lastHeartbeatMs = this.liveness.lastHeartbeatMs(groupName, member) ??
        kafkaMembers.lastHeartbeatMs(groupName, member);
      const sinceHeartbeatMs = clock.monotonicMs() - (lastHeartbeatMs ?? 0);
      return {
        lastHeardMs: lastHeartbeatMs === null ? null : Math.max(0, Math.round(sinceHeartbeatMs)),
        host: this.liveness.hostOf(groupName, member),
      };
    });
    const { mayConsume, requireConsume } = this.options;
    const visible = visibleDescription(description, (topic) => mayConsume(call, topic));
    if (visible !== null) return visible;
    for (const topic of describedTopics(description)) requireConsume(call, topic);
    return description;
  }

  private membersOf(group: string): ConsumerGroup["members"] {
    return this.options.machine.state.groups.get(group)?.members ?? [];
  }

  private isMember(group: string, member: string): boolean {
    return this.membersOf(group).some(({ id }) => id === member);
  }

  private requireMember({ group: groupName, member, instance, suspends }: Heartbeat) {
    const group = this.options.machine.state.groups.get(groupName);
    const existing = group?.members.find((one) =>
      one.id === member && (instance === null || one.instance === instance)
    );
    // A suspended member (a static member that has stopped) has to join again, because another
    // process may take its partitions at any moment.
    if (existing !== undefined && (suspends || !existing.isSuspended)) return group!;
    if (existing === undefined && instance !== null && this.hasInstance(groupName, instance)) {
      const state = `another process has taken over instance ${instance} of group ${groupName}`;
      throw new TrilogError("fenced", `Cannot process heartbeat: ${state}`);
    }
    const message = `Cannot process heartbeat: ${member} is not a member of group ${groupName}`;
    throw new TrilogError("no_such_member", message);
  }

  /** Returns whether a member has this instance id. The group may have been downgraded. */
  private hasInstance(group: string, storedInstance: string): boolean {
    const classicMembers = this.options.machine.state.kafkaGroups.get(group)?.members ?? [];
    return this.membersOf(group).some(({ instance }) => instance === storedInstance) ||
      classicMembers.some(({ joined }) =>
        storedGroupName(joined.instance ?? "") === storedInstance
      );
  }

  /**
   * Expels members whose sessions have expired, rebalances groups whose topics have changed, and
   * deletes expired groups. It is safe to call this at any time.
   */
  check(): void {
    const { machine: { state }, clock, logger, leadership, canReceiveHeartbeats } = this.options;
    const { term } = leadership;
    if (term === null) return;
    const timedOut = canReceiveHeartbeats()
      ? this.liveness.expiredMembers(state.groups, clock.monotonicMs())
      : [];
    if (this.backgroundTask.isBusy()) return;
    if (timedOut.length > 0) {
      // Only the first chunk is expelled now. The next check expels the rest.
      const [members] = this.splitChanges(timedOut);
      const names = members.map(({ group, member }) => `${group}/${member}`).join(",");
      logger.info("expelling members of consumer groups", { members: names });
      this.backgroundTask.start(() => leadership.run(expelMany, { term, members }));
      return;
    }
    const unbalanced = this.nextUnbalanced();
    const task = unbalanced.length === 0
      ? this.expiry.dueDeletion()
      : () => leadership.run(rebalanceGroups, { groups: unbalanced });
    if (task !== null) this.backgroundTask.start(task);
  }

  /**
   * Returns as many of the groups that need a rebalance as fit in one command. The next check
   * handles the rest.
   */
  private nextUnbalanced(): string[] {
    const names: string[] = [];
    let partitions = 0;
    const { state } = this.options.machine;
    for (const group of state.groups.values()) {
      if (this.isBalanced(group)) continue;
      names.push(group.name);
      partitions += group.partitions.length + countAssignablePartitions(state, group);
      if (partitions >= MAX_COMMAND_PARTITIONS) break;
    }
    return names;
  }

  /**
   * Returns whether a group's assignment covers its topics. The result is cached, because scanning
   * all members of large groups at every check would use up the processor.
   */
  private isBalanced(group: ConsumerGroup): boolean {
    const { state } = this.options.machine;
    if (this.balancedAtVersion.get(group) === state.placementVersion) return true;
    if (!isBalanced(state, group)) return false;
    this.balancedAtVersion.set(group, state.placementVersion);
    return true;
  }
}

function classicBytesOf({ classic }: GroupMember): number {
  return classic ? classicSizeOf(classic.joined) + classic.assignment.length : 0;
}

/** Estimates the memory that a member takes, in bytes. */
function sizeOf({ client, topics }: Pick<JoinGroupRequest, "client" | "topics">): number {
  return topics.reduce((sum, topic) => sum + topic.length, MEMBER_BYTES + client.length);
}
