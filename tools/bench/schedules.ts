/**
 * `deno task bench schedules` makes 10,000 schedules due in one second, on a server with a memory
 * budget of 256 MiB. It takes under a minute, and exits with 1 if the target is not met.
 *
 *     --queues N    the queues over which the schedules are spread (default 50)
 */

import { parseArgs } from "@std/cli/parse-args";
import { Client } from "../../lib/client/mod.ts";
import { type Harness, nowMs, sleep, withHarness } from "../harness/harness.ts";
import { Servers } from "../harness/servers.ts";
import { formatInteger, report } from "./figures.ts";

const SCHEDULES = 10_000;
const BUDGET_MIB = 256;
const CONCURRENT_CALLS = 50;
/** The time that is allowed for setting the schedules, and for their ticks. */
const LEAD_MS = 25_000;
const PATIENCE_MS = 30_000;

function peakMiB(pid: number): number {
  return Number(/VmHWM:\s*(\d+)/.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]) >> 10;
}

async function setSchedules(client: Client, queues: readonly string[], due: Date): Promise<void> {
  const cron = `${due.getUTCSeconds()} ${due.getUTCMinutes()} ${due.getUTCHours()} * * *`;
  const all = queues.map((name) => client.queue<number>(name).schedules);
  let next = 0;
  await Promise.all(Array.from({ length: CONCURRENT_CALLS }, async () => {
    for (let data; (data = next++) < SCHEDULES;) {
      await all[data % all.length].set(`tenant:${data}`, { cron, data });
    }
  }));
  if (Date.now() > due.getTime() - 1_000) {
    throw new Error("Cannot measure: setting the schedules took too long. Use a quieter machine");
  }
}

async function measure(harness: Harness, queueCount: number): Promise<boolean> {
  const servers = new Servers(harness);
  const server = await servers.started(1, "--memory", `${BUDGET_MIB}MiB`);
  const client = await Client.connect({ bootstrap: [servers.addresses[0]] });
  harness.defer(() => client.close());
  const queues = Array.from({ length: queueCount }, (_, at) => `tenants-${at}`);
  const due = new Date(Math.floor((Date.now() + LEAD_MS) / 1_000) * 1_000);
  await setSchedules(client, queues, due);
  const before = peakMiB(server.pid);
  await sleep(due.getTime() - Date.now());
  const startMs = nowMs();
  const ends = () => Promise.all(queues.map((queue) => client.offset(queue, 0, "latest")));
  const count = async () => (await ends()).reduce((sum, end) => sum + end, 0);
  while (await count() < SCHEDULES && nowMs() < startMs + PATIENCE_MS) await sleep(250);
  const seconds = (nowMs() - startMs) / 1_000;
  await sleep(1_000);
  const [peak, jobs, inputs] = [peakMiB(server.pid), await count(), new Set<string>()];
  for (const [at, end] of (await ends()).entries()) {
    if (end === 0) continue;
    for await (const { offset, value } of client.reader(queues[at], 0, { from: 0 })) {
      inputs.add(String(value));
      if (offset === end - 1) break;
    }
  }
  const failed = server.text("stderr").split("cannot send the tick").length - 1;
  await report(null, [`${formatInteger(SCHEDULES)} schedules in ${queueCount} queues`, ""], [
    ["peak of memory before and after the ticks, MiB", `${before}, ${peak}`],
    ["ticks that failed or timed out", failed],
    ["jobs, and distinct jobs", `${formatInteger(jobs)}, ${formatInteger(inputs.size)}`],
    ["seconds until the last job", seconds.toFixed(1)],
  ]);
  return peak <= BUDGET_MIB && failed === 0 && jobs === SCHEDULES && inputs.size === SCHEDULES;
}

if (import.meta.main) {
  const { queues } = parseArgs(Deno.args, { string: ["queues"], default: { queues: "50" } });
  await withHarness(async (harness) => {
    const isMet = await measure(harness, Number(queues));
    console.log(
      `Target: within ${BUDGET_MIB} MiB, no timeout, each job once: ${isMet ? "met" : "not met"}.`,
    );
    if (!isMet) Deno.exitCode = 1;
  });
}
