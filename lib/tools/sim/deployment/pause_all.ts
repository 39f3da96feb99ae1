/**
 * The fault `pause_all`: all servers stop at the same moment for hours and then continue, as in a
 * suspended virtual machine. Their clocks go on, so code that takes elapsed time for work, or for
 * the silence of others, sees hours of it.
 */

import { Prng } from "../../../base/prng.ts";
import type { Deployment } from "./deployment.ts";
import { PAUSE_ALL_SALT, type TopicPlan } from "./options.ts";

const HOUR_MS = 3_600_000;
/** Servers resume one after the other within this time. */
const RESUME_SPREAD_MS = 200;
/** Clients run this long against the paused servers. Hours of retries would only cost time. */
const CLIENTS_RUN_MS = 15_000;

/** The pause begins while brokers create the first topic; the second is created after it. */
export const PAUSE_TOPICS: readonly [during: TopicPlan, after: TopicPlan] = [
  { name: "during-pause", partitions: 3, retentionBytes: 0 },
  { name: "after-pause", partitions: 3, retentionBytes: 0 },
];

export class PauseAll {
  /** The virtual time at which all processes run again; null until the pause has begun. */
  endsAtMs: number | null = null;
  private readonly random: Prng;

  constructor(private readonly deployment: Deployment, seed: number) {
    this.random = new Prng(seed ^ PAUSE_ALL_SALT ^ 1);
  }

  /**
   * The pause begins when a broker next creates a directory. A real pause also strikes in the middle
   * of synchronous work, which a pause between two events of the simulator never does.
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

  /** This repeats, because a client that failed is replaced by a new process. */
  private pauseClientsLater(endMs: number): void {
    const { scheduler, clientProcesses } = this.deployment;
    if (scheduler.nowMs + CLIENTS_RUN_MS >= endMs) return;
    scheduler.after(CLIENTS_RUN_MS, "clients pause", () => {
      for (const process of clientProcesses) process.block(Math.max(0, endMs - process.nowMs));
      this.pauseClientsLater(endMs);
    });
  }
}
