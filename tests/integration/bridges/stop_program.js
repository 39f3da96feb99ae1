/** Handlers await the stop of their own workers, and the program prints the states of their jobs. */

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "trilog-client";

const client = await Client.connect({ bootstrap: [process.argv[2]] });
const states = [];
for (const [kind, place] of [["queue", "handler"], ["workflow", "handler"], ["workflow", "step"]]) {
  const queue = client[kind](`${kind}-${place}-${process.pid}`);
  const job = await queue.add(null);
  const worker = queue.process(async (job) => {
    await sleep(1);
    if (place === "step") await job.step("stop", () => worker.stop());
    else await worker.stop();
  });
  await worker.finished;
  states.push((await job.status()).state);
}
console.log(JSON.stringify(states));
client.close();
