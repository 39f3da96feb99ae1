/** This module implements the handler that all workers of the workload `jobs` call. */

import type { Delivery, JobLedger, Outcome } from "./ledger.ts";

/** A handler that hangs or blocks may outlast the coordinator's timeout, or a lease. */
const LONG_RUNS_MS = [800, 3_000, 5_000];

/** What the process of a worker gets from its supervisor. */
export interface WorkerContext {
  readonly ledger: JobLedger;
  /** Kills the process, which is replaced after a while. */
  exit(): void;
}

/** Runs a job as its plan says. If the job crashes its worker, the result never settles. */
export async function handle(
  { ledger, exit }: WorkerContext,
  delivery: Delivery,
): Promise<Outcome> {
  const { job: { message, plan, deliveries }, poll: { session } } = delivery;
  const { world } = ledger;
  const run = deliveries.filter(({ value }) => value !== null).length;
  delivery.value = `${message.id} in run ${run + 1}`;
  const behaviour = world.isHealed ? "done" : plan?.runs[run] ?? plan?.runs.at(-1) ?? "done";
  world.scheduler.addTraceLine(`${session.name} runs ${delivery.value}: ${behaviour}`);
  const longMs = session.random.pick(LONG_RUNS_MS);
  if (behaviour === "block") {
    world.during("pause_program", session.name, longMs);
    session.process.block(longMs);
  }
  // A job that is always released would otherwise keep the simulation busy.
  const shortMs = session.random.below(behaviour === "slow" ? 400 : 5) + 30 * run;
  await session.sleep(behaviour === "hang" ? longMs : shortMs);
  if (behaviour === "crash") {
    exit();
    await new Promise(() => {});
  }
  const isOutcome = behaviour === "retry" || behaviour === "reject" || behaviour === "release";
  return isOutcome ? behaviour : "done";
}
