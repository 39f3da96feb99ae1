/** The simulator's managers and brokers, without faults but those of the test. */

import { Prng } from "../lib/base/prng.ts";
import { createTopicMethod } from "../lib/queue/protocol/mod.ts";
import { ClientProcess } from "../lib/tools/sim/deployment/clients.ts";
import { Deployment } from "../lib/tools/sim/deployment/deployment.ts";
import {
  type DeploymentOptions,
  deploymentOptionsOf,
} from "../lib/tools/sim/deployment/options.ts";
import { MICROTASK_TURNS } from "../lib/tools/sim/deployment/simulation.ts";
import { goodLinks } from "../lib/tools/sim/links.ts";
import { Scheduler } from "../lib/tools/sim/scheduler.ts";
import { VirtualTime } from "./virtual_time.ts";

/** Timeouts are those that the commands have by default. */
const USUAL: Partial<DeploymentOptions> = {
  managers: 3,
  brokers: 3,
  spares: 0,
  racks: 0,
  kinds: [],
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

export class VirtualCluster extends VirtualTime {
  readonly random: Prng;
  readonly deployment: Deployment;
  /** The process of the test's own client. */
  readonly program: ClientProcess;

  private constructor(seed: number, more: Partial<DeploymentOptions>) {
    super(60_000, new Scheduler(MICROTASK_TURNS));
    this.random = new Prng(seed);
    const options = deploymentOptionsOf(seed, { ...USUAL, ...more });
    this.deployment = new Deployment(this.scheduler, options, this.random.fork());
    this.program = new ClientProcess(this.deployment, "program", this.random.fork());
  }

  /** Resolves when all brokers are registered. `maxLevel`: the highest level that servers know. */
  static async start(
    seed: number,
    more: Partial<DeploymentOptions> = {},
    maxLevel?: number,
  ): Promise<VirtualCluster> {
    const cluster = new VirtualCluster(seed, more);
    const { deployment } = cluster;
    for (const machine of deployment.machines) machine.maxLevel = maxLevel ?? machine.maxLevel;
    deployment.start();
    const { length } = deployment.brokers.filter(({ part }) => part !== "spare");
    const areKnown = () => deployment.metadata?.brokers.size === length;
    await cluster.until("all brokers are registered", areKnown);
    return cluster;
  }

  /** Asks for a topic without limits; the answer needs time to pass. */
  createTopic(name: string, partitions = 1, requestId = name, deadlineMs = 10_000) {
    const settings = { retentionBytes: 0, retentionMs: 0 };
    const request = { requestId, name, partitions, settings };
    return this.program.client.managers.request(createTopicMethod, request, deadlineMs);
  }
}
