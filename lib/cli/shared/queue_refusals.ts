/** This module lets the commands for jobs call a queue a queue when they are refused. */

import type { Client } from "../../client/client.ts";
import { refusalInQueueTerms } from "../../client/queues/queue_lookup.ts";
import { type ClientFlags, type ConnectOptions, withClient } from "./queue_client.ts";

/** Like `withClient`, for a command about the group or the topic `name`, which may be a queue. */
export function withQueueClient<T>(
  flags: ClientFlags,
  name: string | undefined,
  run: (client: Client) => Promise<T>,
  options?: ConnectOptions,
): Promise<T> {
  return withClient(flags, async (client) => {
    try {
      return await run(client);
    } catch (thrown) {
      throw name === undefined ? thrown : await refusalInQueueTerms(client, name, thrown);
    }
  }, options);
}
