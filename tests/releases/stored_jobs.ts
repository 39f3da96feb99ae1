/** This module has what the modules that create and continue the stored jobs of a release share. */

import { assertEquals } from "@std/assert";
import { eventually } from "../../tools/harness/harness.ts";

export const FIFTY_YEARS_MS = 50 * 365 * 86_400_000;
export const KEPT = { keepResultsMs: FIFTY_YEARS_MS };
export const WITH_STEPS = { ...KEPT, steps: true };

/** Runs `use` with a client of a library, and with a function that starts a worker. */
export async function withClient<Result>(
  library: string,
  address: string,
  use: (client, work) => Promise<Result>,
): Promise<Result> {
  const { Client } = await import(library);
  const client = await Client.connect({ bootstrap: [address] });
  const workers = [];
  try {
    return await use(client, (queue, handler) => {
      workers.push(queue.process(handler, { onError: () => {} }));
    });
  } finally {
    await Promise.all(workers.map((worker) => worker.stop()));
    client.close();
  }
}

export async function reaches(job, state: string): Promise<void> {
  await eventually(`a job that is ${state}`, async () => (await job.status()).state === state);
}

/** The jobs of releases before 0.11.0 have used cursors outside steps, which later ones may not. */
export function withCursors<Result>(job, use: () => Promise<Result>): Promise<Result> {
  return job.version === 0 ? use() : job.step("cursors", use);
}

/** A stack trace would put the paths of this machine into the stored data. */
export function withoutStack(error: Error): Error {
  return Object.assign(error, { stack: "no stack trace" });
}

/** Returns the idempotency keys of its first and of its last run. */
export async function bill(job): Promise<string[]> {
  const first = await job.step("key", () => job.idempotencyKey);
  await job.waitFor("paid");
  return [first, job.idempotencyKey];
}

/** Returns the address of the queue's suspended job, which depends on the range that a restore drew. */
export function billWaits(bills): Promise<string> {
  return eventually(
    "a bill",
    async () => (await bills.list({ state: "suspended" })).jobs[0]?.address,
  );
}

export async function assertBillKeepsKey(bills, work): Promise<void> {
  const job = bills.job(await billWaits(bills));
  work(bills, bill);
  await job.signal("paid");
  const [stored, derived] = await job.result();
  assertEquals(derived, stored);
}
