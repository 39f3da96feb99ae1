/**
 * This module runs the simulator's managers and brokers with no faults except those that a test
 * injects.
 */

import process from "node:process";
import { Prng } from "../../lib/base/prng.ts";
import { createTopicMethod } from "../../lib/protocol/mod.ts";
import { ClientProcess } from "../../lib/verify/sim/deployment/clients.ts";
import { Deployment, MICROTASK_TURNS } from "../../lib/verify/sim/deployment/deployment.ts";
import {
  type DeploymentOptions,
  deploymentOptionsOf,
} from "../../lib/verify/sim/deployment/options.ts";
import { goodLinks } from "../../lib/verify/sim/network/links.ts";
import { Scheduler } from "../../lib/verify/sim/scheduler.ts";
import { VirtualTime } from "./virtual_time.ts";

/** The default options. The timeouts match the defaults of the commands. */
const DEFAULT_OPTIONS: Partial<DeploymentOptions> = {
  managers: 3,
  brokers: 3,
  spares: 0,
  racks: 0,
  heartbeatMs: 50,
  electionTimeoutMs: 300,
  links: goodLinks,
  clockError: 0,
  turnMs: 0.1,
  syncMs: [0.1, 3],
  segmentBytes: 65_536,
  journalBytes: 1024 * 1024,
  managerSegmentBytes: 65_536,
};

/**
 * The library's listener for signals keeps every worker that has not stopped. Those of an earlier test
 * never will, because their clock stands still, and they would keep its whole cluster in memory.
 */
function forgetWorkers(): void {
  for (const listener of process.listeners("SIGINT")) {
    listener[Symbol.for("trilog.workersToStop")]?.clear();
  }
}

export class VirtualCluster extends VirtualTime {
  readonly random: Prng;
  readonly deployment: Deployment;
  /** The simulated process of the test's client. */
  readonly program: ClientProcess;

  private constructor(seed: number, overrides: Partial<DeploymentOptions>) {
    super(60_000, new Scheduler(MICROTASK_TURNS));
    this.random = new Prng(seed);
    const options = deploymentOptionsOf(seed, { ...DEFAULT_OPTIONS, ...overrides });
    this.deployment = new Deployment(this.scheduler, options, this.random.fork());
    this.program = new ClientProcess(this.deployment, "program", this.random.fork());
  }

  /**
   * Starts a cluster and waits until all brokers are registered. `maxLevel` is the highest feature
   * level that the servers support. `prepare` is called before they start.
   */
  static async start(
    seed: number,
    overrides: Partial<DeploymentOptions> = {},
    maxLevel?: number,
    prepare?: (cluster: VirtualCluster) => void,
  ): Promise<VirtualCluster> {
    forgetWorkers();
    const cluster = new VirtualCluster(seed, overrides);
    const { deployment } = cluster;
    for (const machine of deployment.machines) machine.maxLevel = maxLevel ?? machine.maxLevel;
    prepare?.(cluster);
    deployment.start();
    const { length } = deployment.brokers.filter(({ lifecycle }) => lifecycle !== "spare");
    const areKnown = () => deployment.metadata?.brokers.size === length;
    await cluster.until("all brokers are registered", areKnown);
    return cluster;
  }

  /**
   * Requests a topic without retention limits. The response arrives only when virtual time
   * advances.
   */
  createTopic(name: string, partitions = 1, requestId = name, deadlineMs = 10_000) {
    const settings = { retentionBytes: 0, retentionMs: 0 };
    const request = { requestId, name, partitions, settings };
    return this.program.client.managers.request(createTopicMethod, request, deadlineMs);
  }
}
