/**
 * A job that waits for another one with its id is postponed for a second or more. The leader remembers
 * such jobs, and makes each one due when its wait is over. After a failover, it runs at its due time.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import type { JobChanges } from "../jobs/table/changes.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import { type AwaitedJob, jobAwaitedBy } from "./replacements.ts";
import type { RoundWrites } from "./round_writes.ts";
import { isUnfinished, type StepState } from "./step_context.ts";

export interface Successor {
  readonly owner: SharePartition;
  readonly offset: number;
  /** The due time of its postponement. A job with another one waits for some other reason. */
  readonly untilMs: number;
}

const CHANGE_BYTES = 32;

export class WaitingSuccessors {
  /** The waiting jobs, by the offset of the job that they wait for. */
  private readonly waiting = new WeakMap<SharePartition, Map<number, Successor[]>>();

  constructor(private readonly state: StepState, private readonly writes: RoundWrites) {}

  add(successor: Successor, awaited: AwaitedJob): void {
    const jobs = this.waiting
      .getOrInsertComputed(this.state.sharePartition(awaited.sharePartition)!, () => new Map());
    const others = jobs.get(awaited.offset)?.filter(({ owner, offset }) =>
      (owner !== successor.owner || offset !== successor.offset) &&
      (offset >= owner.table.next || isUnfinished(owner, offset))
    );
    jobs.set(awaited.offset, [...others ?? [], successor]);
  }

  onCommitted(changes: JobChanges): void {
    for (const [number, list] of changes.sharePartitions) {
      const owner = this.state.sharePartition(number);
      const jobs = owner && this.waiting.get(owner);
      if (!jobs?.size) continue;
      for (const { from, to } of list) {
        const offsets = to - from === 1
          ? [from]
          : jobs.keys().filter((at) => at >= from && at < to);
        for (const offset of offsets) this.review(jobs, number, offset);
      }
    }
  }

  /** A successor that now waits for a third job is woken too, and is then added for that one. */
  private review(jobs: Map<number, Successor[]>, sharePartition: number, offset: number): void {
    const remaining = [];
    for (const successor of jobs.get(offset) ?? []) {
      const awaited = jobAwaitedBy(this.state, successor.owner, successor.offset);
      if (awaited?.sharePartition === sharePartition && awaited.offset === offset) {
        remaining.push(successor);
      } else this.wake(successor);
    }
    if (remaining.length > 0) jobs.set(offset, remaining);
    else jobs.delete(offset);
  }

  private wake({ owner: { number, table }, offset, untilMs }: Successor): void {
    this.writes.submit(CHANGE_BYTES, ({ changes, nowMs }) => {
      const job = table.at(offset);
      if (job?.state === "waiting" && job.dueAtMs === untilMs && untilMs > nowMs) {
        changes.add(number, "defer", offset, offset + 1);
      }
      return () => {};
    }).catch(ignoreBecause("the job then runs at its due time"));
  }
}
