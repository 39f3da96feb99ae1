/** This worker stores the first step of a job, and then hangs in the second until it is killed. */

import { Client } from "trilog/client";

const [bootstrap, name] = Deno.args;
const client = await Client.connect({ bootstrap: bootstrap.split(",") }, 60_000);
client.queue(name, { leaseMs: 2_000 }).process(async (job) => {
  await job.step("charge", () => "the first worker");
  await job.step("ship", () => new Promise(() => console.log("shipping")));
});
