/**
 * This module restarts three servers in turn while queues without retries get a steady load. Their
 * workers stay alive, so every acknowledged job must run, and none may become dead. Each language
 * supplies its own worker program.
 */

import { assertEquals } from "@std/assert";
import { Client } from "../../../lib/client/mod.ts";
import { eventually, type Harness, type RunningProcess } from "../../../tools/harness/harness.ts";
import { Pace } from "../../e2e/pace.ts";
import { Servers } from "../../../tools/harness/servers.ts";

/** What a worker program must do. It prints the input of each job, a number, on a line of its own. */
export interface WorkerPlan {
  readonly bootstrap: readonly string[];
  /** These queues exist and have their settings. */
  readonly queues: readonly string[];
  /** The number of jobs to run at a time in each queue. */
  readonly concurrency: number;
}

export type StartWorker = (
  harness: Harness,
  plan: WorkerPlan,
) => RunningProcess | Promise<RunningProcess>;

/** There are enough queues for every server to coordinate some. */
const QUEUES = ["q0", "q1", "q2", "q3", "q4", "q5"];
const SEND_PAUSE_MS = 30;
const JOBS_BETWEEN_RESTARTS = 100;
/** The jobs of a lost response return after a lease, so a long one would only prolong the test. */
const LEASE_MS = 15_000;
const TIMEOUT_MS = 180_000;

/** `restarts` is the number of restarts after SIGTERM, and also of those after SIGKILL. */
export async function checkRestartsUnderLoad(
  harness: Harness,
  restarts: number,
  startWorker: StartWorker,
) {
  const servers = new Servers(harness);
  const bootstrap = servers.addresses;
  const start = (at: number) =>
    servers.start(at + 1, "--id", `s${at + 1}`, "--join", bootstrap.join());
  const waitUntilHealthy = () =>
    eventually(
      "a healthy cluster",
      () => harness.runOk(["cluster", "status", "--wait", "--bootstrap", bootstrap.join()]),
      TIMEOUT_MS,
    );
  const running = [0, 1, 2].map(start);
  await waitUntilHealthy();
  const client = await Client.connect({ bootstrap });
  harness.defer(() => client.close());
  const queues = QUEUES.map((name) =>
    client.queue<number>(name, { retries: 0, leaseMs: LEASE_MS })
  );
  for (const queue of queues) await eventually("a queue", () => queue.add(0), TIMEOUT_MS);
  const worker = await startWorker(harness, { bootstrap, queues: QUEUES, concurrency: 4 });

  const pace = new Pace(10 * SEND_PAUSE_MS);
  let [sent, isSending] = [0, true];
  const senders = Promise.all(queues.map(async (queue) => {
    for (; isSending; await pace.pause(SEND_PAUSE_MS)) {
      const number = sent += 1;
      await eventually(
        "a job to be added",
        () => queue.add(number, { id: `${number}` }),
        TIMEOUT_MS,
      );
    }
  }));
  senders.catch(() => {});
  const waitForProgress = () => {
    const target = worker.lines("stdout").length + JOBS_BETWEEN_RESTARTS;
    return pace.until("jobs to run", () => worker.lines("stdout").length >= target, TIMEOUT_MS);
  };
  try {
    for (let restart = 0; restart < 2 * restarts; restart += 1) {
      await waitForProgress();
      const at = restart % running.length;
      running[at].signal(restart < restarts ? "SIGTERM" : "SIGKILL");
      await running[at].status();
      running[at] = start(at);
      await running[at].line("stderr", /registered/);
      await waitUntilHealthy();
      console.log(
        `Restart ${restart + 1}: ${sent} jobs sent, ${worker.lines("stdout").length} run`,
      );
    }
    await waitForProgress();
  } finally {
    isSending = false;
    await senders;
  }

  const totals = await eventually("all jobs to end", async () => {
    const counts = await Promise.all(QUEUES.map((name) => client.jobs(name).counts()));
    const sum = (name: string) => counts.reduce((total, one) => total + one[name], 0);
    const hasEnded = sum("completed") + sum("dead") >= sent + QUEUES.length;
    return hasEnded && { dead: sum("dead"), failedAttempts: sum("failedAttempts") };
  }, TIMEOUT_MS);
  console.log(`${sent} jobs, ${restarts} restarts, ${restarts} kills: ${JSON.stringify(totals)}`);
  assertEquals(totals, { dead: 0, failedAttempts: 0 });
  await eventually("every job to have been printed", () => {
    const printed = new Set(worker.lines("stdout").map(Number));
    return Array.from({ length: sent }, (_, at) => at + 1).every((number) => printed.has(number));
  });
}
