/**
 * This module assembles the routes of the queue's HTTP API. The handlers are in one file per
 * subject, and `router.ts` holds the logic that they share.
 */

import { clusterHandlers, topicHandlers } from "./cluster.ts";
import { ConsumerRoutes } from "../registrations/consumer_routes.ts";
import type { Handler, Queue, Route } from "./exchange.ts";
import { success } from "./message.ts";
import { type Observation, observationHandlers } from "./observation.ts";
import { producerHandlers } from "../registrations/producer_routes.ts";
import { namesIn, REFERENCE, type RouteName } from "./reference.ts";
import { Registrations } from "../registrations/cache.ts";
import { HttpRouter, type HttpRouterOptions } from "./router.ts";
import { stream } from "./streaming.ts";
import { workHandlers } from "./work_routes.ts";

type DerivedOptions = "name" | "clock" | "newIdentity" | "routes";

export interface HttpApiOptions extends Omit<HttpRouterOptions, DerivedOptions> {
  readonly queue: Queue;
  readonly observation: Observation;
}

const ROUTE_FLAGS: { readonly [Name in RouteName]?: Pick<Route, "changes" | "costly" | "open"> } = {
  "GET /consumer/consume": { changes: true },
  "GET /topics": { costly: true },
  "GET /brokers": { costly: true },
  "GET /managers": { costly: true },
  "GET /metrics": { costly: true },
  "GET /health": { open: true },
  "GET /health/live": { open: true },
  "GET /health/ready": { open: true },
};

export class HttpApi extends HttpRouter {
  constructor(options: HttpApiOptions) {
    const { queue, observation } = options;
    const registrations = new Registrations(queue);
    // The router handles the session route itself.
    const handlers: Record<Exclude<RouteName, "POST /session">, Handler> = {
      ...topicHandlers(queue),
      ...producerHandlers(queue, registrations),
      ...new ConsumerRoutes(queue, registrations).handlers,
      ...workHandlers(queue),
      "GET /topics/{topic}/stream": (exchange) => stream(queue, exchange),
      ...clusterHandlers(queue),
      ...observationHandlers(queue, observation, () => this.counts.families()),
      "GET /": () => Promise.resolve(success({ routes: REFERENCE })),
    };
    const routes = (Object.entries(handlers) as [RouteName, Handler][]).map(([name, run]) => {
      const [method, path] = name.split(" ");
      const route = { method, path, run, ...ROUTE_FLAGS[name] };
      const parameterNames = namesIn(REFERENCE[name]);
      // Routes without parameters ignore unknown parameters, because probes and scrapers add some
      // to the URL.
      return parameterNames.length === 0 ? route : { ...route, parameterNames };
    });
    const newIdentity = () => queue.newRequestId();
    super({ ...options, name: observation.name, clock: queue.clock, newIdentity, routes });
  }
}
