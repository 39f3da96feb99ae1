/** This module prepares the faults that begin after all others have healed, on an intact cluster. */

import { healthPoll } from "../../deployment/health.ts";
import { PROGRESS_MS } from "../../simulation.ts";
import { isOperatorBusy, REQUEST_TIMEOUT_MS } from "../operator/commands.ts";
import type { MixWorld } from "../world.ts";

const POLL_MS = 250;

/**
 * Waits until the faults have healed and the operator's commands have ended. Resolves with whether
 * the cluster still has all its servers and all its data, and no other fault stays.
 */
export async function awaitIntactCluster(world: MixWorld): Promise<boolean> {
  const { deployment, judge, plan } = world;
  await new Promise<void>((resolve) => world.atHealing(resolve));
  const isRestored = plan.events.some(({ kind }) => kind === "restore");
  const isUnfit = isRestored || deployment.damagedGroups.size > 0 || world.lastingFault !== null;
  if (judge.accepts(isUnfit && "omitted_final_fault")) return false;
  await world.sleep(REQUEST_TIMEOUT_MS + POLL_MS);
  while (isOperatorBusy(world)) await world.sleep(POLL_MS);
  const hasShrunk = world.memberBrokers.length < plan.cluster.brokers;
  if (judge.accepts(hasShrunk && "omitted_final_fault")) return false;
  await awaitHealth(world);
  return true;
}

export function awaitHealth(world: MixWorld): Promise<void> {
  return requireSoon(world, "The cluster recovers", healthPoll(world.deployment));
}

/** Waits until `missing` is empty, and fails the run if that takes too long. */
export async function requireSoon(
  world: MixWorld,
  promise: string,
  missing: () => readonly string[],
): Promise<void> {
  for (let waitedMs = 0;; waitedMs += POLL_MS, await world.sleep(POLL_MS)) {
    const reasons = missing();
    if (reasons.length === 0) return;
    world.judge.require(waitedMs < PROGRESS_MS, promise, () => reasons.slice(0, 5).join("; "));
  }
}
