/**
 * This module serves JoinGroup, SyncGroup and Heartbeat in a group whose partitions the coordinator
 * assigns. No member is the group leader there, and no member waits for another one.
 * `state/group_migration.ts` has the commands.
 */

import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import { toTrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { isReplaceable } from "../../protocol/groups/classic_consumers.ts";
import { storedGroupName } from "../../protocol/groups/group_names.ts";
import { subscribedTopics } from "../../protocol/groups/kafka_assignment.ts";
import type {
  JoinKafkaGroupRequest,
  JoinKafkaGroupResponse,
  KafkaGroupRefusal,
  KafkaHeartbeatRequest,
  KafkaHeartbeatResponse,
  SyncKafkaGroupRequest,
  SyncKafkaGroupResponse,
} from "../../protocol/mod.ts";
import { joinedMember, refusedJoin, WAITING_TO_JOIN } from "./classic_joins.ts";
import { chosenProtocol, sameAs, sizeOf } from "./classic_rebalance.ts";
import type { GroupContext } from "./context.ts";
import type { GroupExpiry } from "./group_expiry.ts";
import { MEMBER_BYTES } from "./group_memory.ts";
import { leaveMembers } from "../../manager/metadata/groups/group_batches.ts";
import {
  canDowngrade,
  downgradeGroup,
  hasStorableIds,
  joinClassicMember,
  mustRejoin,
} from "../../manager/metadata/groups/group_migration.ts";
import type {
  ClassicMembership,
  GroupMember,
  JoinedKafkaMember,
} from "../../manager/metadata/groups/group_records.ts";

/** The sessions and the memory limit that classic members share with the group's other members. */
export interface SharedMembership {
  readonly expiry: Pick<GroupExpiry, "withRoomFor">;
  recordHeartbeat(group: string, member: string, host: string): void;
  hasCapacity(group: string, addedBytes: number): boolean;
}

type MemberIdentity = Omit<KafkaHeartbeatRequest, "commits">;

export class ClassicMembers {
  /** When each member that has not sent SyncGroup yet has joined. */
  private readonly joinedAtMs = new WeakMap<ClassicMembership, number>();
  /** When each member was first asked to join again. */
  private readonly askedAtMs = new WeakMap<ClassicMembership, number>();
  /** When each member was first told to release each partition that it still owns. */
  private readonly revokedAtMs = new WeakMap<ClassicMembership, ReadonlyMap<string, number>>();

  constructor(
    private readonly options: GroupContext,
    private readonly shared: () => SharedMembership,
  ) {}

  /** Returns whether the coordinator assigns the partitions of this group. */
  serves(group: string): boolean {
    return this.membersOf(group).length > 0;
  }

  async join(request: JoinKafkaGroupRequest): Promise<JoinKafkaGroupResponse> {
    const { leadership, refreshTopics } = this.options;
    const { group, isNew, protocolType } = request;
    const joined = joinedMember(request);
    const offered = joined.protocols.find((protocol) => isReplaceable(protocolType, protocol));
    if (offered === undefined || !hasStorableIds(joined)) {
      return refusedJoin("inconsistent_protocol");
    }
    const refusal = this.joinRefusal(request, joined);
    if (refusal !== "none") return refusedJoin(refusal);
    if (!isNew) this.shared().recordHeartbeat(group, joined.id, joined.host);
    await refreshTopics(subscribedTopics(protocolType, offered.metadata));
    const former = this.classicOf(group, joined.id);
    try {
      const fields = { group, isNew, joined, protocol: offered.name };
      if (!(await leadership.run(joinClassicMember, fields)).done) return WAITING_TO_JOIN;
    } catch (thrown) {
      const { code } = toTrilogError(thrown);
      if (code !== "invalid_argument" && code !== "too_many_groups") throw thrown;
      return refusedJoin("group_full");
    }
    const classic = this.classicOf(group, joined.id);
    if (!classic) return WAITING_TO_JOIN;
    if (this.keepsRevokedPartitions(group, classic, former)) {
      return refusedJoin(await this.expel(group, joined.id));
    }
    this.shared().recordHeartbeat(group, joined.id, joined.host);
    this.joinedAtMs.set(classic, this.nowMs);
    const { generation, protocol } = classic;
    return { ...WAITING_TO_JOIN, pending: false, generation, protocol };
  }

  /**
   * Returns whether a member that has just joined has kept a revoked partition for longer than its
   * rebalance timeout. `former` is the result of its previous join.
   */
  private keepsRevokedPartitions(
    group: string,
    classic: ClassicMembership,
    former: ClassicMembership | null,
  ): boolean {
    const { id, rebalanceTimeoutMs } = classic.joined;
    const { nowMs } = this;
    const before = former === null ? undefined : this.revokedAtMs.get(former);
    const revokedAtMs = new Map(
      this.options.machine.state.groups.get(group)!.partitions
        .filter(({ owner, target }) => owner === id && target !== id)
        .map(({ raftGroupId }) => [raftGroupId, before?.get(raftGroupId) ?? nowMs]),
    );
    this.revokedAtMs.set(classic, revokedAtMs);
    return revokedAtMs.values().some((atMs) => nowMs - atMs > rebalanceTimeoutMs);
  }

  private joinRefusal(
    { group, isNew, member, instance }: JoinKafkaGroupRequest,
    joined: JoinedKafkaMember,
  ): KafkaGroupRefusal {
    const found = isNew ? null : this.identify({ group, member, instance });
    if (typeof found === "string") return found;
    const others = this.classicMembersOf(group).filter((other) => !sameAs(other)(joined));
    // The classic members need a common assignor once the group is downgraded.
    if (chosenProtocol(joined, [joined, ...others]) === null) return "inconsistent_protocol";
    const bytes = [joined, ...others].reduce((sum, one) => sum + sizeOf(one), 0);
    const addedBytes = sizeOf(joined) - (found ? sizeOf(found.classic!.joined) : -MEMBER_BYTES);
    const fits = addedBytes <= 0 || this.shared().hasCapacity(group, addedBytes);
    return fits && bytes <= limits.kafkaGroupBytes ? "none" : "group_full";
  }

  /** Answers SyncGroup. The caller has waited for a read barrier. */
  sync(request: SyncKafkaGroupRequest): SyncKafkaGroupResponse {
    const refuse = (refusal: KafkaGroupRefusal) => {
      return { refusal, pending: false, assignment: EMPTY_BYTES };
    };
    const member = this.currentMember(request);
    if (typeof member === "string") return refuse(member);
    const { protocol, assignment } = member.classic!;
    const isConsistent = (request.protocolType ?? "consumer") === "consumer" &&
      (request.protocol ?? protocol) === protocol;
    if (!isConsistent) return refuse("inconsistent_protocol");
    if (assignment.length === 0) return refuse("rebalance_in_progress");
    this.joinedAtMs.delete(member.classic!);
    return { refusal: "none", pending: false, assignment };
  }

  /** Answers a heartbeat or the check of a commit. The caller has waited for a read barrier. */
  async heartbeat(request: KafkaHeartbeatRequest): Promise<KafkaHeartbeatResponse> {
    const { born, generation } = this.options.machine.state.groups.get(request.group)!;
    const member = this.currentMember(request);
    if (typeof member === "string") return { refusal: member, born, memberEpoch: null };
    const refusal = await this.nextStep(request, member);
    return {
      refusal,
      born,
      memberEpoch: request.commits && refusal === "none" ? generation : null,
    };
  }

  /**
   * Returns the response to a heartbeat or a commit, which both renew the session. Removes the
   * member if it has not completed a rebalance within its rebalance timeout, because it would
   * otherwise keep its partitions forever.
   */
  private async nextStep(
    { group: name, commits }: KafkaHeartbeatRequest,
    member: GroupMember,
  ): Promise<KafkaGroupRefusal> {
    const { state } = this.options.machine;
    const classic = member.classic!;
    const { nowMs } = this;
    const isAsked = mustRejoin(state, state.groups.get(name)!, member);
    if (!isAsked) this.askedAtMs.delete(classic);
    else if (!this.askedAtMs.has(classic)) this.askedAtMs.set(classic, nowMs);
    const sinceMs = this.joinedAtMs.get(classic) ?? this.askedAtMs.get(classic) ?? nowMs;
    if (nowMs - sinceMs > classic.joined.rebalanceTimeoutMs) {
      return await this.expel(name, member.id);
    }
    if (commits) return "none";
    return isAsked || await this.downgrade(name) ? "rebalance_in_progress" : "none";
  }

  private async expel(group: string, member: string): Promise<"unknown_member"> {
    const { leadership, logger } = this.options;
    logger.info("expelling members of consumer groups", { members: `${group}/${member}` });
    await leadership.run(leaveMembers, { members: [{ group, member }] });
    return "unknown_member";
  }

  /** Downgrades the group if it is ready, and returns whether it did. */
  private async downgrade(name: string): Promise<boolean> {
    const { machine: { state }, leadership } = this.options;
    const group = state.groups.get(name)!;
    if (!canDowngrade(group)) return false;
    if (group.members.some(({ classic }) => this.joinedAtMs.has(classic!))) return false;
    const members = this.classicMembersOf(name);
    const protocol = chosenProtocol(members[0], members);
    if (protocol === null) return false;
    const fields = { group: name, generation: group.generation, protocol };
    return (await leadership.run(downgradeGroup, fields)).done;
  }

  /**
   * Returns the member that sent a request in its current generation, and renews its session.
   * Returns the refusal for any other request.
   */
  private currentMember(request: MemberIdentity): GroupMember | KafkaGroupRefusal {
    const member = this.identify(request);
    if (typeof member === "string") return member;
    const { generation, joined: { host } } = member.classic!;
    if (generation !== request.generation) return "illegal_generation";
    this.shared().recordHeartbeat(request.group, member.id, host);
    return member;
  }

  private identify(
    { group, member: id, instance }: Omit<MemberIdentity, "generation">,
  ): GroupMember | KafkaGroupRefusal {
    const storedInstance = instance === null ? null : storedGroupName(instance) ?? "";
    const found = this.membersOf(group).find((member) =>
      storedInstance === null ? member.id === id : member.instance === storedInstance
    );
    if (found !== undefined && found.id !== id) return "fenced_instance";
    return found?.classic ? found : "unknown_member";
  }

  private classicOf(group: string, member: string): ClassicMembership | null {
    return this.membersOf(group).find(({ id }) => id === member)?.classic ?? null;
  }

  private classicMembersOf(group: string): JoinedKafkaMember[] {
    return this.membersOf(group).flatMap(({ classic }) => classic?.joined ?? []);
  }

  private membersOf(group: string): readonly GroupMember[] {
    return this.options.machine.state.groups.get(group)?.members ?? [];
  }

  private get nowMs(): number {
    return this.options.clock.monotonicMs();
  }
}
