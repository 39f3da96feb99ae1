/** This module judges the order in which one leadership serves the keys of a fair group. */

import type { Judge } from "../judge.ts";
import { type ChangedJob, type JobView, queueOf } from "./group_view.ts";

/** A line that has been startable, with nothing running, in every round since it was last served. */
interface WaitingLine {
  readonly queue: string;
  readonly job: JobView;
  /** The keys that its queue has served meanwhile. */
  readonly served: Set<string | null>;
}

export class Turns {
  private lines = new Map<string, WaitingLine>();

  constructor(private readonly judge: Judge) {}

  /**
   * `idleJobs` are the jobs that could start, and whose keys have nothing running. With
   * `spansPartitions`, each delivery of the round could have come from any partition.
   */
  judgeRound(
    idleJobs: readonly JobView[],
    changes: readonly ChangedJob[],
    deliveries: readonly ChangedJob[],
    spansPartitions: boolean,
  ): void {
    const previous = this.lines;
    this.lines = new Map();
    const changed = changes.filter((one) => !deliveries.includes(one)).map(({ job }) => job.name);
    for (const job of idleJobs.filter(({ name }) => !changed.includes(name))) {
      const queue = queueOf(job, changes);
      const name = `${job.owner.number} ${queue} ${JSON.stringify(job.message!.key)}`;
      this.lines.set(name, previous.get(name) ?? { queue, job, served: new Set() });
    }
    const turns = deliveries.map(({ job }) => ({ job, queue: queueOf(job, changes) }));
    for (const [name, line] of this.lines) {
      const own = turns.filter(({ job }) => job.message?.key === line.job.message!.key);
      if (own.length > 0) this.lines.delete(name);
      // An entry does not show the order between the deliveries of different partitions.
      if (own.some(({ job }) => job.owner !== line.job.owner)) continue;
      const earlier = own.length > 0 ? turns.slice(0, turns.indexOf(own[0])) : turns;
      for (const { job, queue } of earlier) {
        const isComparable = job.owner === line.job.owner || (spansPartitions && own.length === 0);
        if (queue === line.queue && isComparable) this.pass(line, job);
      }
    }
  }

  private pass({ job, served }: WaitingLine, other: JobView): void {
    if (other.message === null) return;
    const { key } = other.message;
    this.judge.require(
      !served.has(key),
      "A startable line with nothing running is served before another is served twice",
      () => `${other.address} of ${key} overtook ${job.address} of ${job.message!.key}`,
    );
    served.add(key);
  }
}
