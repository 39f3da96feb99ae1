/** Up to three `trilog server` processes. */

import { join } from "@std/path";
import { eventually, freePort, type Harness, type Running } from "./harness.ts";
import { QueueCluster } from "./queue_cluster.ts";

export class Servers {
  readonly addresses = [1, 2, 3].map(() => `127.0.0.1:${freePort()}`);
  /** Clients of the servers. */
  readonly cluster: QueueCluster;

  constructor(private readonly harness: Harness) {
    this.cluster = new QueueCluster(harness, { managers: 0, brokers: 0 });
    this.cluster.bootstrap = this.addresses[0];
  }

  start(number: number, ...flags: string[]): Running {
    const data = join(this.cluster.data, String(number));
    const listen = this.addresses[number - 1];
    return this.harness.start("server", "--listen", listen, "--data", data, ...flags);
  }

  /** The same, and its broker belongs to the cluster. */
  async started(number: number, ...flags: string[]): Promise<Running> {
    const server = this.start(number, ...flags);
    await server.line("stderr", /registered/);
    return server;
  }

  /** Waits for so many brokers and voting managers, and copies and voters of every partition. */
  async grown(servers: number, voters: number): Promise<void> {
    await eventually(`${servers} servers, of which ${voters} vote`, async () => {
      const { managers, brokers, partitions } = await this.cluster.status();
      const voting = managers.filter(({ role }) => role !== "learner").length;
      const done = managers.length === servers && voting === voters && brokers.length >= servers &&
        partitions.every((one) => one.replicas.length === servers && one.voters.length === voters);
      return done;
    });
  }
}
