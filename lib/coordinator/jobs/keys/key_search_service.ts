/** This module serves the methods that find the jobs of a work group by their key. */

import {
  type KeyQuery,
  listJobsByKeyMethod,
  selectJobsByKeyMethod,
} from "../../../protocol/mod.ts";
import { QueueMessages } from "../service/queue_messages.ts";
import { type KeySearchOptions, listJobsByKey, selectJobsByKey } from "../search/key_search.ts";
import { type GroupCall, groupHandler, type JobServiceOptions } from "../service/group_call.ts";

export function serveKeySearch(options: JobServiceOptions): void {
  const handle = groupHandler(options);
  const { clock, client, limits: { listedJobs, selectedJobs } } = options;
  const searchOf = async (group: GroupCall, query: KeyQuery): Promise<KeySearchOptions> => {
    const current = () => {
      // A key is part of a message, which the inspect permission does not reveal.
      if (query.key !== null) group.requireToConsume();
      return group.current();
    };
    current();
    if (query.cursor === null) await group.addMissingPartitions(query);
    if (query.state === "running") await group.coordinator.started.admission(group.name);
    return {
      clock,
      messages: new QueueMessages(client),
      current,
      awaitScan: (sharePartition, offset) =>
        group.coordinator.catchUp(group.name, { sharePartition, offset }),
    };
  };
  handle(listJobsByKeyMethod, async (group, query) => {
    const limit = Math.max(1, Math.min(query.limit, listedJobs));
    return listJobsByKey(await searchOf(group, query), { ...query, limit });
  });
  handle(selectJobsByKeyMethod, async (group, query) => {
    const limit = Math.max(1, Math.min(query.limit, selectedJobs));
    return selectJobsByKey(await searchOf(group, query), { ...query, limit });
  });
}
