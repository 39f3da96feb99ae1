/** Before an action on all jobs that match a filter, the page shows how many the filter selects. */

import { optionalJsonText } from "../../base/encoding/json_text.ts";
import { JobGroup } from "../../client/jobs/job_group.ts";
import type { JobFilter } from "../../client/jobs/job_types.ts";
import type { ApiClient, Route } from "../../gateways/http/exchange.ts";
import { callerClient } from "../../gateways/http/routes/caller_client.ts";
import { viewRoute } from "./route.ts";

const CONDITIONS = ["state", "topic", "error", "stack", "key"];

/** `withoutErrors` counts the jobs that may have the filter's error, although it is not stored. */
export function countRoute(client: ApiClient): Route {
  return viewRoute("count", async (exchange) => {
    const { parameters } = exchange;
    const given = CONDITIONS.map((name) => [name, parameters.optionalText(name)]);
    const filter: JobFilter = Object.fromEntries(given.filter(([, value]) => value !== null));
    const group = parameters.text("group");
    const jobs = new JobGroup(callerClient(client, exchange), group, optionalJsonText);
    const withoutErrors = filter.error === undefined ? 0 : (await jobs.count(filter, true)).count;
    return { ...await jobs.count(filter), withoutErrors };
  });
}
