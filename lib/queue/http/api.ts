/**
 * The HTTP API of the queue: which routes there are. They are in the files of their subjects;
 * `router.ts` has what they have in common.
 */

import { clusterHandlers, topicHandlers } from "./cluster.ts";
import { Consuming } from "./consuming.ts";
import type { Handler, Queue, Route } from "./exchange.ts";
import { success } from "./message.ts";
import { type Observation, observationHandlers } from "./observation.ts";
import { producerHandlers } from "./producing.ts";
import { namesIn, REFERENCE, type RouteName } from "./reference.ts";
import { Registrations } from "./registrations.ts";
import { HttpRouter, type HttpRouterOptions } from "./router.ts";
import { stream } from "./streaming.ts";
import { workHandlers } from "./working.ts";

type OwnOptions = "name" | "clock" | "newIdentity" | "routes";

export interface HttpApiOptions extends Omit<HttpRouterOptions, OwnOptions> {
  readonly queue: Queue;
  readonly observation: Observation;
}

const TRAITS: { readonly [Name in RouteName]?: Pick<Route, "changes" | "costly" | "open"> } = {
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
    // The router has the route of sessions itself.
    const handlers: Record<Exclude<RouteName, "POST /session">, Handler> = {
      ...topicHandlers(queue),
      ...producerHandlers(queue, registrations),
      ...new Consuming(queue, registrations).handlers,
      ...workHandlers(queue),
      "GET /topics/{topic}/stream": (exchange) => stream(queue, exchange),
      ...clusterHandlers(queue),
      ...observationHandlers(queue, observation, () => this.counts.families()),
      "GET /": () => Promise.resolve(success({ routes: REFERENCE })),
    };
    const routes = (Object.entries(handlers) as [RouteName, Handler][]).map(([name, run]) => {
      const [method, path] = name.split(" ");
      const route = { method, path, run, ...TRAITS[name] };
      const takes = namesIn(REFERENCE[name]);
      // Probes and scrapers put their own into the address, where there is nothing to mistake.
      return takes.length === 0 ? route : { ...route, takes };
    });
    const newIdentity = () => queue.newRequestId();
    super({ ...options, name: observation.name, clock: queue.clock, newIdentity, routes });
  }
}
