/** What a view of the page asks its server for. */

import type { Exchange, Route } from "../../queue/http/exchange.ts";
import { type JsonFields, success } from "../../queue/http/message.ts";

/** `GET /dashboard/NAME`, answered with an object. */
export function viewRoute(name: string, read: (exchange: Exchange) => Promise<JsonFields>): Route {
  const run = async (exchange: Exchange) => success(await read(exchange));
  return { method: "GET", path: `/dashboard/${name}`, run };
}
