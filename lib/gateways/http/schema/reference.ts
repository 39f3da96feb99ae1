/**
 * PURE. This module collects the declarations of all routes, which drive the validation of
 * requests, `/openapi.json` and the short reference. `GET /` serves that reference, and
 * `deno task docs` generates docs/reference/http.md from the same declarations.
 */

import type { Declaration } from "./declaration.ts";
import { API_ROUTES, CLUSTER_ROUTES } from "../declarations/cluster.ts";
import { GROUP_ROUTES } from "../declarations/groups.ts";
import { JOB_HISTORY_ROUTES } from "../declarations/job_history.ts";
import { PROXIMITY_ROUTES } from "../declarations/proximity.ts";
import { JOB_LOG_ROUTES } from "../declarations/job_logs.ts";
import { MESSAGE_ROUTES } from "../declarations/messages.ts";
import { PARTITION_ROUTES } from "../declarations/partitions.ts";
import { REGISTRATION_ROUTES } from "../declarations/registrations.ts";
import { RERUN_ROUTES } from "../declarations/rerun.ts";
import { SCHEDULE_ROUTES } from "../declarations/schedules.ts";
import { STEP_ROUTES } from "../declarations/steps.ts";
import { STORE_ROUTES } from "../declarations/store.ts";
import { TOPIC_ROUTES } from "../declarations/topics.ts";
import { RESULT_ROUTES } from "../declarations/results.ts";
import { SEARCH_ROUTES } from "../declarations/search.ts";
import { WORKER_ROUTES } from "../declarations/workers.ts";
import type { Field } from "./object_schema.ts";

/** The routes by subject. Each subject is a tag in OpenAPI and a module of generated clients. */
export const SUBJECTS = {
  reference: API_ROUTES,
  topics: TOPIC_ROUTES,
  messages: { ...MESSAGE_ROUTES, ...PARTITION_ROUTES },
  workers: { ...WORKER_ROUTES, ...JOB_LOG_ROUTES, ...PROXIMITY_ROUTES },
  groups: GROUP_ROUTES,
  results: { ...RESULT_ROUTES, ...JOB_HISTORY_ROUTES, ...SEARCH_ROUTES },
  rerun: RERUN_ROUTES,
  steps: STEP_ROUTES,
  schedules: SCHEDULE_ROUTES,
  store: STORE_ROUTES,
  registrations: REGISTRATION_ROUTES,
  cluster: CLUSTER_ROUTES,
};

/** The routes, keyed by method and path. */
export const ROUTES = {
  ...API_ROUTES,
  ...TOPIC_ROUTES,
  ...MESSAGE_ROUTES,
  ...PARTITION_ROUTES,
  ...WORKER_ROUTES,
  ...JOB_LOG_ROUTES,
  ...PROXIMITY_ROUTES,
  ...GROUP_ROUTES,
  ...RESULT_ROUTES,
  ...JOB_HISTORY_ROUTES,
  ...SEARCH_ROUTES,
  ...RERUN_ROUTES,
  ...STEP_ROUTES,
  ...SCHEDULE_ROUTES,
  ...STORE_ROUTES,
  ...REGISTRATION_ROUTES,
  ...CLUSTER_ROUTES,
};

export type RouteName = keyof typeof ROUTES;

/**
 * The description of one route. `GET /` returns these keys, so their names are fixed. It is a type
 * alias because an interface is not assignable to `Json`.
 */
export type RouteReference = {
  /** What the route does. */
  readonly does: string;
  /** The parameter names. `name = 1` has a default, and `[name]` is optional. */
  readonly takes: readonly string[];
  /** The fields of the response, in addition to `status`. */
  readonly answers: readonly string[];
};

export const REFERENCE: Readonly<Record<string, RouteReference>> = Object.fromEntries(
  Object.entries<Declaration>(ROUTES).map(([name, route]) => [name, referenceOf(route)]),
);

function referenceOf({ does, takes = {}, answers }: Declaration): RouteReference {
  const otherAnswers = answers === "text/event-stream" ? ["events"] : [];
  return {
    does,
    takes: Object.entries(takes).map(labelOf),
    answers: typeof answers === "string" ? otherAnswers : Object.entries(answers).map(labelOf),
  };
}

function labelOf([name, { isOptional, fallback, alias }]: [string, Field]): string {
  if (fallback !== undefined) return `${name} = ${fallback}`;
  if (isOptional) return `[${name}]`;
  // Every lenient route accepts `topic_name` for `topic`, which is not worth repeating.
  return alias === undefined || name === "topic" ? name : `${name} (or ${alias})`;
}
