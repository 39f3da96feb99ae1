/**
 * This program is a worker of job_memory.ts. Each job states how many of its attempts fail.
 *
 *     deno run -A job_memory_worker.ts BOOTSTRAP TOPIC GROUP
 */

import { Client } from "../../lib/client/mod.ts";
import { sleep } from "../harness/waiting.ts";

/** Each attempt takes this long, so that a killed worker always holds some jobs. */
const ATTEMPT_MS = 50;

const [bootstrap, topic, group] = Deno.args;
const client = await Client.connect({ bootstrap: bootstrap.split(",") });
const worker = client.process(topic, { group, concurrency: 50 }, async (job) => {
  const { number, failures } = job.json<{ number: number; failures: number }>();
  await sleep(ATTEMPT_MS);
  // The errors differ, so that the coordinator cannot store them only once.
  if (job.attempt <= failures) throw new Error(`Attempt ${job.attempt} of job ${number} failed`);
});
await worker.finished;
