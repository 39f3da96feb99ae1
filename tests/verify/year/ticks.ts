/**
 * This module checks the schedules of the simulated year. No tick may be early or be added twice.
 * `report` must add all its ticks in order, and `pulse` must be punctual in every period.
 */

import { textOf } from "../../../lib/base/encoding/bytes.ts";
import type { Job } from "../../../lib/client/workers/job.ts";
import { TICK_HEADER } from "../../../lib/protocol/mod.ts";
import type { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import { HOUR_MS, INTERVAL_MS, type Site, TOLERANCE_MS, type Workload } from "./site.ts";

const TOPIC = "ticks";
const REPORT_MS = 8 * HOUR_MS;
const PULSE_MS = 2_000;

export class Ticks implements Workload {
  /** The offset of the job of each tick of the last two periods, by its schedule. */
  private readonly offsets = {
    report: new Map<number, number>(),
    pulse: new Map<number, number>(),
  };
  private nextReportMs = 0;
  private punctualMs = 0;

  constructor(private readonly site: Site) {}

  async start({ client }: ClientProcess): Promise<void> {
    const { site } = this;
    if (await client.createTopic(TOPIC, { untilDone: true, ifNotExists: true })) {
      const schedules = client.schedules(TOPIC);
      await schedules.set("report", { cron: "0 */8 * * *", value: "report", missed: "all" });
      await schedules.set("pulse", { cron: "*/2 * * * * *", value: "pulse" });
    }
    // A restored schedule continues with its first tick after the restore.
    this.nextReportMs = Math.ceil(site.nowMs / REPORT_MS) * REPORT_MS;
    const options = { group: TOPIC, leaseMs: 5_000, concurrency: 8 };
    site.watch(client.process(TOPIC, options, (job) => this.receive(job)).finished);
  }

  work(): Promise<void> {
    for (const offsets of Object.values(this.offsets)) {
      for (const tickMs of offsets.keys()) if (this.isOld(tickMs)) offsets.delete(tickMs);
    }
    return Promise.resolve();
  }

  missing(): string[] {
    const { nowMs } = this.site;
    return [
      ...this.nextReportMs <= nowMs
        ? [`the tick ${new Date(this.nextReportMs).toISOString()}`]
        : [],
      ...nowMs - this.punctualMs > 2 * PULSE_MS ? ["a punctual tick"] : [],
    ];
  }

  private isOld(tickMs: number): boolean {
    return tickMs < this.site.nowMs - 2 * INTERVAL_MS;
  }

  private receive(job: Job): void {
    const { site } = this;
    const offsets = this.offsets[job.text() as "report" | "pulse"];
    const tickMs = Number(textOf(job.headers.find(({ key }) => key === TICK_HEADER)!.value!));
    const tick = `the tick ${new Date(tickMs).toISOString()} of ${job.text()}`;
    const isNew = !offsets.has(tickMs);
    const isOnly = !this.isOld(tickMs) && (isNew || offsets.get(tickMs) === job.offset);
    site.require(isOnly, `${tick} was added twice`);
    site.require(tickMs - site.nowMs <= TOLERANCE_MS, `${tick} was early`);
    const isInOrder = [...offsets].every(([ms, offset]) => ms < tickMs === offset < job.offset);
    site.require(isInOrder, `${tick} was added out of order`);
    offsets.set(tickMs, job.offset);
    if (isNew) site.count("ticks");
    if (site.nowMs - tickMs <= TOLERANCE_MS) this.punctualMs = tickMs;
    while (this.offsets.report.has(this.nextReportMs)) this.nextReportMs += REPORT_MS;
  }
}
