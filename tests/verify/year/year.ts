/** This module runs the active periods of the simulated year. README.md describes the method. */

import { dirname } from "@std/path";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import type { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import { Rejections } from "../../../lib/verify/sim/rejections.ts";
import { temporaryFile } from "../../support/surroundings.ts";
import { type Calendar, MONTHS, type Trouble } from "./calendar.ts";
import { Jobs } from "./jobs.ts";
import { Locks } from "./locks.ts";
import { measure, type Measurement } from "./measurement.ts";
import { ScratchQueues } from "./scratch_queues.ts";
import { DAY_MS, INTERVAL_MS, Site, type Workload } from "./site.ts";
import { Sqs } from "./sqs.ts";
import { Ticks } from "./ticks.ts";
import { Troubles } from "./troubles.ts";

const MEASUREMENTS_PER_MONTH = 2;
/** An active period lasts at least this long, so that the servers' periodic tasks finish. */
const ACTIVE_MS = 2_000;
/** The time of day at which a period starts. */
const START_MS = 60_000;

export interface YearOptions {
  readonly seed: number;
  readonly calendar: Calendar;
  /** Called at the end of each month. */
  readonly onMonth?: (month: number, measurements: readonly Measurement[]) => void;
}

export interface YearResult {
  /** The measurements of each month. */
  readonly months: readonly (readonly Measurement[])[];
  readonly counts: Readonly<Record<string, number>>;
  readonly days: number;
  /** The virtual time for which the servers were not suspended. */
  readonly activeMs: number;
}

/** Rejects if a guarantee is broken, or if something that is due does not happen. */
export async function runYear(options: YearOptions): Promise<YearResult> {
  const backupFile = temporaryFile("year.backup");
  const rejections = new Rejections();
  try {
    const result = await new Year(await Site.start(options.seed), options, backupFile).run();
    const rejection = await rejections.end();
    if (rejection !== undefined) throw rejection;
    return result;
  } finally {
    await rejections.end();
    Deno.removeSync(dirname(backupFile), { recursive: true });
  }
}

class Year {
  private readonly workloads: readonly Workload[];
  private readonly injector: Troubles;
  private application!: ClientProcess;
  private correctClock: (() => void) | null = null;

  constructor(private readonly site: Site, private readonly options: YearOptions, file: string) {
    const horizonMs = Math.ceil(options.calendar.periodsPerMonth / 3) * INTERVAL_MS;
    this.workloads = [
      new Jobs(site, horizonMs),
      new Ticks(site),
      new Sqs(site, horizonMs),
      new Locks(site, horizonMs),
      new ScratchQueues(),
    ];
    this.injector = new Troubles(site, file);
  }

  async run(): Promise<YearResult> {
    const { site, options: { calendar: { periods, periodsPerMonth }, onMonth } } = this;
    await site.untilHealthy();
    await this.startApplication();
    const months: Measurement[][] = Array.from({ length: MONTHS }, () => []);
    for (let period = 1; period <= periods; period += 1) {
      await this.runPeriod(period);
      const month = Math.ceil(period / periodsPerMonth);
      if (month > MONTHS || period % Math.ceil(periodsPerMonth / MEASUREMENTS_PER_MONTH) !== 0) {
        continue;
      }
      months[month - 1].push(measure(site.deployment, this.application.client));
      if (period % periodsPerMonth === 0) onMonth?.(month, months[month - 1]);
    }
    const { nowMs } = site.cluster;
    const days = Math.floor(nowMs / DAY_MS);
    return { months, counts: site.counts, days, activeMs: nowMs - site.suspendedMs };
  }

  private async startApplication(): Promise<void> {
    this.application = this.site.newProgram("application");
    for (const workload of this.workloads) {
      await this.site.finish("the start of the application", workload.start(this.application));
    }
  }

  private async runPeriod(period: number): Promise<void> {
    const { site } = this;
    const troubles = this.options.calendar.troubles[period] ?? [];
    try {
      await site.suspend(period * INTERVAL_MS - site.cluster.nowMs + START_MS);
      for (const trouble of troubles) site.count(trouble);
      await this.work(period, troubles);
      if (troubles.includes("restore")) {
        this.application.process.kill();
        await this.injector.restore();
        await this.startApplication();
      }
    } catch (cause) {
      const during = troubles.join(", ") || "no trouble";
      throw new Error(`The year failed in period ${period} (${during})`, { cause });
    }
    // The runtime keeps rejected promises and the targets of weak references until its turn ends.
    await new Promise<void>((resolve) => systemClock.nextTurn(resolve));
  }

  /** A wrong clock is corrected only in the next period, so its server has accepted it by then. */
  private async work(period: number, troubles: readonly Trouble[]): Promise<void> {
    const { site, injector, application, workloads, correctClock } = this;
    const endMs = site.cluster.nowMs + ACTIVE_MS;
    const visitor = site.newProgram("visitor");
    this.correctClock = troubles.includes("wrong clock") ? injector.setClockWrong() : null;
    const endFullDisk = troubles.includes("full disk") ? await injector.fillDisks(visitor) : null;
    const tasks = workloads.map((workload) => {
      return [workload.constructor.name, workload.work(period, application, visitor)] as const;
    });
    for (const [, task] of tasks) site.watch(task);
    if (troubles.includes("restart")) await injector.restart();
    if (troubles.includes("outage")) await injector.outage();
    if (period % this.options.calendar.backupEveryPeriods === 0) {
      await site.finish("the backup", injector.backUp(visitor));
    }
    for (const [name, task] of tasks) await site.finish(`the work of ${name}`, task);
    correctClock?.();
    await site.cluster.runTo(endMs);
    await endFullDisk?.();
    if (troubles.length > 0) await site.untilHealthy();
    await site.until(() => workloads.flatMap((workload) => workload.missing()));
    visitor.process.kill();
  }
}
