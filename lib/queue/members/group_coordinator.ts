/**
 * Consumer groups. The leader takes joins and heartbeats of members, and expels those that fall silent:
 * up to level 1 the leading manager, from then on the leader of the group's home.
 */

import { Changes } from "../../base/changes.ts";
import { Chores } from "../../base/chores.ts";
import type { CostlyAnswers } from "../../base/costly_answers.ts";
import { isErrorCode, TrilogError } from "../../base/errors.ts";
import { Gatherer } from "../../base/gatherer.ts";
import { limits } from "../../base/limits.ts";
import { every, oncePerTurn, type Repeated, whileNeeded } from "../../base/periodic.ts";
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
} from "../protocol/mod.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { CLUSTER } from "../access/access.ts";
import { describedTopics, topicsOrAny, visibleDescription } from "../access/group_visibility.ts";
import { requireLogin } from "../protocol/calls.ts";
import { type GroupContext, longestWaitMs } from "./context.ts";
import { DIVIDED_AT_ONCE, portionsOf } from "./portions.ts";
import {
  expelMany,
  type Joining,
  joinMembers,
  leaveMembers,
  type Refusal,
  releaseMany,
} from "../metadata/group_batches.ts";
import type { ConsumerGroup, GroupMember } from "../metadata/group_records.ts";
import { GroupLiveness } from "./group_liveness.ts";
import { GroupMemory, MEMBER_BYTES } from "./group_memory.ts";
import { GroupNews } from "./group_news.ts";
import {
  deletedOffsets,
  deleteGroup,
  expireGroups,
  inventedClaims,
  isExpired,
} from "../metadata/group_removal.ts";
import { assignmentView, descriptionView, groupSummaries } from "../metadata/group_views.ts";
import {
  type GroupMemberName,
  isSettled,
  partitionsToDivide,
  refuseTopicCount,
  type ReleaseFields,
  requireGroup,
  reserveGeneration,
  settleGroups,
  suspendMember,
} from "../metadata/groups.ts";

export interface GroupCoordinatorOptions extends GroupContext {
  /** Throws where the caller may not consume a topic. */
  readonly requireConsume: (call: Call, topic: string) => void;
  readonly mayConsume: (call: Call, topic: string) => boolean;
  readonly costly: CostlyAnswers;
  /** Time after a group's last member left when the group is deleted; 0: never. */
  readonly groupRetentionMs: () => number;
  /** When members of Kafka groups were last heard. */
  readonly kafkaMembers: Pick<GroupLiveness, "lastHeardMs">;
}

/** A heartbeat without what it releases. */
type Heartbeat = Omit<GroupHeartbeatRequest, "released">;

/** How often the leader looks for members that are silent and for topics that have changed. */
const LOOK_EVERY_MS = 250;
/**
 * A new leader deletes no group for so long: its clock may be ahead, which would end all that have no
 * members just then, and can be set right.
 */
const DISTRUST_MS = 3_600_000;
/** What members may say that join at the same time: they wait for each other, and cannot be counted yet. */
const JOINING_BYTES = limits.groupsBytes / 4;

export class GroupCoordinator {
  private readonly liveness = new GroupLiveness(LOOK_EVERY_MS);
  /** Heartbeats that wait for a new assignment. */
  private readonly changes: Changes;
  private readonly news = new GroupNews();
  private readonly memory = new GroupMemory<ConsumerGroup>(({ members }) =>
    members.reduce((sum, member) => sum + sizeOf(member), 0)
  );
  private joiningBytes = 0;
  private readonly joins: Gatherer<Joining, Refusal | null>;
  private readonly leaves: Gatherer<GroupMemberName, null>;
  private readonly releases: Gatherer<ReleaseFields, null>;
  /** Placement version for which a group was found to divide all that there is. */
  private readonly settled = new WeakMap<ConsumerGroup, number>();
  /** The highest generation that each member has named in a heartbeat to this coordinator. */
  private readonly acknowledged = new WeakMap<GroupMember, number>();
  private readonly looks: Repeated;
  /** A command about silent members or changed topics. */
  private readonly duty: Chores;
  private lookedForExpiredMs = -Infinity;
  private changedLeaderMs = -Infinity;

  constructor(private readonly options: GroupCoordinatorOptions) {
    const { machine, clock, leadership } = options;
    this.joins = new Gatherer({
      clock,
      pauseMs: (joins) => this.pauseFor(joins.map(({ fields }) => fields.group)),
      run: (joins) => this.joinAll(joins),
    });
    this.leaves = this.gathered(
      (leaves) => this.pauseFor(leaves.map(({ group }) => group)),
      (members) => leadership.run(leaveMembers, { members }),
    );
    this.releases = this.gathered(
      () => 20,
      (releases) => leadership.run(releaseMany, { releases }),
    );
    this.duty = new Chores(options.logger, "could not look after consumer groups");
    this.changes = new Changes(clock);
    // Each look is at all groups, and one entry of the log may change a thousand times.
    machine.onGroups(oncePerTurn(clock, () => this.news.observe(machine.state.groups)));
    machine.onGroups(oncePerTurn(clock, () => this.changes.notify()));
    leadership.onChange(() => {
      this.changedLeaderMs = clock.monotonicMs();
      this.liveness.reset();
      this.news.reset();
      this.changes.release();
    });
    this.serveAll();
    const hasGroups = () => machine.state.groups.size > 0;
    this.looks = every(clock, whileNeeded(LOOK_EVERY_MS, hasGroups), () => this.look());
    machine.onGroups(() => this.looks.hasten());
  }

  stop(): void {
    this.looks.cancel();
    this.changes.release();
  }

  private serveAll(): void {
    const { machine, serve, leadership, learn, requireConsume, costly } = this.options;
    serve(joinGroupMethod, (request, call) => this.join(request, call));
    serve(groupHeartbeatMethod, (request, call) => this.heartbeat(request, call));
    serve(leaveGroupMethod, (request, call) => this.leave(request, call));
    serve(listGroupsMethod, async ({ consistency }, call) => {
      await leadership.barrier(call, consistency);
      await costly.turn(call);
      return { groups: groupSummaries(machine.state) };
    });
    serve(describeGroupMethod, ({ group }, call) => this.describe(group, call));
    serve(reserveGenerationMethod, async (request, call) => {
      await leadership.rightsKnown(call);
      requireConsume(call, request.topic);
      await learn([request.topic]);
      // A broker asks at each commit of a Kafka client without a group. A repeat takes another one,
      // and remembering them all would leave no room for other requests.
      const requestId = call.principal.kind === "peer" ? "" : request.requestId;
      return await leadership.run(reserveGeneration, request, requestId, call);
    });
    serve(deleteGroupMethod, async (request, call) => {
      await leadership.barrier(call);
      const known = machine.state.groups.get(request.group);
      // Members may have kept offsets in topics that were never heard of here.
      const topics = known?.topics.length === 0 ? [CLUSTER] : known?.topics ?? [];
      for (const topic of topics) requireConsume(call, topic);
      return await leadership.run(deleteGroup, request, request.requestId, call);
    });
    serve(deletedGroupsMethod, async ({ groups }, call) => {
      await leadership.barrier(call);
      const { state } = machine;
      return { groups: deletedOffsets(state, groups), invented: inventedClaims(state, groups) };
    }, "peers");
  }

  /**
   * Ids and instances of members are no secrets: a client must have the right to consume what the
   * members consume that it names, and the topics that are `wanted`. Members and rights that are not
   * known here may be known to the others.
   */
  private async requireRights(
    { group, member, instance }: Pick<GroupHeartbeatRequest, "group" | "member" | "instance">,
    call: Call,
    wanted: readonly string[] = [],
  ): Promise<void> {
    const isKnown = wanted.length === 0 && this.isMember(group, member);
    if (!isKnown) await this.options.leadership.barrier(call);
    const topics = this.membersOf(group)
      .filter((one) => one.id === member || (instance !== null && one.instance === instance))
      .flatMap((one) => one.topics);
    for (const topic of topicsOrAny([...wanted, ...topics])) {
      this.options.requireConsume(call, topic);
    }
  }

  private async join(request: JoinGroupRequest, call: Call): Promise<GroupGeneration> {
    const { group } = request;
    refuseTopicCount(this.options.machine.state, request);
    this.options.leadership.require(`join group ${group}`);
    if (this.joiningBytes > JOINING_BYTES) {
      const state = "too many members join at the same time";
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
    await this.requireRights(request, call, request.topics);
    // A newcomer without topics would still hold up the others, and block a reset of the offsets.
    if (request.topics.length === 0 && !this.isMember(group, member)) {
      const consumed = this.options.machine.state.groups.get(group)?.topics ?? [];
      const subscribed = this.membersOf(group).flatMap(({ topics }) => topics);
      const topics = new Set([...consumed, ...subscribed]);
      for (const topic of topics) this.options.requireConsume(call, topic);
    }
    this.requireRoom(request);
    await this.options.learn(request.topics);
    const { returning, exclusive = false, ...fields } = request;
    const refusal = await this.joins.add({ fields, returning, exclusive });
    if (refusal !== null) {
      const { code, message, retryable } = refusal;
      throw new TrilogError(isErrorCode(code) ? code : "internal", message, { retryable });
    }
    this.liveness.heard(group, member, this.options.clock.monotonicMs());
    // A member that joins again under its id starts without an assignment.
    const joined = this.membersOf(group).find(({ id }) => id === member);
    if (joined !== undefined) this.acknowledged.delete(joined);
    return { generation: this.options.machine.state.groups.get(group)?.generation ?? 0 };
  }

  private requireRoom(request: JoinGroupRequest): void {
    const { state } = this.options.machine;
    const { group } = request;
    const bytes = this.memory.bytesOf(state.groups.get(group)) + sizeOf(request);
    if (this.memory.hasRoom(state, state.groups, group, bytes)) return;
    const where = state.groupsShare === 1 ? "the managers have" : "its home has";
    const message = `Cannot join group ${group}: ${where} no memory for more members of groups`;
    throw new TrilogError("too_many_groups", message);
  }

  /** Members of a large group come in batches: each division of its partitions has its price. */
  private async joinAll(joins: readonly Joining[]): Promise<(Refusal | null)[]> {
    const { machine: { state: { topics } }, leadership } = this.options;
    const partitionsOf = ({ fields }: Joining) =>
      fields.topics.reduce((sum, topic) => sum + (topics.get(topic)?.partitions.length ?? 0), 0);
    const refusals = new Map<Joining, Refusal | null>();
    for (const portion of portionsOf(joins, ({ fields }) => fields.group, partitionsOf)) {
      const answer = await leadership.run(joinMembers, { joins: portion });
      portion.forEach((joining, at) => refusals.set(joining, answer.refusals[at]));
    }
    return joins.map((joining) => refusals.get(joining)!);
  }

  /** Changes of present members: they leave, are expelled, or release partitions. */
  private inPortions<Item extends GroupMemberName>(changes: readonly Item[]): Item[][] {
    const { groups } = this.options.machine.state;
    const sizeOf = ({ group }: Item) => groups.get(group)?.partitions.length ?? 0;
    return portionsOf(changes, ({ group }) => group, sizeOf);
  }

  private async leave(request: LeaveGroupRequest, call: Call): Promise<GroupGeneration> {
    await this.requireRights({ ...request, instance: null }, call);
    const { group, member } = request;
    await this.leaves.add({ group, member });
    return { generation: requireGroup(this.options.machine.state, "leave", group).generation };
  }

  /** Makes commands of the changes of present members. */
  private gathered<Item extends GroupMemberName>(
    pauseMs: (changes: readonly Item[]) => number,
    replicate: (portion: readonly Item[]) => Promise<unknown>,
  ): Gatherer<Item, null> {
    const run = async (changes: readonly Item[]) => {
      for (const portion of this.inPortions(changes)) await replicate(portion);
      return changes.map(() => null);
    };
    return new Gatherer({ clock: this.options.clock, pauseMs, run });
  }

  /** The larger a group, the longer its changes are gathered: a millisecond for each member. */
  private pauseFor(groups: readonly string[]): number {
    // Spread into arguments, the changes that clients have sent meanwhile may not fit on the stack.
    const largest = groups.reduce((most, group) => Math.max(most, this.membersOf(group).length), 0);
    return Math.min(250, largest);
  }

  /**
   * Not an async function, which would keep its parameters: those of the client may be megabytes, and
   * the answer may be held back for long.
   */
  private heartbeat(
    { released, ...beat }: GroupHeartbeatRequest,
    call: Call,
  ): Promise<GroupAssignment> {
    return this.takeHeartbeat(beat, released, call).then(() => this.answerHeartbeat(beat, call));
  }

  private async takeHeartbeat(
    beat: Heartbeat,
    released: GroupHeartbeatRequest["released"],
    call: Call,
  ): Promise<void> {
    const { clock, leadership } = this.options;
    leadership.require("take heartbeat");
    await this.requireRights(beat, call);
    this.requireMember(beat);
    const { group, member, generation } = beat;
    this.liveness.heard(group, member, clock.monotonicMs(), call.from);
    // A heartbeat that was delayed past a newer one does not say what the member owns now.
    if (this.isNewestHeartbeat(group, member, generation)) await this.release(beat, released);
    if (beat.suspends) await leadership.run(suspendMember, { group, member });
  }

  private isNewestHeartbeat(group: string, id: string, generation: number): boolean {
    const member = this.membersOf(group).find((one) => one.id === id)!;
    if (generation < (this.acknowledged.get(member) ?? 0)) return false;
    this.acknowledged.set(member, generation);
    return true;
  }

  private async answerHeartbeat(beat: Heartbeat, call: Call): Promise<GroupAssignment> {
    const { machine, leadership } = this.options;
    const { group, member, generation } = beat;
    const nothingNew = () => {
      const present = machine.state.groups.get(group);
      return present !== undefined && this.news.isKnown(present, member, generation);
    };
    const waitMs = Math.min(beat.maxWaitMs, longestWaitMs(call));
    if (nothingNew() && waitMs > 0) {
      // Each change wakes every heartbeat; only those that it concerns are answered.
      await this.changes.wait(() => !nothingNew(), waitMs, call.signal);
    }
    // A deposed leader must not answer from its old state.
    await leadership.barrier(call);
    leadership.require("answer heartbeat");
    if (waitMs > 0) {
      requireLogin(call);
      await this.requireRights(beat, call);
    }
    return assignmentView(machine.state, this.requireMember(beat), member);
  }

  private async release(
    { group, member }: Heartbeat,
    released: GroupHeartbeatRequest["released"],
  ): Promise<void> {
    if (released.length === 0) return;
    const { partitions: all } = this.options.machine.state.groups.get(group) ?? { partitions: [] };
    const owned = new Map(
      all.filter(({ owner }) => owner === member).map((one) => [one.groupId, one.generation]),
    );
    // Each counts once, however often the member names it.
    const partitions = released.filter(({ groupId, generation }) =>
      owned.get(groupId) === generation && owned.delete(groupId)
    );
    if (partitions.length === 0) return;
    await this.releases.add({ group, member, partitions });
  }

  private async describe(groupName: string, call: Call): Promise<GroupDescription> {
    const { machine, clock, costly, leadership, kafkaMembers } = this.options;
    leadership.require("describe group");
    await leadership.barrier(call);
    await costly.turn(call);
    const group = requireGroup(machine.state, "describe", groupName);
    const description = descriptionView(machine.state, group, (member) => {
      const heardMs = this.liveness.lastHeardMs(groupName, member) ??
        kafkaMembers.lastHeardMs(groupName, member);
      const silentMs = clock.monotonicMs() - (heardMs ?? 0);
      return {
        lastHeardMs: heardMs === null ? null : Math.max(0, Math.round(silentMs)),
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
    const known = group?.members.find(({ id }) => id === member);
    // A suspended member has to join again: another process may take its partitions at any moment.
    if (known !== undefined && (suspends || !known.isSuspended)) return group!;
    const isReplaced = known === undefined && instance !== null &&
      group?.members.some((other) => other.instance === instance);
    if (isReplaced) {
      const state = `another process is instance ${instance} of group ${groupName} now`;
      throw new TrilogError("fenced", `Cannot take heartbeat: ${state}`);
    }
    const message = `Cannot take heartbeat: ${member} is no member of group ${groupName}`;
    throw new TrilogError("no_such_member", message);
  }

  /** The leader's duties, which may be done at any time. */
  look(): void {
    const { machine: { state }, clock, logger, leadership, canBeHeard } = this.options;
    const { term } = leadership;
    if (term === null) return;
    const silent = canBeHeard() ? this.liveness.judge(state.groups, clock.monotonicMs()) : [];
    if (this.duty.isBusy()) return;
    if (silent.length > 0) {
      // The next look expels the others.
      const [members] = this.inPortions(silent);
      const names = members.map(({ group, member }) => `${group}/${member}`).join(",");
      logger.info("expelling members of consumer groups", { members: names });
      this.duty.begin(() => leadership.run(expelMany, { term, members }));
      return;
    }
    const unsettled = this.nextUnsettled();
    if (unsettled.length === 0) this.expire();
    else this.duty.begin(() => leadership.run(settleGroups, { groups: unsettled }));
  }

  /** Groups to divide again now; the next look goes on with the others. */
  private nextUnsettled(): string[] {
    const names: string[] = [];
    let partitions = 0;
    const { state } = this.options.machine;
    for (const group of state.groups.values()) {
      if (this.isSettled(group)) continue;
      names.push(group.name);
      partitions += group.partitions.length + partitionsToDivide(state, group);
      if (partitions >= DIVIDED_AT_ONCE) break;
    }
    return names;
  }

  /** Remembers the answer: to look at all members of large groups again and again takes all time. */
  private isSettled(group: ConsumerGroup): boolean {
    const { state } = this.options.machine;
    if (this.settled.get(group) === state.placementVersion) return true;
    if (!isSettled(state, group)) return false;
    this.settled.set(group, state.placementVersion);
    return true;
  }

  /** Looks every ten seconds for groups that have been without members for too long. */
  private expire(): void {
    const { machine: { state }, clock, logger, leadership } = this.options;
    const retentionMs = this.options.groupRetentionMs();
    const nowMs = clock.monotonicMs();
    if (nowMs - this.lookedForExpiredMs < 10_000) return;
    this.lookedForExpiredMs = nowMs;
    if (nowMs - this.changedLeaderMs < Math.min(DISTRUST_MS, retentionMs)) return;
    const stampMs = leadership.stampMs();
    const wallMs = clock.wallMs();
    // Where the clock of an earlier leader was ahead, the log's stamps stay ahead.
    const presentMs = (changedAtMs: number) =>
      changedAtMs > wallMs ? stampMs : Math.min(stampMs, wallMs);
    const expired = [...state.groups.values()]
      .filter((group) => isExpired(state, group, retentionMs, presentMs(group.changedAtMs)))
      .map(({ name: group, generation }) => ({ group, generation }));
    if (expired.length === 0) return;
    logger.info("deleting consumer groups that have had no members for too long", {
      groups: expired.map(({ group }) => group).join(","),
    });
    this.duty.begin(() => leadership.run(expireGroups, { groups: expired, retentionMs }));
  }
}

/** About what is kept of a member, in bytes. */
function sizeOf({ client, topics }: Pick<JoinGroupRequest, "client" | "topics">): number {
  return topics.reduce((sum, topic) => sum + topic.length, MEMBER_BYTES + client.length);
}
