/** This worker prints each job that it starts, and sends the signal that a job names. */

import { Client } from "../../../lib/client/mod.ts";

const client = await Client.connect({ bootstrap: Deno.args[0].split(",") });
client.queue("starts", { leaseMs: 600_000 }).process(({ data, attempt }) => {
  if (data.signal) Deno.kill(data.pid, data.signal);
  console.log(data.number, attempt);
}, { concurrency: 10 });
