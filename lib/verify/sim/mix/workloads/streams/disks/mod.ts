/**
 * This module declares the workload `disks`, whose brokers' disks become full and are never enlarged.
 * The topic's cleanup policy must free enough space for writing to resume, and no replica may lose a
 * message that the policy retains. It writes megabytes, so only its preset runs it.
 */

import { counted } from "../../../../../../base/text/units.ts";
import { SPARE_FILE } from "../../../../../../consensus/storage/directory/layout.ts";
import { ServedPartition } from "../../../../../../broker/served_partition.ts";
import { readAll } from "../../../../deployment/clients.ts";
import { healthProblems } from "../../../../deployment/health.ts";
import type { WorkloadPlan } from "../../../plan.ts";
import { actionsOf, type RunningWorkload, type Workload } from "../../../workload.ts";
import type { MixWorld } from "../../../world.ts";
import { Application, MESSAGE_BYTES } from "./application.ts";
import { CLEANUPS, type Settings, TOPIC } from "./settings.ts";

/** The faults of the system `disks`. */
export const DISK_SIM_FAULT_KINDS = ["crash", "pause"] as const;

const MIB = 1024 * 1024;
/** The space that producers can fill, or the amount that is stored before another program does. */
const FILL_BYTES = 3 * MIB;
/** The amount that must be stored after the cleanup has begun. */
const RESUMED_BYTES = MIB / 2;

class Disks implements RunningWorkload {
  private readonly application: Application;
  private readonly settings: Settings;
  private recovery: Promise<void> | null = null;

  constructor(private readonly world: MixWorld, { user, settings }: WorkloadPlan<Settings>) {
    this.settings = settings;
    this.application = new Application(world.session(user), settings, world.operations);
  }

  async setUp(): Promise<void> {
    const { application, settings: { filledBy, cleanup } } = this;
    await this.untilHealthy();
    await application.createTopic();
    if (application.hasJobs) await this.runFirstJobs();
    if (filledBy === "producers") {
      this.shrinkDisks(FILL_BYTES);
      return void await application.write(FILL_BYTES + MIB);
    }
    await this.writeWithRetries(FILL_BYTES);
    await this.untilHealthy();
    this.shrinkDisks(0);
    if (cleanup !== "no_writer") await application.write(MIB);
  }

  /** Starts the cleanup unless it has begun, and resolves when writing has resumed. */
  recover(): Promise<void> {
    return this.recovery ??= this.cleanUpAndWrite();
  }

  probe(): Promise<void> {
    return this.recover();
  }

  pending(): string[] {
    return ["until_done", "delayed_job"].includes(this.settings.cleanup) ? this.dueJobs() : [];
  }

  async audit(): Promise<void> {
    const { application, world: { judge, operations, operator } } = this;
    for (let partition = 0; partition < this.settings.partitions; partition += 1) {
      const { values } = await readAll(operator, TOPIC, partition, () => "");
      values.forEach(() => operations.add("reads"));
      await this.untilHealthy();
      const replicas = this.replicas().filter((served) => served.partition === partition);
      for (const { offset } of application.retainedIn(partition)) {
        const isOnDisk = ({ machine, replica }: ServedPartition) =>
          offset >= machine.startOffset &&
          machine.locate(offset)!.index >= replica.store.firstIndex();
        judge.require(
          values.has(offset) && replicas.every(isOnDisk),
          "A full disk loses no message that the cleanup policy retains",
          () => `a replica lacks offset ${offset} of ${TOPIC}/${partition}`,
        );
      }
    }
  }

  private async cleanUpAndWrite(): Promise<void> {
    const { application, world, settings: { cleanup, partitions } } = this;
    await application.startCleanup();
    const hasFreedSpace = () =>
      this.replicas().length === world.memberBrokers.length * partitions &&
      this.replicas().every(({ replica }) => replica.store.firstIndex() > 1);
    if (cleanup === "no_writer") await this.until(hasFreedSpace);
    await this.writeWithRetries(RESUMED_BYTES);
  }

  /** Creates the work group. With `delete_behind_job`, compaction also copies the delayed job. */
  private async runFirstJobs(): Promise<void> {
    const isCopied = this.settings.cleanup === "delete_behind_job";
    this.application.startWorker();
    await this.writeWithRetries(isCopied ? MIB : 2 * MESSAGE_BYTES);
    await this.until(() => this.dueJobs().length === 0);
    await this.application.stopWorker();
    if (!isCopied) return;
    await this.until(() =>
      this.replicas().some(({ machine }) => !machine.compactedBatches.isEmpty)
    );
  }

  private shrinkDisks(freeBytes: number): void {
    const { world, settings: { fullDisks, losesSpareFiles, cleanup } } = this;
    for (
      const { disk } of world.newRandom("disks").shuffled(world.memberBrokers).slice(-fullDisks)
    ) {
      if (losesSpareFiles) disk.remove(SPARE_FILE);
      disk.shrink(freeBytes);
    }
    world.injector.count(cleanup);
  }

  private async writeWithRetries(bytes: number): Promise<void> {
    for (let written = 0; written < bytes; written += MESSAGE_BYTES) {
      while (!await this.application.write(MESSAGE_BYTES)) await this.world.sleep(200);
    }
  }

  private dueJobs(): string[] {
    return this.application.openJobs.filter(({ isDelayed }) => !isDelayed)
      .map(({ partition, offset }) => `the job ${TOPIC}/${partition}/${offset} has not run`);
  }

  private async until(holds: () => boolean): Promise<void> {
    while (!holds()) await this.world.sleep(50);
  }

  private untilHealthy(): Promise<void> {
    return this.until(() => healthProblems(this.world.deployment).length === 0);
  }

  private replicas(): ServedPartition[] {
    return this.world.deployment.runningBrokers.flatMap(({ hosting }) => [...hosting.partitions()])
      .filter((served) => served instanceof ServedPartition);
  }
}

export const disks: Workload<Settings, Disks> = {
  name: "disks",
  summary: "disks become full and stay small, and a cleanup policy must free space",
  weight: 0,
  plan(random, draft) {
    const cleanup = random.pick(CLEANUPS);
    const isBySize = ["delete", "no_writer", "delete_behind_job"].includes(cleanup);
    const byProducers = random.chance(0.5) && cleanup !== "no_writer";
    const segmentBytes = random.pick([128, 256]) * 1024;
    draft.cluster = { ...draft.cluster, segmentBytes, managerSegmentBytes: 65_536 };
    return {
      cleanup,
      filledBy: byProducers ? "producers" : "another_program",
      losesSpareFiles: random.chance(0.5) && isBySize && !byProducers,
      fullDisks: random.pick([1, 2, 3, 3]),
      partitions: random.pick([1, 1, 3]),
    };
  },
  describe: ({ fullDisks, filledBy, cleanup }) =>
    `${filledBy === "producers" ? "producers fill" : "another program fills"} ` +
    `${counted(fullDisks, "disk")}, and the cleanup "${cleanup}" must free space`,
  traits: ({ cleanup }) => [cleanup],
  start: (world, plan) => new Disks(world, plan),
  actions: {
    free_space: actionsOf<Settings, Disks>()({
      role: "client",
      summary: "the cleanup of a topic on full disks begins, and writing resumes",
      atMost: 1,
      atLeast: () => 1,
      draw: () => ({}),
      describe: () => "the cleanup begins, and the application tries to write again",
      run: (_, running) => running.recover(),
    }),
  },
};
