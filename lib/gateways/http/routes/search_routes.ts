/** This module implements the HTTP routes that search for jobs. */

import { parseDuration } from "../../../base/text/units.ts";
import { formatJobAddress } from "../../../protocol/jobs/job_address.ts";
import { supersededFields } from "../../../client/jobs/superseded.ts";
import { resultJsonOf, searchJobs } from "../../../client/search/job_search.ts";
import type { SearchedJob } from "../../../client/search/source_reads.ts";
import type {
  FoundJobState,
  JobSearchFilter,
  JobSearchOmission,
} from "../../../client/search/search_types.ts";
import { callerClient } from "./caller_client.ts";
import type { InputOf } from "../schema/declaration.ts";
import type {
  foundJob,
  SEARCH_ROUTES,
  searchConditions,
  searchOmission,
} from "../declarations/search.ts";
import type { ApiClient, Exchange, Handlers } from "../exchange.ts";
import { attemptFields, optionalTime, timeOf } from "./job_fields.ts";
import { success } from "../message.ts";
import { contentFields } from "./message_fields.ts";
import type { ValuesOf } from "../schema/object_schema.ts";
import type { ValueOf } from "../schema/schema.ts";

type SearchInput = InputOf<typeof SEARCH_ROUTES["GET /jobs/search"]>;

export function searchHandlers(client: ApiClient): Handlers<typeof SEARCH_ROUTES> {
  const search = async (exchange: Exchange, input: SearchInput) => {
    const { group = null, after, limit } = input;
    const options = { ...searchFilterOf(client, exchange, input), after, limit };
    const page = await searchJobs(callerClient(client, exchange), group, options);
    return success({
      jobs: page.jobs.map(foundJobFields),
      omissions: page.omissions.map(omissionFields),
      searched_back_to: optionalTime(page.searchedBackToMs),
      next: page.next,
    });
  };
  return { "GET /jobs/search": search, "POST /jobs/search": search };
}

export function searchFilterOf(
  client: ApiClient,
  exchange: Exchange,
  conditions: ValuesOf<typeof searchConditions>,
): JobSearchFilter {
  const { address, id_prefix: idPrefix, key, state, text, ignore_spacing: ignoreSpacing } =
    conditions;
  const times = timesOf(client, exchange, conditions);
  return { address, idPrefix, key, state, text, ignoreSpacing, ...times };
}

const TIME_NAMES = [
  ["since", "since"],
  ["until", "until"],
  ["ended_since", "endedSince"],
  ["ended_until", "endedUntil"],
] as const;

/** Returns the times that a request has among its conditions, under the library's names. */
export function timesOf(
  { clock }: ApiClient,
  { parameters }: Exchange,
  conditions: Pick<ValuesOf<typeof searchConditions>, typeof TIME_NAMES[number][0]>,
): { [Name in typeof TIME_NAMES[number][1]]?: number } {
  return Object.fromEntries(TIME_NAMES.flatMap(([name, option]) => {
    const ageMs = parseDuration(conditions[name] ?? "");
    // The declaration accepts what `Date.parse` does, which guesses at ambiguous dates.
    const timeMs = ageMs === null ? parameters.optionalTime(name) : clock.wallMs() - ageMs;
    return timeMs === null ? [] : [[option, timeMs]];
  }));
}

export function foundJobFields(job: SearchedJob): ValueOf<typeof foundJob> {
  const { queue: group, count, id, attempts, input, runMs } = job;
  return {
    group,
    address: formatJobAddress(job),
    count,
    id,
    state: job.state as FoundJobState,
    time: timeOf(job.timeMs),
    attempts,
    input,
    headers: {},
    ...contentFields(job),
    result: resultJsonOf(job),
    errors: job.errors.map(attemptFields),
    enqueued_at: optionalTime(job.enqueuedAtMs),
    ready_at: optionalTime(job.readyAtMs),
    ended_at: optionalTime(job.endedAtMs),
    run_seconds: runMs === null ? null : runMs / 1_000,
    ...supersededFields(job),
    ...job.restarts > 0 && { restarts: job.restarts },
    ...job.obstacle && { obstacle: job.obstacle },
  };
}

export function omissionFields(omission: JobSearchOmission): ValueOf<typeof searchOmission> {
  const { queue: group, kind, fromMs, toMs, message } = omission;
  return { group, kind, since: optionalTime(fromMs), until: optionalTime(toMs), message };
}
