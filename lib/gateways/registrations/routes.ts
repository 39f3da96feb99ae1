/** This module joins the routes of producers and consumers, which share one cache. */

import type { HttpApiOptions } from "../http/api.ts";
import { Registrations } from "./cache.ts";
import { ConsumerRoutes } from "./consumer_routes.ts";
import { producerHandlers } from "./producer_routes.ts";

export const registrationHandlers: HttpApiOptions["registrationHandlers"] = (client) => {
  const registrations = new Registrations(client);
  return {
    ...producerHandlers(client, registrations),
    ...new ConsumerRoutes(client, registrations).handlers,
  };
};
