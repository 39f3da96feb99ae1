/** This module declares the shop's client and workflows, for its web server and its TypeScript worker. */

import { Client } from "../../../lib/client/mod.ts";

export function openShop(env: Record<string, string>, version = 1, orderSettings = {}) {
  const client = Client.unconnected({
    bootstrap: env.TRILOG_BOOTSTRAP.split(","),
    user: env.TRILOG_USER,
    password: Deno.readTextFileSync(env.TRILOG_PASSWORD_FILE).trim(),
    tlsCa: Deno.readTextFileSync(env.TRILOG_TLS_CA),
  });
  const settings = { retries: 2, backoffMs: 100, version };
  return {
    client,
    orders: client.workflow("orders", {
      ...settings,
      deadLetters: "orders.dead",
      ...orderSettings,
    }),
    parcels: client.workflow("parcels", { ...settings, deadLetters: "parcels.dead" }),
  };
}
