/** This module connects the subcommands of `trilog job`, and explains a name that is an event's. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";
import type { Client } from "../../client/client.ts";
import { listJobGroups } from "../../client/jobs/job_group.ts";
import { eventOfGroup } from "../../protocol/groups/subscriptions.ts";
import type { ClientFlags, ConnectOptions } from "../shared/queue_client.ts";
import { withQueueClient } from "../shared/queue_refusals.ts";

/** Like `withQueueClient`. If `group` is missing but is an event, the error names its subscriptions. */
export function withGroupClient<T>(
  flags: ClientFlags,
  group: string | undefined,
  run: (client: Client) => Promise<T>,
  options?: ConnectOptions,
): Promise<T> {
  return withQueueClient(flags, group, async (client) => {
    try {
      return await run(client);
    } catch (cause) {
      if (group === undefined || toTrilogError(cause).code !== "no_such_group") throw cause;
      const names = await subscriptionsOf(client, group).catch(
        ignoreBecause("the first error is thrown", []),
      );
      if (names.length === 0) throw cause;
      const reason = "it is an event, whose jobs belong to its subscriptions. " +
        `Name one of them instead: ${listed(names)}`;
      const message = `Cannot find queue or work group ${group}: ${reason}`;
      throw new TrilogError("no_such_group", message, { cause });
    }
  }, options);
}

async function subscriptionsOf(client: Client, event: string): Promise<string[]> {
  return (await listJobGroups(client))
    .filter(({ group, topics }) => eventOfGroup(group) === event && topics.includes(event))
    .map(({ group }) => group);
}
