/**
 * The HTTP API of the queue: which routes there are. They are in the files of their subjects;
 * `router.ts` has what they have in common.
 */

import { assert } from "../../base/assert.ts";
import { clusterRoutes } from "./cluster.ts";
import { Consuming } from "./consuming.ts";
import type { Queue } from "./exchange.ts";
import { success } from "./message.ts";
import { type Observation, observationRoutes } from "./observation.ts";
import { Producing } from "./producing.ts";
import { namesIn, REFERENCE } from "./reference.ts";
import { HttpRouter, type HttpRouterOptions } from "./router.ts";
import { streamRoute } from "./streaming.ts";
import { topicRoutes } from "./topics.ts";
import { Working } from "./working.ts";

type OwnOptions = "name" | "clock" | "newIdentity" | "routes";

export interface HttpApiOptions extends Omit<HttpRouterOptions, OwnOptions> {
  readonly queue: Queue;
  readonly observation: Observation;
}

export class HttpApi extends HttpRouter {
  constructor(options: HttpApiOptions) {
    const { queue, observation } = options;
    const routes = [
      ...topicRoutes(queue),
      ...new Producing(queue).routes(),
      ...new Consuming(queue).routes(),
      ...new Working(queue).routes(),
      streamRoute(queue),
      ...clusterRoutes(queue),
      ...observationRoutes(queue, observation, () => this.counts.families()),
      { method: "GET", path: "/", run: () => Promise.resolve(success({ routes: REFERENCE })) },
    ];
    const documented = routes.map((route) => {
      const name = `${route.method} ${route.path}`;
      assert(Object.hasOwn(REFERENCE, name), "every route is in the reference");
      const takes = namesIn(REFERENCE[name]);
      // Probes and scrapers put their own into the address, where there is nothing to mistake.
      return takes.length === 0 ? route : { ...route, takes };
    });
    const { clock } = queue;
    const newIdentity = () => queue.newRequestId();
    super({ ...options, name: observation.name, clock, newIdentity, routes: documented });
  }
}
