/**
 * This module checks whether a client may act as a member of a group. Member ids and instance ids
 * are not secret, so the client must have permission to consume every topic that the member
 * consumes.
 */

import { CLUSTER } from "../../../protocol/access/access.ts";
import { topicsOrAny } from "../../../protocol/access/group_visibility.ts";
import { subscribedTopics } from "../../../protocol/groups/kafka_assignment.ts";
import type { KafkaGroupView } from "../../../protocol/mod.ts";
import type { KafkaPeer, RequestContext } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode } from "../wire/error_codes.ts";
import {
  type GroupsHost,
  isServerAssigned,
  listedInstance,
  mayConsume,
  protocolTypeOf,
  readGroupView,
} from "./host.ts";

/**
 * The identity of a member as a client sends it. An empty id or a null instance matches no member.
 */
export interface NamedMember {
  readonly id: string;
  readonly instance: string | null;
}

export interface MembersHost extends GroupsHost {
  readonly permissions: MemberPermissions;
}

/**
 * A member that a connection acts as, and the topics that the client must be allowed to consume in
 * order to act as that member.
 */
interface AuthorizedMember extends NamedMember {
  readonly group: string;
  readonly topics: readonly string[];
}

export class MemberPermissions {
  /**
   * The member that each connection last acted as. This cache avoids a group lookup for each
   * heartbeat. The permissions are still checked every time.
   */
  private readonly authorized = new WeakMap<KafkaPeer, AuthorizedMember>();
  /**
   * The topics that passed the most recent permission check of each connection. One entry per
   * connection is enough, because a connection handles only one group request at a time.
   */
  private readonly checkedTopics = new WeakMap<KafkaPeer, readonly string[]>();

  constructor(private readonly host: GroupsHost) {}

  /**
   * Returns `none` if the client may act as these members of the group, and an error code
   * otherwise.
   */
  async accessError(
    context: RequestContext,
    group: string,
    identities: readonly NamedMember[],
  ): Promise<KafkaErrorCode> {
    const { peer } = context;
    const authorized = this.authorized.get(peer);
    const isAuthorized = ({ id, instance }: NamedMember) =>
      authorized?.group === group && authorized.id === id && authorized.instance === instance;
    const sufficientTopics = authorized !== undefined && identities.every(isAuthorized)
      ? authorized.topics
      : [CLUSTER];
    if (this.check(context, sufficientTopics) === kafkaError.none) return kafkaError.none;
    const view = await readGroupView(this.host, group);
    if (view === null) return kafkaError.coordinatorNotAvailable;
    return this.check(context, subscriptionsOf(view, membersNamed(view, identities)));
  }

  /**
   * Returns `none` if the client may join with these topics, and an error code otherwise. A new
   * member may become the group's leader, which sees all members and assigns their partitions. The
   * client therefore needs permission for the topics of all members.
   */
  async joinAccessError(
    context: RequestContext,
    group: string,
    identity: NamedMember,
    topics: readonly string[],
  ): Promise<KafkaErrorCode> {
    if (this.check(context, [CLUSTER]) === kafkaError.none) return kafkaError.none;
    const accessError = this.check(context, topics);
    if (accessError !== kafkaError.none) return accessError;
    const view = await readGroupView(this.host, group);
    if (view === null) return kafkaError.coordinatorNotAvailable;
    const replaced = membersNamed(view, [identity]);
    // The view lacks the subscriptions of members that do not use the classic protocol.
    const hasSubscriptions = !isServerAssigned(view) ||
      (replaced.length > 0 && replaced.every(({ metadata }) => metadata.length > 0));
    const otherTopics = topics.length > 0 && hasSubscriptions
      ? subscriptionsOf(view, replaced.length > 0 ? replaced : view.members)
      : [...view.topics, ...subscriptionsOf(view, view.members)];
    return this.check(context, [...topics, ...otherTopics]);
  }

  /**
   * Records that a connection acts as a member. Call this only after the coordinator has accepted
   * the request. Before that, the member may not exist, and another client could later get the same
   * identity.
   */
  rememberMember(peer: KafkaPeer, group: string, { id, instance }: NamedMember): void {
    this.authorized.set(peer, {
      group,
      id,
      instance,
      topics: this.checkedTopics.get(peer) ?? [CLUSTER],
    });
  }

  private check(context: RequestContext, topics: readonly string[]): KafkaErrorCode {
    const requiredTopics = topicsOrAny([...new Set(topics)]);
    if (!mayConsume(context, requiredTopics)) return kafkaError.groupAuthorizationFailed;
    this.checkedTopics.set(context.peer, requiredTopics);
    return kafkaError.none;
  }
}

/**
 * Returns the group with only the members that the client may see, or null if the client may
 * consume none of the group's topics. `visibleDescription` applies the same rule to trilog's own
 * protocol.
 */
export function visibleView(context: RequestContext, view: KafkaGroupView): KafkaGroupView | null {
  if (view.state === "dead" || mayConsume(context, [CLUSTER])) return view;
  const isAllowed = (topic: string) => mayConsume(context, [topic]);
  const topics = topicsOrAny([...view.topics, ...subscriptionsOf(view, view.members)]);
  if (topics.every(isAllowed)) return view;
  if (!topics.some(isAllowed)) return null;
  const members = view.members.filter((member) => {
    const subscribed = subscriptionsOf(view, [member]);
    return subscribed.length > 0 && subscribed.every(isAllowed);
  });
  return { ...view, members };
}

/** Returns the members that have one of these ids or instance ids. */
function membersNamed(
  view: KafkaGroupView,
  identities: readonly NamedMember[],
): KafkaGroupView["members"] {
  const ids = new Set(identities.map(({ id }) => id));
  const instances = new Set(
    identities.flatMap(({ instance }) => instance === null ? [] : listedInstance(view, instance)),
  );
  return view.members.filter(({ id, instance }) =>
    ids.has(id) || (instance !== null && instances.has(instance))
  );
}

function subscriptionsOf(
  view: KafkaGroupView,
  members: KafkaGroupView["members"],
): string[] {
  return members.flatMap(({ metadata }) => subscribedTopics(protocolTypeOf(view), metadata));
}
