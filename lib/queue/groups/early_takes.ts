/**
 * A job needs two commits: its message, and its `take`. For a worker that waits they run at the same
 * time: the next offset is taken as soon as a log has a message for it. What the message says is judged
 * when it is committed and read, as ever; the job then leaves without another entry.
 *
 * So a lane's last job may have no message yet, or get another one than that which was seen.
 */

import { type Clock, sleep } from "../../base/clock.ts";
import type { Delivery } from "../protocol/work.ts";
import type { LaneChanges } from "./lane_changes.ts";
import type { GroupMachine, Lane } from "./machine.ts";
import type { Messages } from "./messages.ts";
import type { Jobs } from "./work_table.ts";

export interface EarlyTakesOptions {
  readonly clock: Clock;
  readonly machine: GroupMachine;
  readonly messages: Messages;
  readonly isOver: () => boolean;
}

/**
 * An early take is used within so long, or given back. No entry shows that its leader still leads when
 * the job leaves, so the next leader relies on this.
 */
const VALID_MS = 100;

export class EarlyTakes {
  /** This leader's own that are not used yet, at most one of a lane. */
  private readonly open = new Map<Lane, { readonly offset: number; readonly endMs: number }>();
  /** To be given back in the next turn. */
  private readonly abandoned: Delivery[] = [];
  private examinations = 0;

  constructor(private readonly options: EarlyTakesOptions) {
    this.examineAll();
  }

  /** The last job of each lane may have been taken early by an entry that is not known here. */
  examineAll(): void {
    this.examinations += 1;
    for (const lane of this.options.machine.list().flatMap(({ lanes }) => [...lanes.values()])) {
      const last = lane.table.at(lane.table.next - 1);
      if (last?.state === "taken") void this.examine(lane, last);
    }
  }

  take(lane: Lane, changes: LaneChanges): void {
    if (this.open.has(lane)) return;
    const offset = lane.table.next;
    changes.note(lane.number, "take", offset, offset + 1);
    this.open.set(lane, { offset, endMs: this.options.clock.monotonicMs() + VALID_MS });
  }

  has(lane: Lane, offset: number): boolean {
    return this.open.get(lane)?.offset === offset;
  }

  /** The delivery that a job has got early, once; null: it has none. */
  use(lane: Lane, offset: number): number | null {
    if (!this.has(lane, offset)) return null;
    this.open.delete(lane);
    const job = lane.table.at(offset);
    return job?.state === "taken" ? job.mark : null;
  }

  /** Whether {@link collect} has something to give back. */
  get isDue(): boolean {
    const nowMs = this.options.clock.monotonicMs();
    return this.abandoned.length > 0 || this.open.values().some(({ endMs }) => endMs <= nowMs);
  }

  /** Gives back, uncounted, what no worker has got or will get. */
  collect(changes: LaneChanges): void {
    const nowMs = this.options.clock.monotonicMs();
    for (const [lane, { offset, endMs }] of this.open) {
      const delivery = endMs <= nowMs ? this.use(lane, offset) : null;
      if (delivery !== null) this.abandoned.push({ lane: lane.number, offset, delivery });
    }
    for (const { lane, offset, delivery } of this.abandoned.splice(0)) {
      changes.note(lane, "release", offset, offset + 1, { delivery });
    }
  }

  /** No worker has a job whose message is still not committed when its take is valid no more. */
  private async examine(lane: Lane, { from: offset, mark: delivery }: Jobs): Promise<void> {
    const { examinations, options: { clock, machine, messages, isOver } } = this;
    let end: number | null = null;
    while (end === null) {
      // Twice, as clocks differ.
      await sleep(clock, 2 * VALID_MS);
      if (isOver() || examinations !== this.examinations || !machine.hasLane(lane.number)) return;
      end = await messages.offset(lane, "latest").catch(() => null);
    }
    if (end <= offset) this.abandoned.push({ lane: lane.number, offset, delivery });
  }
}
