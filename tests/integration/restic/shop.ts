/** This program of `supervised.ts` charges orders, and keeps adding jobs for the Python worker. */

import { setTimeout } from "node:timers/promises";
import { Client } from "../../../lib/client/mod.ts";

const client = await Client.connect({
  bootstrap: Deno.env.get("TRILOG_BOOTSTRAP").split(","),
  token: Deno.readTextFileSync(Deno.env.get("TRILOG_TOKEN_FILE")).trim(),
});
const [orders, mail] = [client.queue("orders"), client.queue("mail")];
orders.process(async ({ data }) => {
  await mail.add(data, { id: data });
  console.log(`charged ${data}`);
});
await client.kv.set("started", "yes");
for (;; await setTimeout(500)) await mail.add("a reminder");
