/**
 * This module assembles the routes of the queue's HTTP API. The handlers are in one file per
 * subject, and `router.ts` holds the logic that they share.
 */

import type { StoreRequests } from "../../client/store/kv.ts";
import { limits } from "../../base/limits.ts";
import type { KeyValueStore } from "../../client/store/kv_types.ts";
import { clusterHandlers } from "./routes/cluster.ts";
import type { Declaration, Declarations } from "./schema/declaration.ts";
import type { ApiClient, Exchange, Handlers, Route } from "./exchange.ts";
import { searchHandlers } from "./routes/search_routes.ts";
import { resultHandlers } from "./routes/result_routes.ts";
import { stepHandlers } from "./routes/step_routes.ts";
import { groupHandlers } from "./routes/group_routes.ts";
import { jobHistoryHandlers } from "./routes/job_history_routes.ts";
import { proximityHandlers } from "./routes/proximity_routes.ts";
import { jobLogHandlers } from "./routes/job_log_routes.ts";
import { type HttpResponse, success, text } from "./message.ts";
import { messageHandlers } from "./routes/message_routes.ts";
import { partitionHandlers } from "./routes/partition_routes.ts";
import { type Observation, observationHandlers } from "./routes/observation.ts";
import { openApiDocument } from "./schema/openapi.ts";
import { REFERENCE, type RouteName, ROUTES, SUBJECTS } from "./schema/reference.ts";
import { HttpRouter, type HttpRouterOptions } from "./router.ts";
import { rerunHandlers } from "./routes/rerun_routes.ts";
import { scheduleHandlers } from "./routes/schedule_routes.ts";
import { type ServedStore, storeHandlers } from "./routes/store_routes.ts";
import {
  reportedName,
  silenceHandlers,
  silenceWaitMs,
  type Witness,
} from "./routes/silence_routes.ts";
import { topicHandlers } from "./routes/topic_routes.ts";
import { longPollMs, workHandlers } from "./routes/work_routes.ts";
import { withQueueRefusals } from "./routes/queue_refusals.ts";
import { withStoredResponses } from "./routes/stored_responses.ts";
import { requestIdOf } from "./server/attempt_headers.ts";

type DerivedOptions = "clock" | "newIdentity" | "routes" | "serverName";

export interface HttpApiOptions extends Omit<HttpRouterOptions, DerivedOptions> {
  readonly client: ApiClient & { readonly kv: KeyValueStore };
  readonly observation: Observation;
  readonly witness?: Witness | undefined;
  /** Creates the handlers for registered producers and consumers, which a higher layer has. */
  readonly registrationHandlers: (client: ApiClient) => Handlers<typeof SUBJECTS.registrations>;
}

type RouteFlags = Omit<Route, "method" | "path" | "effect" | "run">;

const BATCH: RouteFlags = { maxValues: limits.httpJsonValues };
/** A bulk action sends one request for each page of jobs, and each of them has its own timeout. */
const BULK: RouteFlags = { extraMs: () => limits.callMs - limits.responseMs };
/** A filter by key reads the messages of all jobs that meet the other conditions. */
const BULK_WITH_KEY: RouteFlags = {
  extraMs: (parameters) => parameters.optionalText("key") === null ? 0 : BULK.extraMs!(parameters),
};

/** A search waits for the groups that are unavailable, and then returns the jobs of the others. */
const SEARCH: RouteFlags = { extraMs: () => 25_000 };

const LONG_POLL: RouteFlags = {
  extraMs: (parameters) => longPollMs(parameters.optionalWhole("wait_seconds") ?? 0),
};

const ROUTE_FLAGS: { readonly [Name in RouteName]?: RouteFlags } = {
  "GET /topics": { costly: true },
  "GET /groups": { costly: true },
  "GET /brokers": { costly: true },
  "GET /brokers/silent": {
    extraMs: (parameters) => silenceWaitMs(parameters.optionalWhole("wait_seconds") ?? 0),
  },
  "GET /managers": { costly: true },
  "GET /health": { open: true },
  "GET /health/live": { open: true },
  "GET /health/ready": { open: true },
  "POST /topics/{topic}/messages": BATCH,
  "PUT /topics/{topic}/schedules/{name}": BATCH,
  "PUT /kv/{key}": BATCH,
  "POST /topics/{topic}/groups/{group}/take": { ...LONG_POLL, ...BATCH },
  "GET /groups/{group}/job": LONG_POLL,
  "GET /groups/{group}/jobs": BULK_WITH_KEY,
  "POST /topics/{topic}/groups/{group}/renew": BATCH,
  "POST /topics/{topic}/groups/{group}/done": BATCH,
  "POST /topics/{topic}/groups/{group}/retry": BATCH,
  "POST /topics/{topic}/groups/{group}/release": BATCH,
  "POST /topics/{topic}/groups/{group}/reject": BATCH,
  "POST /topics/{topic}/groups/{group}/log": BATCH,
  "POST /topics/{topic}/groups/{group}/step": BATCH,
  "POST /topics/{topic}/groups/{group}/values": BATCH,
  "POST /topics/{topic}/groups/{group}/download": BATCH,
  "POST /groups/{group}/job/download": BATCH,
  "POST /topics/{topic}/groups/{group}/save": BATCH,
  "POST /topics/{topic}/groups/{group}/wait": BATCH,
  "POST /topics/{topic}/groups/{group}/restart": BATCH,
  "POST /groups/{group}/job/signal": BATCH,
  "GET /groups/{group}/job/history": SEARCH,
  "GET /jobs/search": SEARCH,
  "POST /jobs/search": SEARCH,
  "POST /groups/{group}/jobs/retry": BULK,
  "POST /groups/{group}/jobs/cancel": BULK,
  "POST /groups/{group}/rerun": BULK,
  "DELETE /groups/{group}": BULK,
  "DELETE /queues/{group}": BULK,
};

export class HttpApi extends HttpRouter {
  constructor(options: HttpApiOptions) {
    const { client, observation, admission: { access } } = options;
    // The router handles the session routes itself.
    const handlers: Handlers<Omit<typeof ROUTES, `${string} /session`>> = {
      ...topicHandlers(client),
      ...messageHandlers(client),
      ...partitionHandlers(client),
      ...workHandlers(client),
      ...jobLogHandlers(client),
      ...proximityHandlers(client),
      ...groupHandlers(client),
      ...resultHandlers(client),
      ...searchHandlers(client),
      ...rerunHandlers(client),
      ...jobHistoryHandlers(client),
      ...stepHandlers(client),
      ...scheduleHandlers(client),
      ...storeHandlers({ kv: client.kv as StoreRequests, clock: client.clock, access }),
      ...options.registrationHandlers(client),
      ...clusterHandlers(client),
      ...silenceHandlers(options.witness),
      ...observationHandlers(client, observation, () => this.counts.families()),
      ...descriptionHandlers(SUBJECTS),
    };
    const routes = Object.entries(handlers)
      .map(([name, run]) => withQueueRefusals(client, routeOf(name as RouteName, run)))
      .map((route) => withStoredResponses(client, route));
    const newIdentity = () => client.newRequestId();
    const serverName = () => reportedName(options.witness);
    super({ ...options, clock: client.clock, newIdentity, routes, serverName });
  }
}

/** Returns the routes of a server that has only a key-value store. */
export function storeRoutes(store: ServedStore): Route[] {
  const subjects = { reference: SUBJECTS.reference, store: SUBJECTS.store };
  const handlers = { ...descriptionHandlers(subjects), ...storeHandlers(store) };
  return Object.entries(handlers).map(([name, run]) => routeOf(name as RouteName, run));
}

/** Returns the handlers that describe the routes of `subjects`. */
function descriptionHandlers(subjects: Readonly<Record<string, Declarations>>) {
  const names = Object.values(subjects).flatMap(Object.keys);
  const routes = Object.fromEntries(names.map((name) => [name, REFERENCE[name]]));
  let openApi: string | undefined;
  return {
    "GET /": () => Promise.resolve(success({ routes })),
    "GET /openapi.json": () => {
      openApi ??= `${JSON.stringify(openApiDocument(subjects, isOpen))}\n`;
      return Promise.resolve(text(openApi, "application/json"));
    },
  };
}

/** Returns a route that validates its parameters before it calls the handler. */
function routeOf(
  name: RouteName,
  handler: (exchange: Exchange, input: never) => Promise<HttpResponse>,
): Route {
  const [method, path] = name.split(" ");
  const declaration: Declaration = ROUTES[name];
  const run = (exchange: Exchange) => {
    const { parameters, headers } = exchange;
    if (declaration.takes?.request_id) parameters.setDefault("request_id", requestIdOf(headers));
    return handler(exchange, parameters.read(declaration) as never);
  };
  return { method, path, effect: declaration.effect, run, ...ROUTE_FLAGS[name] };
}

function isOpen(name: string): boolean {
  return ROUTE_FLAGS[name as RouteName]?.open ?? false;
}
