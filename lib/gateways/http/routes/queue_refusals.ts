/** This module lets the routes for jobs call a queue a queue when they refuse a request. */

import { toTrilogError } from "../../../base/errors.ts";
import { refusalInQueueTerms } from "../../../client/queues/queue_lookup.ts";
import type { ApiClient, Exchange, Route } from "../exchange.ts";

/** Returns a route about a group or about schedules whose refusals name the queue. */
export function withQueueRefusals(client: ApiClient, route: Route): Route {
  const subject = route.path.includes("{group}") ? "group" : "topic";
  if (subject === "topic" && !route.path.includes("/schedules")) return route;
  const run = async (exchange: Exchange) => {
    try {
      return await route.run(exchange);
    } catch (thrown) {
      // The lookup has the server's permissions, so it must tell a refused caller nothing.
      if (["unauthorized", "not_authorized"].includes(toTrilogError(thrown).code)) throw thrown;
      const name = exchange.parameters.text(subject);
      throw await refusalInQueueTerms(client, name, thrown, exchange.remainingMs());
    }
  };
  return { ...route, run };
}
