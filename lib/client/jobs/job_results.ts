/** This module lists the stored results of a work group. */

import { TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import {
  type ListedResult,
  listResultsMethod,
  MAX_LISTED_JOBS,
  RESULT_OUTCOMES,
} from "../../protocol/mod.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import type { GroupAccess } from "./job_changes.ts";
import type { JsonReader } from "./job_json.ts";
import type { JobResult, JobResultListOptions } from "./job_status_types.ts";
import { supersededFields } from "./superseded.ts";
import { choiceOption, integerOption, requireKnownOptions } from "../options.ts";

const DEFAULT_PAGE_RESULTS = 100;

/** A page of results whose values are JSON text. */
export interface ListedResults {
  readonly results: readonly ListedResult[];
  readonly next: string | null;
}

export async function listResults(
  access: Pick<GroupAccess, "call">,
  options: JobResultListOptions,
): Promise<ListedResults> {
  requireKnownOptions(options, ["state", "after", "limit"]);
  const { state, after = null, limit = DEFAULT_PAGE_RESULTS } = options;
  const refusal = (reason: string) =>
    new TrilogError("invalid_argument", `Cannot list results: ${reason}`);
  if (integerOption("limit", limit, 1) > MAX_LISTED_JOBS) {
    throw refusal(`a page holds at most ${MAX_LISTED_JOBS} results, not ${limit}`);
  }
  if (after !== null && !/^\d{1,15}$/.test(after)) {
    throw refusal(`${visible(String(after))} is not the value of next from an earlier page`);
  }
  const { results, hasMore } = await access.call(listResultsMethod, {
    outcome: state === undefined ? null : choiceOption("state", state, RESULT_OUTCOMES),
    before: after === null ? null : Number(after),
    limit,
  });
  return { results, next: hasMore ? String(results.at(-1)!.sequence) : null };
}

export function publicResultOf(listed: ListedResult, read: JsonReader): JobResult {
  const { id, outcome: state, count, attempts, error, enqueuedAtMs, endedAtMs, runMs } = listed;
  const address = formatJobAddress(listed);
  const result = read(listed.value);
  const times = { enqueuedAtMs, endedAtMs, runMs };
  return {
    address,
    id,
    state,
    count,
    attempts,
    result,
    error,
    ...times,
    ...supersededFields(listed),
  };
}
