/** Simulated applications that run beside one server and 2 ms from the others. */

import { sleep } from "../../lib/base/time/clock.ts";
import type { ClientOptions } from "../../lib/client/client_options.ts";
import { coordinatorPartitionOf } from "../../lib/protocol/jobs/coordinator_hash.ts";
import { COORDINATOR_TOPIC } from "../../lib/protocol/mod.ts";
import { ClientProcess } from "../../lib/verify/sim/deployment/clients.ts";
import type { DeploymentOptions } from "../../lib/verify/sim/deployment/options.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { serversOptions } from "./virtual_servers.ts";

export function startServers(
  count = 3,
  overrides: Partial<DeploymentOptions> = {},
  maxLevel?: number,
): Promise<VirtualCluster> {
  const maintenance = { replaceAfterMs: 600_000, rebalancing: "auto" } as const;
  const options = { ...serversOptions(count), brokers: count, maintenance, hasOracles: false };
  return VirtualCluster.start(1, { ...options, ...overrides }, maxLevel);
}

/** Returns the number of the server that leads each partition of a topic, or -1 for no leader. */
export function leadersOf({ deployment }: VirtualCluster, topic: string): number[] {
  return deployment.metadata!.topics.get(topic)!.partitions.map((_, partition) =>
    deployment.brokers.findIndex(({ broker }) =>
      broker?.servedReplica(topic, partition)?.replica.isLeader
    )
  );
}

/** Returns the leaders of the queues' partitions, each followed by that of its coordinator. */
export function queueLeaders(cluster: VirtualCluster, queues: readonly string[]): number[] {
  const coordinators = leadersOf(cluster, COORDINATOR_TOPIC);
  return queues.flatMap((name) => [
    ...leadersOf(cluster, name),
    coordinators[coordinatorPartitionOf(name)],
  ]);
}

export class NearApplication {
  readonly program: ClientProcess;
  isPaused = false;

  constructor(
    private readonly cluster: VirtualCluster,
    name: string,
    login: Pick<ClientOptions, "user" | "password"> = {},
  ) {
    this.program = new ClientProcess(cluster.deployment, name, cluster.random.fork(), login);
  }

  /** With no such server, all are equally far. */
  moveTo(server: number): this {
    const { links, brokers } = this.cluster.deployment;
    brokers.forEach(({ name }, at) => links.clog(name, this.program.name, at === server ? 0 : 2));
    return this;
  }

  /** Starts a worker for each queue, and adds a job to each of them at an interval. */
  async work(names: readonly string[], intervalMs = 3_000): Promise<this> {
    const { client, clock } = this.program;
    const queues = names.map((name) => client.queue(name, { history: false }));
    await this.cluster.settle(Promise.all(queues.map((queue) => queue.process(() => {}).ready)));
    void (async () => {
      while (true) {
        if (!this.isPaused) { for (const queue of queues) queue.add(1).catch(() => {}); }
        await sleep(clock, intervalMs);
      }
    })();
    return this;
  }
}
