/** This module injects the troubles of the simulated year, and takes and restores its backups. */

import { toTrilogError } from "../../../lib/base/errors.ts";
import { unwrapDiskFull } from "../../../lib/base/async/retry.ts";
import { backUp } from "../../../lib/cli/backup/backup.ts";
import { BackupWriter } from "../../../lib/cli/backup/backup_file.ts";
import { checkRestorable } from "../../../lib/cli/backup/restore_plan.ts";
import { ResumableRestore } from "../../../lib/cli/backup/restore_resumable.ts";
import type { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import { DAY_MS, HOUR_MS, retried, type Site } from "./site.ts";

const CLOCK_ERRORS_MS = [2 * HOUR_MS, 400 * DAY_MS, -2 * HOUR_MS];
const BULK = "bulk";
const BULK_VALUE = "x".repeat(16 * 1024);
/** The space that producers can fill before the disks are full. */
const FREE_BYTES = 1536 * 1024;
const NO_PROGRESS = { add: () => {} };

export class Troubles {
  private wrongClocks = 0;
  private restarts = 0;

  constructor(private readonly site: Site, private readonly backupFile: string) {}

  /** Kills one server or cuts its power, a different one each time. */
  async restart(): Promise<void> {
    const { deployment, cluster } = this.site;
    const machine = deployment.machines[this.restarts++ % deployment.machines.length];
    await cluster.run(cluster.random.below(300));
    deployment.crash(machine, cluster.random.pick(["kill", "power"] as const), 500);
  }

  /** All servers lose power for more than an hour. */
  async outage(): Promise<void> {
    const { site, site: { deployment, cluster } } = this;
    const forMs = HOUR_MS + 60_000;
    await cluster.run(cluster.random.below(1_000));
    for (const machine of deployment.machines) deployment.crash(machine, "power", forMs);
    await site.suspend(forMs);
  }

  /** Sets the clock of one server wrong, and returns the function that corrects it. */
  setClockWrong(): () => void {
    const machine = this.site.cluster.random.pick(this.site.deployment.machines);
    const errorMs = CLOCK_ERRORS_MS[this.wrongClocks++ % CLOCK_ERRORS_MS.length];
    machine.jumpClock(errorMs);
    return () => machine.jumpClock(-errorMs);
  }

  /**
   * Fills all disks with jobs, and then starts their worker, so that only the deletion of finished
   * jobs frees space. Returns the function that waits for those jobs and enlarges the disks.
   */
  async fillDisks(program: ClientProcess): Promise<() => Promise<void>> {
    const { site, site: { deployment: { machines } } } = this;
    const { client } = program;
    await site.finish("a topic", client.createTopic(BULK, { untilDone: true, ifNotExists: true }));
    await site.finish("a work group", client.jobs(BULK).configure({ topics: [BULK] }));
    for (const { disk } of machines) disk.fill(FREE_BYTES);
    const open = await site.finish("the refusal of a job", this.produceUntilRefused(program));
    client.process(BULK, { group: BULK }, ({ offset }) => open.delete(offset));
    return async () => {
      await site.until(() => [...open].map((offset) => `job ${offset} of the full disk`));
      for (const { disk } of machines) disk.setCapacity(null);
    };
  }

  /** Returns the offsets of the acknowledged jobs. */
  private async produceUntilRefused({ client }: ClientProcess): Promise<Set<number>> {
    const producer = client.producer({ deliveryMs: 1_000, lingerMs: 0 });
    const offsets = new Set<number>();
    for (;;) {
      try {
        offsets.add((await producer.send(BULK, { value: BULK_VALUE })).offset!);
      } catch (thrown) {
        const error = toTrilogError(thrown);
        // The text of the refusal depends on whether the leader's own disk is among the full ones.
        if (unwrapDiskFull(error).code === "disk_full") return offsets;
        // A leader whose disk fills first transfers its leadership, which may outlast the deadline.
        if (!error.retryable && !error.outcomeUnknown) throw thrown;
      }
    }
  }

  /** Writes a backup, which includes the check that it can be restored. */
  async backUp(program: ClientProcess): Promise<void> {
    const options = { withData: true, progress: NO_PROGRESS, warn: () => {} };
    await retried(program, () => {
      const writer = new BackupWriter(this.backupFile, true);
      return backUp(program.client, writer, options).finally(() => writer.abandon());
    });
    this.site.count("backups");
  }

  /** Takes a backup, wipes all disks, and restores the backup into a new cluster. */
  async restore(): Promise<void> {
    const { site, site: { deployment, cluster } } = this;
    const before = site.newProgram("operator");
    await site.finish("the backup", this.backUp(before));
    before.process.kill();
    for (const machine of deployment.machines) deployment.rebuild(machine, 500);
    await cluster.run(500);
    await site.untilHealthy();
    const { client, process } = site.newProgram("operator");
    const restore = new ResumableRestore(client, checkRestorable(this.backupFile), NO_PROGRESS);
    await site.finish("the restore", restore.run().then(() => restore.endRestore()));
    process.kill();
  }
}
