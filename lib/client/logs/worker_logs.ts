/** This module decides where the log lines of a worker's jobs go. */

import type { Clock } from "../../base/time/clock.ts";
import { logKeyOf } from "../../protocol/jobs/job_logs.ts";
import type { WorkJob, WorkResponse } from "../../protocol/mod.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { printJobLine } from "../system_stderr.ts";
import { AttemptLog, type LogOutput } from "./attempt_log.ts";
import type { LogWriter } from "./log_writer.ts";

export interface WorkerLogAccess {
  readonly clock: Clock;
  /** Without it, lines are printed. */
  readonly logWriter?: LogWriter | undefined;
  readonly warn?: ((line: string) => void) | undefined;
}

export class WorkerLogs {
  private topic: string | null = null;
  /** The Raft group ids of the partitions from which jobs have arrived, by share partition. */
  private readonly raftGroupIds = new Map<number, string>();

  constructor(private readonly access: WorkerLogAccess, private readonly group: string) {}

  /** The coordinator names the topic with each delivery, so a changed setting needs no restart. */
  learnFrom({ jobs, log }: WorkResponse): void {
    if (jobs.length === 0) return;
    this.topic = log?.topic ?? null;
    for (const one of log?.partitions ?? []) {
      this.raftGroupIds.set(one.sharePartition, one.raftGroupId);
    }
  }

  isStored({ sharePartition }: WorkJob): boolean {
    return this.topic !== null && this.raftGroupIds.has(sharePartition) &&
      this.access.logWriter !== undefined;
  }

  logOf(job: WorkJob): AttemptLog {
    return new AttemptLog(this.access.clock, () => this.outputOf(job));
  }

  private outputOf(job: WorkJob): LogOutput {
    const { access: { logWriter, warn = printJobLine }, group } = this;
    if (!this.isStored(job)) {
      return { add: ({ text }) => warn(`${formatJobAddress(job)}: ${text}`), end() {} };
    }
    const raftGroupId = this.raftGroupIds.get(job.sharePartition)!;
    return logWriter!.open(this.topic!, logKeyOf({ ...job, group, raftGroupId }));
  }
}
