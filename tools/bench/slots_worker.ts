/**
 * The TypeScript worker of slots.ts. A job's input is its duration in milliseconds.
 *
 *     deno run -A slots_worker.ts BOOTSTRAP QUEUES [SLOTS]
 */

import { Client } from "../../lib/client/mod.ts";
import { sleep } from "../harness/waiting.ts";

const [bootstrap, queues, size] = Deno.args;
const client = await Client.connect({ bootstrap: [bootstrap] });
const slots = size === undefined ? undefined : client.slots(Number(size));
let running = 0;
for (const name of queues.split(",")) {
  client.queue<number>(name).process(async (job) => {
    const start = { atMs: Date.now(), running: ++running };
    if (job.data > 0) await sleep(job.data);
    running -= 1;
    return start;
  }, { slots });
}
