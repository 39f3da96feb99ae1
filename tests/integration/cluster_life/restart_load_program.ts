/** This program is the TypeScript worker of `restart_load.ts`. Its argument is the plan as JSON. */

import { Client } from "../../../lib/client/mod.ts";
import type { WorkerPlan } from "./restart_load.ts";

const { bootstrap, queues, concurrency }: WorkerPlan = JSON.parse(Deno.args[0]);
const client = await Client.connect({ bootstrap: [...bootstrap] }, 60_000);
for (const name of queues) {
  client.queue<number>(name).process(({ data }) => console.log(`${data}`), { concurrency });
}
