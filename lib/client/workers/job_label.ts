/** This module names a job in the lines that its worker prints. */

import { printableJson } from "../../base/text/visible.ts";
import { eventOfGroup } from "../../protocol/groups/subscriptions.ts";
import type { Job } from "./job.ts";

/** The address alone is the same in all subscriptions of an event, and operators search by id. */
export function labelOf({ address, groupName, topic, id }: Job): string {
  const details = [
    ...eventOfGroup(groupName) === topic ? [`subscription ${groupName}`] : [],
    ...id === null ? [] : [`id ${printableJson(id)}`],
  ];
  return details.length === 0 ? address : `${address} (${details.join(", ")})`;
}
