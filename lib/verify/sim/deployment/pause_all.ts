/**
 * This module implements the fault `pause_all`, in which all servers stop at the same moment for
 * hours and then continue, as in a suspended virtual machine. Their clocks keep running, so code
 * that interprets elapsed time as the duration of its own work, or as missed heartbeats, measures
 * hours.
 */

import { Prng } from "../../../base/prng.ts";
import type { Deployment } from "./deployment.ts";
import { PAUSE_ALL_SALT, type TopicPlan } from "./options.ts";

const HOUR_MS = 3_600_000;
/** The servers resume one after the other within this time. */
const RESUME_SPREAD_MS = 200;
/**
 * The time for which clients keep running against the paused servers. Simulating hours of retries
 * would only slow down the run.
 */
const CLIENTS_RUN_MS = 15_000;

/**
 * The pause begins while the brokers create the first of these topics. The second topic is created
 * after the pause.
 */
export const PAUSE_TOPICS: readonly [during: TopicPlan, after: TopicPlan] = [
  { name: "during-pause", partitions: 3, retentionBytes: 0 },
  { name: "after-pause", partitions: 3, retentionBytes: 0 },
];

export class PauseAll {
  /** The virtual time at which all processes run again, or null until the pause has begun. */
  endsAtMs: number | null = null;
  private readonly random: Prng;

  constructor(private readonly deployment: Deployment, seed: number) {
    this.random = new Prng(seed ^ PAUSE_ALL_SALT ^ 1);
  }

  /**
   * Makes the pause begin when a broker next creates a directory. A real pause can begin in the
   * middle of synchronous work, which a pause between two simulator events never does.
   */
  arm(): void {
    for (const broker of this.deployment.brokers) {
      broker.onOperation = (operation) => {
        if (operation === "make_directory") this.begin();
      };
    }
  }

  private begin(): void {
    const { deployment, random } = this;
    const { scheduler } = deployment;
    for (const broker of deployment.brokers) broker.onOperation = null;
    const forMs = random.between(HOUR_MS, 6 * HOUR_MS);
    const endMs = scheduler.nowMs + forMs;
    for (const { process } of deployment.machines) {
      process.block(forMs + random.below(RESUME_SPREAD_MS));
    }
    this.pauseClientsLater(endMs);
    deployment.events.add("pause_all");
    this.endsAtMs = endMs + RESUME_SPREAD_MS;
  }

  /**
   * Pauses the clients. It does so repeatedly, because a client that failed is replaced by a new
   * process.
   */
  private pauseClientsLater(endMs: number): void {
    const { scheduler, clientProcesses } = this.deployment;
    if (scheduler.nowMs + CLIENTS_RUN_MS >= endMs) return;
    scheduler.after(CLIENTS_RUN_MS, "clients pause", () => {
      for (const process of clientProcesses) process.block(Math.max(0, endMs - process.nowMs));
      this.pauseClientsLater(endMs);
    });
  }
}
