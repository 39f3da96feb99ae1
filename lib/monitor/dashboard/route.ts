/** This module defines the routes from which the dashboard's views load their data. */

import type { Exchange, Route } from "../../gateways/http/exchange.ts";
import { type JsonFields, success } from "../../gateways/http/message.ts";
import { READ } from "../../base/requests/effects.ts";

/** Returns the route `GET /dashboard/NAME`, which responds with a JSON object. */
export function viewRoute(name: string, read: (exchange: Exchange) => Promise<JsonFields>): Route {
  const run = async (exchange: Exchange) => success(await read(exchange));
  return { method: "GET", effect: READ, path: `/dashboard/${name}`, run };
}
