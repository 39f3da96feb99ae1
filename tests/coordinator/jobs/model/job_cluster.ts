/**
 * This module runs three `trilog server` processes on virtual time for the model test, and injects
 * their faults.
 */

import { sleep } from "../../../../lib/base/time/clock.ts";
import { backUp } from "../../../../lib/cli/backup/backup.ts";
import { BackupWriter } from "../../../../lib/cli/backup/backup_file.ts";
import { BACKUP_LIMITS } from "../../../../lib/cli/backup/backup_source.ts";
import { checkRestorable, RESTORE_LIMITS } from "../../../../lib/cli/backup/restore_plan.ts";
import { ResumableRestore } from "../../../../lib/cli/backup/restore_resumable.ts";
import { coordinatorPartitionOf } from "../../../../lib/client/connection/coordinators.ts";
import { levelMethod } from "../../../../lib/manager/cluster_level.ts";
import * as protocol from "../../../../lib/protocol/mod.ts";
import { UNTIL_DONE } from "../../../../lib/protocol/topics/topic_options.ts";
import { ClientProcess } from "../../../../lib/verify/sim/deployment/clients.ts";
import { Deployment } from "../../../../lib/verify/sim/deployment/deployment.ts";
import type { Machine } from "../../../../lib/verify/sim/deployment/machine.ts";
import { serversOptions } from "../../../server/virtual_servers.ts";
import { temporaryFile } from "../../../support/surroundings.ts";
import { VirtualCluster } from "../../../support/virtual_cluster.ts";
import type { Names } from "./drivers/driver.ts";

export const SERVER_FAULTS = [
  "coordinator",
  "leader",
  "graceful",
  "power",
  "pause",
  "all",
] as const;
export type ServerFault = typeof SERVER_FAULTS[number];

const DEADLINE_MS = 20_000;
/** The time from the restart of a server until all clients have recovered. */
const RECOVERY_MS = 2_500;

export class JobCluster {
  private programs = 0;
  private partitionIds: readonly string[] = [];

  /** The servers. A restore replaces them with new ones. */
  private deployment: Deployment;
  /** The process of the test's own client. */
  program: ClientProcess;

  private constructor(
    readonly virtual: VirtualCluster,
    readonly names: Names,
    readonly seed: number,
  ) {
    ({ deployment: this.deployment, program: this.program } = virtual);
  }

  static async start(seed: number, level: number, names: Names): Promise<JobCluster> {
    const options = { ...serversOptions(3), retentionEveryMs: 1_000, segmentBytes: 16_384 };
    return new JobCluster(
      await VirtualCluster.start(seed, options, level, synchronize),
      names,
      seed,
    );
  }

  get nowMs(): number {
    return this.virtual.nowMs;
  }

  get client() {
    return this.program.client;
  }

  get links() {
    return this.deployment.links;
  }

  get addresses(): string[] {
    return this.deployment.brokers.map(({ address }) => address);
  }

  /** Returns the number of the topic's partition that has this Raft group id. */
  readonly partitionOf = (raftGroupId: string): number => this.partitionIds.indexOf(raftGroupId);

  private async readPartitionIds(): Promise<void> {
    if (!this.names.isQueue) return;
    await this.client.latestMetadata();
    const { partitions } = await this.client.topic(this.names.topic);
    this.partitionIds = partitions.map(({ raftGroupId }) => raftGroupId);
  }

  sleep(forMs: number): Promise<void> {
    return sleep(this.virtual.program.clock, forMs);
  }

  newProgram(kind: string): ClientProcess {
    const { deployment, virtual: { random } } = this;
    return new ClientProcess(deployment, `${kind}${++this.programs}`, random.fork());
  }

  private request<Request, Reply>(
    method: protocol.Method<Request, Reply>,
    request: Omit<Request, "requestId">,
  ): Promise<Reply> {
    const requestId = this.client.newRequestId();
    return this.client.managers.request(method, { requestId, ...request } as Request, DEADLINE_MS);
  }

  async createTopic(name: string, partitions: number, isUntilDone = false): Promise<void> {
    const settings = { retentionBytes: 0, retentionMs: 0 };
    const options = isUntilDone ? [{ name: UNTIL_DONE, value: "true" }] : [];
    await this.request(protocol.createConfiguredTopicMethod, {
      name,
      partitions,
      settings,
      options,
    });
    if (name === this.names.topic) await this.readPartitionIds();
  }

  async deleteTopic(name: string): Promise<void> {
    await this.request(protocol.deleteTopicMethod, { name });
  }

  async setPartitions(partitions: number): Promise<void> {
    const unchanged = { retentionBytes: null, retentionMs: null };
    await this.request(protocol.alterTopicMethod, {
      name: this.names.topic,
      partitions,
      ...unchanged,
    });
    await this.readPartitionIds();
  }

  /** Injects a fault, and resolves when the cluster and its clients have recovered. */
  async fail(fault: ServerFault): Promise<void> {
    const { deployment, virtual: { random } } = this;
    const victims = fault === "all" ? deployment.brokers : [
      fault === "leader"
        ? this.leaderOf(this.names.topic, 0)
        : this.leaderOf(protocol.COORDINATOR_TOPIC, coordinatorPartitionOf(this.names.group)),
    ];
    for (const machine of victims) {
      if (fault === "graceful") await this.stopGracefully(machine);
      else if (fault === "pause") machine.process.pause();
      else machine.stop(fault === "power" ? "power" : "kill");
    }
    await this.sleep(random.pick([50, 400, 1_000]));
    for (const machine of victims) {
      if (fault === "pause") machine.process.resume();
      else machine.start();
    }
    await this.awaitRecovery();
  }

  awaitRecovery(): Promise<void> {
    return this.sleep(RECOVERY_MS);
  }

  /** Restarts the servers one by one with a build that supports a level, and raises the level. */
  async upgrade(level: number, beforeRise?: () => Promise<void>): Promise<void> {
    for (const machine of this.deployment.brokers) {
      await this.stopGracefully(machine);
      machine.maxLevel = level;
      machine.start();
      await this.sleep(1_000);
    }
    await beforeRise?.();
    const request = { raise: true, deadlineMs: 4_000 };
    while ((await this.client.managers.request(levelMethod, request, DEADLINE_MS)).level < level) {
      await this.sleep(200);
    }
    await this.sleep(RECOVERY_MS);
  }

  /** Backs up the cluster, destroys it, and restores the backup into new servers. */
  async moveByBackup(newLevel = this.deployment.options.newLevel): Promise<void> {
    const { scheduler, random } = this.virtual;
    const file = temporaryFile("cluster.backup");
    const progress = { add() {} };
    const writer = new BackupWriter(file, false);
    await backUp(this.client, writer, {
      withData: true,
      limits: BACKUP_LIMITS,
      progress,
      warn() {},
    });
    this.client.close();
    for (const machine of this.deployment.machines) machine.stop("kill");
    const options = { ...this.deployment.options, newLevel };
    const deployment = new Deployment(scheduler, options, random.fork());
    this.deployment = deployment;
    this.program = this.newProgram("program");
    synchronize({ deployment, program: this.program });
    deployment.start();
    await this.sleep(2 * RECOVERY_MS);
    await new ResumableRestore(this.client, checkRestorable(file), progress, RESTORE_LIMITS).run();
    await this.readPartitionIds();
  }

  private async stopGracefully(machine: Machine): Promise<void> {
    await Promise.race([machine.stopGracefully(), this.sleep(DEADLINE_MS)]);
  }

  private leaderOf(topic: string, partition: number): Machine {
    const { deployment, virtual: { random } } = this;
    const leader = deployment.brokers.find(({ running, broker }) =>
      running && broker?.servedReplica(topic, partition)?.replica.isLeader
    );
    return leader ?? random.pick(deployment.brokers);
  }
}

/** Sets the wall clocks of the machines to the same time, because the model has only one clock. */
function synchronize(
  { deployment, program }: Pick<VirtualCluster, "deployment" | "program">,
): void {
  for (const machine of deployment.machines) {
    machine.jumpClock(program.clock.wallMs() - machine.clock.wallMs());
  }
}
