/** A queue's topic may also hold the jobs of other workers, which no SQS action may destroy. */

import { workGroups } from "../../../client/jobs/work_groups.ts";
import { sqsGroupOf } from "../../../protocol/mod.ts";
import type { ActionContext } from "../action.ts";
import type { Queue } from "./catalog.ts";
import { invalidValueError } from "./queue_attributes.ts";
import type { StoredChanges } from "./stored_values.ts";

/** One of trilog's queues holds ids from its creation, but may get its group only with a worker. */
export async function isShared({ client }: ActionContext, queue: Queue): Promise<boolean> {
  return queue.holdsIds ||
    (await workGroups(client)).some(({ group, topics }) =>
      group !== sqsGroupOf(queue.name) && topics.includes(queue.name)
    );
}

/** The retention period belongs to the topic, so it would also delete the jobs of other workers. */
export async function refuseSharedRetention(
  context: ActionContext,
  queue: Queue,
  { MessageRetentionPeriod: period }: StoredChanges,
): Promise<void> {
  if (!period || period === queue.attributes.MessageRetentionPeriod) return;
  if (!await isShared(context, queue)) return;
  throw invalidValueError(
    "MessageRetentionPeriod",
    "Other workers read the queue's topic, and would lose jobs. Use trilog topic alter",
  );
}
