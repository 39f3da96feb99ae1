/** This module runs `trilog server` processes. */

import { join } from "@std/path";
import { freeAddress, type Harness, type RunningProcess } from "./harness.ts";
import { QueueCluster } from "./queue_cluster.ts";

export class Servers {
  readonly addresses: string[];
  /** Runs client commands against the servers. */
  readonly cluster: QueueCluster;

  constructor(private readonly harness: Harness, count = 3) {
    this.addresses = Array.from({ length: count }, () => freeAddress());
    this.cluster = new QueueCluster(harness, { managers: 0, brokers: 0 });
    this.cluster.bootstrap = this.addresses[0];
  }

  start(number: number, ...flags: string[]): RunningProcess {
    const data = join(this.cluster.data, String(number));
    const listen = this.addresses[number - 1];
    return this.harness.start("server", "--listen", listen, "--data", data, ...flags);
  }

  /** Starts a server and waits until its broker has registered. */
  async started(number: number, ...flags: string[]): Promise<RunningProcess> {
    const server = this.start(number, ...flags);
    await server.line("stderr", /registered/);
    return server;
  }

  /**
   * Waits until the cluster has this many brokers and voting managers, and every partition has this
   * many replicas and voters.
   */
  async waitForSize(servers: number, voters: number): Promise<void> {
    const what = `${servers} servers, of which ${voters} vote`;
    await this.cluster.until(what, ({ managers, brokers, partitions }) => {
      const voting = managers.filter(({ role }) => role !== "learner").length;
      return managers.length === servers && voting === voters && brokers.length >= servers &&
        partitions.every((one) => one.replicas.length === servers && one.voters.length === voters);
    });
  }
}
