/** Before an action on all jobs that match a filter, the page shows how many the filter selects. */

import { optionalJsonText } from "../../base/encoding/json_text.ts";
import { callCoordinatorOf } from "../../client/connection/coordinators.ts";
import { JobGroup } from "../../client/jobs/job_group.ts";
import type { JobFilter } from "../../client/jobs/job_types.ts";
import { describeWork, jobCountsOf } from "../../client/jobs/work_groups.ts";
import type { ApiClient, Route } from "../../gateways/http/exchange.ts";
import { callerClient } from "../../gateways/http/routes/caller_client.ts";
import { ANY_STAMP, tokenOf } from "../../gateways/http/routes/counted_jobs.ts";
import { listJobsMethod } from "../../protocol/mod.ts";
import { viewRoute } from "./route.ts";

const CONDITIONS = ["state", "topic", "error", "stack", "key"];

/**
 * `withoutErrors` counts the jobs that may have the filter's error, although it is not stored.
 * `counted` is the token that limits an action to all these jobs.
 */
export function countRoute(api: ApiClient): Route {
  return viewRoute("count", async (exchange) => {
    const { parameters, remainingMs } = exchange;
    const given = CONDITIONS.map((name) => [name, parameters.optionalText(name)]);
    const filter: JobFilter = Object.fromEntries(given.filter(([, value]) => value !== null));
    const group = parameters.text("group");
    const client = callerClient(api, exchange);
    const jobs = new JobGroup(client, group, optionalJsonText);
    const undecided = filter.error === undefined ? null : await jobs.count(filter, true);
    const matching = await jobs.count(filter);
    const countsUnscanned = filter.state === "ready" && (filter.error ?? filter.key) === undefined;
    const unscanned = countsUnscanned
      ? await unscannedRanges(client, group, filter, remainingMs())
      : [];
    return {
      count: unscanned.reduce((sum, { count }) => sum + count, matching.count),
      isComplete: matching.isComplete || countsUnscanned,
      withoutErrors: undecided?.count ?? 0,
      counted: tokenOf([...matching.ranges, ...undecided?.ranges ?? [], ...unscanned]),
    };
  });
}

/** Returns the end of each backlog, which the group has not read yet, and which counts as ready. */
async function unscannedRanges(
  client: ReturnType<typeof callerClient>,
  group: string,
  filter: JobFilter,
  timeoutMs: number,
) {
  const { lanes } = await describeWork(client, group) ?? { lanes: [] };
  // The ends are read first, so that a message that arrives meanwhile is not changed uncounted.
  const { partitions } = await jobCountsOf(client, group) ?? { partitions: [] };
  const ranges = lanes.map(async ({ topic, partition, end }, at) => {
    const { unscanned: count = 0 } = partitions.find((one) =>
      one.topic === topic && one.partition === partition
    )?.counts ?? {};
    if (count === 0 || topic !== (filter.topic ?? topic)) return [];
    // Only a listed job tells the number of its share partition.
    const before = lanes[at - 1];
    const after = before ? { ...before, offset: before.end } : null;
    const request = { group, state: null, topic, error: null, stack: null, after, limit: 1 };
    const { jobs } = await callCoordinatorOf(client, group, listJobsMethod, request, timeoutMs);
    if (jobs[0]?.partition !== partition) return [];
    const { sharePartition } = jobs[0];
    return [{ sharePartition, from: Math.max(0, end - count), to: end, stamp: ANY_STAMP, count }];
  });
  return (await Promise.all(ranges)).flat();
}
