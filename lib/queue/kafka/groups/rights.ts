/**
 * Who may speak for a member of a group. Its id and its instance are no secrets, so a client has to
 * have the right to consume what the member consumes.
 */

import { subscribedTopics } from "../../protocol/kafka_assignment.ts";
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

export class MemberRights {
  /** The member that each connection speaks for: its rights were checked. */
  private readonly known = new WeakMap<KafkaPeer, { readonly group: string } & NamedMember>();

  constructor(private readonly host: GroupsHost) {}

  /** Why the client may not speak for these members of a group, or for all; `none` where it may. */
  async refusal(
    context: RequestContext,
    group: string,
    named: readonly NamedMember[] | "all",
  ): Promise<KafkaErrorCode> {
    const { peer } = context;
    const known = this.known.get(peer);
    const isKnown = ({ id, instance }: NamedMember) =>
      (known?.group === group && known.id === id && known.instance === instance) ||
      (id === "" && instance === null);
    if (peer.allows("consume", "*") || (named !== "all" && named.every(isKnown))) {
      return kafkaError.none;
    }
    const view = await viewOf(this.host, group);
    if (view === null) return kafkaError.coordinatorNotAvailable;
    const isNamed = (member: NamedMember) =>
      named === "all" ||
      named.some(({ id, instance }) =>
        id === member.id || (instance !== null && instance === member.instance)
      );
    const topics = view.members.filter(isNamed)
      .flatMap(({ metadata }) => subscribedTopics(view.protocolType, metadata));
    return mayConsume(context, topics) ? kafkaError.none : kafkaError.groupAuthorizationFailed;
  }

  /**
   * Notes that a connection speaks for a member from now on. Call it when the managers have accepted
   * that: there may be no such member yet, and another client's later.
   */
  speaksFor(peer: KafkaPeer, group: string, { id, instance }: NamedMember): void {
    this.known.set(peer, { group, id, instance });
  }
}
