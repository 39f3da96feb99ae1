/** PURE. This module relates the subscriptions of an event to the names of their work groups. */

import { SQS_GROUP_PREFIX } from "../sqs/sqs.ts";

export function groupOfSubscription(event: string, subscription: string): string {
  return `${event}.${subscription}`;
}

/**
 * Returns the event to which a group of this name would subscribe, or null. Any application may
 * choose such a name, so the group is a subscription only if it also reads that topic.
 */
export function eventOfGroup(group: string): string | null {
  const end = group.lastIndexOf(".");
  return end <= 0 || group.startsWith(SQS_GROUP_PREFIX) ? null : group.slice(0, end);
}
