/**
 * Who may speak for a member of a group. Its id and its instance are no secrets, so a client has to
 * have the right to consume what the member consumes.
 */

import { CLUSTER } from "../../access/access.ts";
import { topicsOrAny } from "../../access/group_visibility.ts";
import { subscribedTopics } from "../../protocol/kafka_assignment.ts";
import type { KafkaGroupView } from "../../protocol/mod.ts";
import type { KafkaPeer, RequestContext } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode } from "../error_codes.ts";
import { type GroupsHost, mayConsume, viewOf } from "./host.ts";

/** How a client names a member: an empty id, or null, says nothing. */
export interface NamedMember {
  readonly id: string;
  readonly instance: string | null;
}

export interface MembersHost extends GroupsHost {
  readonly rights: MemberRights;
}

/** A member that a connection speaks for, with the topics whose permissions that needs. */
interface SpokenFor extends NamedMember {
  readonly group: string;
  readonly topics: readonly string[];
}

export class MemberRights {
  /** This saves a lookup of the group for each heartbeat. The permissions are checked every time. */
  private readonly known = new WeakMap<KafkaPeer, SpokenFor>();
  /** The topics of each connection's last check; a connection has one such request at a time. */
  private readonly checked = new WeakMap<KafkaPeer, readonly string[]>();

  constructor(private readonly host: GroupsHost) {}

  /** Why the client may not speak for these members of a group; `none` where it may. */
  async refusal(
    context: RequestContext,
    group: string,
    named: readonly NamedMember[],
  ): Promise<KafkaErrorCode> {
    const { peer } = context;
    const known = this.known.get(peer);
    const isKnown = ({ id, instance }: NamedMember) =>
      known?.group === group && known.id === id && known.instance === instance;
    const sufficient = known !== undefined && named.every(isKnown) ? known.topics : [CLUSTER];
    if (this.check(context, sufficient) === kafkaError.none) return kafkaError.none;
    const view = await viewOf(this.host, group);
    if (view === null) return kafkaError.coordinatorNotAvailable;
    const isNamed = (member: NamedMember) =>
      named.some(({ id, instance }) =>
        id === member.id || (instance !== null && instance === member.instance)
      );
    return this.check(context, subscriptionsOf(view, view.members.filter(isNamed)));
  }

  /**
   * The same for a client that joins with these topics. A new member may become the group's leader, which
   * sees all members and assigns their partitions, so it needs the permissions for all their topics.
   */
  async joinRefusal(
    context: RequestContext,
    group: string,
    { id, instance }: NamedMember,
    topics: readonly string[],
  ): Promise<KafkaErrorCode> {
    if (this.check(context, [CLUSTER]) === kafkaError.none) return kafkaError.none;
    const refusal = this.check(context, topics);
    if (refusal !== kafkaError.none) return refusal;
    const view = await viewOf(this.host, group);
    if (view === null) return kafkaError.coordinatorNotAvailable;
    const replaced = view.members
      .filter((one) => one.id === id || (instance !== null && one.instance === instance));
    const others = topics.length > 0
      ? subscriptionsOf(view, replaced.length > 0 ? replaced : view.members)
      : [...view.topics, ...subscriptionsOf(view, view.members)];
    return this.check(context, [...topics, ...others]);
  }

  /**
   * Notes that a connection speaks for a member from now on. Call it when the managers have accepted
   * that: there may be no such member yet, and another client's later.
   */
  speaksFor(peer: KafkaPeer, group: string, { id, instance }: NamedMember): void {
    this.known.set(peer, { group, id, instance, topics: this.checked.get(peer) ?? [CLUSTER] });
  }

  private check(context: RequestContext, topics: readonly string[]): KafkaErrorCode {
    const needed = topicsOrAny([...new Set(topics)]);
    if (!mayConsume(context, needed)) return kafkaError.groupAuthorizationFailed;
    this.checked.set(context.peer, needed);
    return kafkaError.none;
  }
}

/**
 * The members of a group that the client may see; null if it may consume none of the group's topics.
 * `visibleDescription` has the same rule for trilog's own protocol.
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

function subscriptionsOf(
  { protocolType }: KafkaGroupView,
  members: KafkaGroupView["members"],
): string[] {
  return members.flatMap(({ metadata }) => subscribedTopics(protocolType, metadata));
}
