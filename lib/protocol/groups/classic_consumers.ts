/**
 * PURE. This module decides which members of Kafka's classic protocol can take part in a group
 * whose partitions the coordinator assigns. Such a member never receives user data from a group
 * leader, so its assignor must work without any.
 */

import { hasAssignedUserData, subscriptionOf } from "./kafka_assignment.ts";

/**
 * The assignors that Kafka's clients include. Their user data only repeats the partitions that the
 * member owns.
 */
const STANDARD_ASSIGNORS = ["range", "roundrobin", "sticky", "cooperative-sticky"];

/** An assignor that a member offers, with the member's subscription for it. */
interface OfferedProtocol {
  readonly name: string;
  readonly metadata: Uint8Array;
}

/** Returns whether the coordinator's assignment can take the place of this assignor's. */
export function isReplaceable(protocolType: string, { name, metadata }: OfferedProtocol): boolean {
  const subscription = subscriptionOf(protocolType, metadata);
  return subscription !== null && (STANDARD_ASSIGNORS.includes(name) || !subscription.hasUserData);
}

/**
 * Returns whether a classic group can become a group whose partitions the coordinator assigns.
 * `metadata` is each member's subscription for `protocol`.
 */
export function isConvertible(
  { protocolType, protocol: name }: { readonly protocolType: string; readonly protocol: string },
  members: readonly { readonly metadata: Uint8Array; readonly assignment: Uint8Array }[],
): boolean {
  return members.every(({ metadata, assignment }) =>
    isReplaceable(protocolType, { name, metadata }) &&
    (STANDARD_ASSIGNORS.includes(name) || !hasAssignedUserData(protocolType, assignment))
  );
}
