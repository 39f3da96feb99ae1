/** This module implements the HTTP routes that manage work groups and their jobs. */

import { equalBytes } from "../../../base/encoding/bytes.ts";
import { optionalJsonText, serializeJson } from "../../../base/encoding/json_text.ts";
import { errorMatcher } from "../../../protocol/jobs/error_filter.ts";
import { TrilogError } from "../../../base/errors.ts";
import { sentence, type Text } from "../../../base/text/sentence.ts";
import { keepingPhrases } from "../../../client/jobs/warnings.ts";
import { groupNoun } from "../../../protocol/nouns.ts";
import { formatJobAddress, parseJobAddress } from "../../../protocol/jobs/job_address.ts";
import { type JobAction, uncountedError } from "../../../client/jobs/job_changes.ts";
import { JobGroup, listJobGroups } from "../../../client/jobs/job_group.ts";
import { keyOf } from "../../../client/jobs/job_group_options.ts";
import type {
  JobDetails,
  JobFilter,
  JobGroupOptions,
  JobPage,
  JobReference,
  JobRetryFilter,
} from "../../../client/jobs/job_types.ts";
import { readVersions } from "../../../client/jobs/version_summary.ts";
import { warningsInQueueTerms } from "../../../client/queues/queue_lookup.ts";
import { byTopicPartition } from "../../../protocol/mod.ts";
import { countedPartsOf } from "./counted_jobs.ts";
import { callerClient } from "./caller_client.ts";
import { deletionHandlers } from "./deletion_routes.ts";
import type { InputOf } from "../schema/declaration.ts";
import type { GROUP_ROUTES } from "../declarations/groups.ts";
import type { ApiClient, Exchange, Handlers } from "../exchange.ts";
import {
  countFields,
  groupFields,
  jobFields,
  keyedJobFields,
  versionFields,
} from "./job_fields.ts";
import { failure, type HttpResponse, type JsonFields, success } from "../message.ts";
import { millisecondsOf, optionalMs } from "../schema/schema.ts";
import { timesOf } from "./search_routes.ts";

type Input<Name extends keyof typeof GROUP_ROUTES> = InputOf<typeof GROUP_ROUTES[Name]>;
type WarningFields = (warnings: readonly Text[]) => Promise<JsonFields>;

/**
 * A page ends once its JSON has this length. Escapes make a message up to six times as long, and
 * the server closes a connection whose response exceeds `limits.httpUnreadBytes`.
 */
const PAGE_CHARACTERS = 4 * 1024 * 1024;
const CONFLICT = 409;

function jobGroupOf(client: ApiClient, exchange: Exchange, group: string): JobGroup {
  return new JobGroup(callerClient(client, exchange), group, optionalJsonText);
}

export function groupHandlers(client: ApiClient): Handlers<typeof GROUP_ROUTES> {
  const jobsOf = (exchange: Exchange, group: string) => jobGroupOf(client, exchange, group);
  return {
    async "GET /groups"(exchange) {
      const summaries = await listJobGroups(callerClient(client, exchange));
      const groups = summaries.map(({ group, topics, isPaused, workers, counts }) => {
        return { group, topics, paused: isPaused, workers, counts: countFields(counts) };
      });
      return success({ groups });
    },
    async "GET /groups/{group}"(exchange, { group }) {
      return success(groupFields(await jobsOf(exchange, group).describe()));
    },
    async "PUT /groups/{group}"(exchange, input) {
      const jobs = jobsOf(exchange, input.group);
      const warnings: Text[] = [];
      const isDeclaration = input.declaration ?? Boolean(input.default_keep_results_seconds);
      const { created, omitted } = await jobs[isDeclaration ? "declare" : "override"](
        optionsOf(input),
        {
          ifMissing: input.if_missing,
          defaultKeepResultsMs: optionalMs(input.default_keep_results_seconds),
          onWarning: (warning) => warnings.push(warning),
        },
      );
      const description = groupFields(await jobs.describe());
      return success({
        created,
        ...description,
        ...omitted.length > 0 &&
          { omitted_settings: omitted.map(({ setting, value }) => `${setting} ${value}`) },
        ...await warningsFor(client, exchange)(warnings),
      });
    },
    ...deletionHandlers(client),
    async "POST /groups/{group}/pause"(exchange, { group }) {
      await jobsOf(exchange, group).pause();
      return success({ message: `Group ${group} paused` });
    },
    async "POST /groups/{group}/resume"(exchange, { group }) {
      await jobsOf(exchange, group).resume();
      return success({ message: `Group ${group} resumed` });
    },
    async "GET /groups/{group}/keys"(exchange, { group, limit }) {
      const { keys, keyCount, isComplete } = await jobsOf(exchange, group).keys({ limit });
      const counts = keys.map(({ key, waiting, running }) => ({ key, waiting, running }));
      return success({ keys: counts, key_count: keyCount, complete: isComplete });
    },
    "GET /groups/{group}/versions": async (exchange, { group }) =>
      success(versionFields(await readVersions(callerClient(client, exchange), group))),
    "GET /groups/{group}/jobs": (exchange, input) => listJobs(client, exchange, input),
    async "GET /groups/{group}/jobs/{topic}/{partition}/{offset}"(exchange, input) {
      const address = formatJobAddress(input);
      const job = await jobsOf(exchange, input.group).get(address);
      if (job !== null) return success({ job: jobFields(job) });
      const reason = sentence`it is finished, or ${groupNoun(input.group)} has no such job`;
      throw new TrilogError("no_such_job", sentence`Cannot find job ${address}: ${reason}`);
    },
    "POST /groups/{group}/jobs/retry": (exchange, input) =>
      changeJobs(client, exchange, "retry", input, timesOf(client, exchange, input)),
    "POST /groups/{group}/jobs/cancel": (exchange, input) =>
      changeJobs(client, exchange, "cancel", input),
  };
}

async function listJobs(
  client: ApiClient,
  exchange: Exchange,
  { group, id, idempotency_keys, ...options }: Input<"GET /groups/{group}/jobs">,
): Promise<HttpResponse> {
  const jobs = jobGroupOf(client, exchange, group);
  const fieldsOf = idempotency_keys ? keyedJobFields.bind(null, group) : jobFields;
  if (id === undefined) {
    const warnings: Text[] = [];
    const page = await jobs.list({
      ...options,
      onWarning: keepingPhrases((text) => warnings.push(text)),
    });
    return pageResponse(page, fieldsOf, await warningsFor(client, exchange)(warnings));
  }
  const job = await jobs.get({ id });
  const found = job !== null && matches(job, options) ? [job] : [];
  return pageResponse({ jobs: found, next: null }, fieldsOf);
}

async function changeJobs(
  client: ApiClient,
  exchange: Exchange,
  action: JobAction,
  input: Input<"POST /groups/{group}/jobs/cancel"> & { readonly skip_reported?: boolean },
  times: JobRetryFilter = {},
): Promise<HttpResponse> {
  const jobs = jobGroupOf(client, exchange, input.group);
  const warnings: Text[] = [];
  const partsOf = input.counted === undefined ? undefined : countedPartsOf(input.counted);
  const result = await jobs.change(action, selectionOf(input, times), {
    includeMissingErrors: input.include_missing_errors,
    onWarning: keepingPhrases((warning) => warnings.push(warning)),
    ...action === "cancel" &&
      { freeId: input.free_id, freeFinishedId: input.free_finished_id, force: input.force },
    ...action === "retry" && { skipReported: input.skip_reported },
  }, { state: input.state, partsOf, isRepeated: exchange.headers["trilog-retry"] === "true" });
  const { count, freedIds, reported, cancelling, cleanedUp } = result;
  // Callers repeat a request after a status of 503, and would then take the low count for exact.
  if (result.isLowerBound) return failure(uncountedError(action, count), {}, CONFLICT);
  const isUnconditional = (input.address ?? input.id) !== undefined && input.state === undefined;
  if (action === "retry" && count + reported + cleanedUp === 0 && isUnconditional) {
    warnings.push(
      `No dead, delayed or suspended job has this ${input.address ? "address" : "id"}. ` +
        "To run a finished job again, use rerun",
    );
  }
  return success({
    count,
    ...freedIds > 0 && { freed_ids: freedIds },
    ...reported > 0 && { reported },
    ...cancelling > 0 && { cancelling },
    ...cleanedUp > 0 && { cleaned_up: cleanedUp },
    ...await warningsFor(client, exchange)(warnings),
  });
}

/** Returns the function that words the warnings about the group of a request. */
function warningsFor(client: ApiClient, exchange: Exchange): WarningFields {
  return async (given) => {
    const group = exchange.parameters.text("group");
    const warnings = await warningsInQueueTerms(client, group, given, exchange.remainingMs());
    return warnings.length === 0 ? {} : { warnings };
  };
}

function optionsOf(input: Input<"PUT /groups/{group}">): JobGroupOptions {
  const { topics, retries, ordered, concurrency, per_key: perKey, debounce, history } = input;
  return {
    topics,
    from: input.start,
    resetOmitted: input.reset_omitted,
    retries,
    ordered,
    concurrency,
    backoffMs: optionalMs(input.backoff_seconds),
    longestBackoffMs: optionalMs(input.longest_backoff_seconds),
    leaseMs: optionalMs(input.lease_seconds),
    deadLetters: input.dead_letters,
    timeoutMs: optionalMs(input.timeout_seconds),
    rate: rateOf(input.rate),
    keepDeadMs: optionalMs(input.keep_dead_seconds),
    keepResultsMs: optionalMs(input.keep_results_seconds),
    steps: input.steps,
    workflow: input.workflow,
    outcomes: input.outcomes,
    perKey: perKey && { ...perKey, rate: rateOf(perKey.rate) },
    debounce: debounce && {
      quietMs: millisecondsOf(debounce.quiet_seconds),
      longestMs: optionalMs(debounce.longest_seconds),
    },
    history: history && {
      topic: history.topic,
      logTopic: history.log_topic,
      inputs: history.inputs,
      keepMs: optionalMs(history.keep_seconds ?? undefined),
      keepBytes: history.keep_bytes,
    },
  };
}

function rateOf(rate: Input<"PUT /groups/{group}">["rate"]): JobGroupOptions["rate"] {
  return rate && { limit: rate.limit, periodMs: millisecondsOf(rate.period_seconds) };
}

function selectionOf(
  { address, id, state, topic, error, stack, key }: Input<"POST /groups/{group}/jobs/cancel">,
  times: JobRetryFilter,
): JobReference | JobRetryFilter {
  const filter = { state, topic, error, stack, ...times, ...key !== undefined && { key } };
  return address ?? (id === undefined ? filter : { id });
}

/** Applies the conditions of a list to the one job that has the requested id. */
function matches(job: JobDetails, conditions: JobFilter & { readonly after?: string }): boolean {
  const position = parseJobAddress(job.address);
  const { state = job.state, topic = position.topic, error, stack, after } = conditions;
  const start = after === undefined ? null : parseJobAddress(after);
  const isAfterStart = start === null ||
    (byTopicPartition(position, start) || position.offset - start.offset) > 0;
  const hasError = (error ?? stack) === undefined ||
    job.errors.some(errorMatcher(error ?? "", stack));
  const key = keyOf(conditions);
  const hasKey = key === null || (job.key !== null && equalBytes(job.key, key));
  return state === job.state && topic === position.topic && isAfterStart && hasError && hasKey;
}

function pageResponse(
  page: JobPage,
  fieldsOf: typeof jobFields,
  more: JsonFields = {},
): HttpResponse {
  const jobs: JsonFields[] = [];
  let characters = 0;
  for (const job of page.jobs) {
    if (characters >= PAGE_CHARACTERS) {
      return success({ jobs, next: jobs.at(-1)!.address, ...more });
    }
    jobs.push(fieldsOf(job));
    characters += serializeJson(jobs.at(-1)).length;
  }
  return success({ jobs, next: page.next, ...more });
}
