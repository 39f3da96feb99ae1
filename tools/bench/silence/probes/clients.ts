/** This module creates clients with the library of the checkout that the first argument names. */

import { pathToFileURL } from "node:url";
import type { Client } from "../../../../lib/client/mod.ts";

const library: { Client: typeof Client } = await import(
  pathToFileURL(`${Deno.args[0]}/lib/client/mod.ts`).href
);
const addresses = Deno.env.get("TRILOG_BOOTSTRAP")!.split(",");
const login = {
  tlsCa: Deno.readTextFileSync(Deno.env.get("TRILOG_TLS_CA")!),
  user: Deno.env.get("TRILOG_USER")!,
  password: Deno.readTextFileSync(Deno.env.get("TRILOG_PASSWORD_FILE")!).trim(),
};

export function newClient(firstServer = 0): Client {
  const bootstrap = addresses.map((_, at) => addresses[(firstServer + at) % addresses.length]);
  return library.Client.unconnected({ bootstrap, ...login });
}
