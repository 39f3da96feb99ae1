/**
 * Copies dead jobs to the topic that their group names for them, and then finishes them. What a crash
 * interrupts is done again: the copy has the same identity and the same partition, which recognises it.
 * A job that cannot be copied stays dead, and holds up no other.
 */

import { toTrilogError } from "../../base/errors.ts";
import type { HomeCommand } from "./commands.ts";
import { endOf, type Messages } from "./lane_supply.ts";
import type { HomeLeadership } from "./leadership.ts";
import type { Lane } from "./machine.ts";

export interface DeadLettersOptions extends HomeLeadership {
  readonly messages: Messages;
  readonly run: (command: HomeCommand) => Promise<unknown>;
  readonly end: (lane: Lane, kind: "finish" | "lose", from: number, to: number) => Promise<void>;
}

/** After a failure a lane waits so long. */
const PAUSE_MS = 5_000;

export class DeadLetters {
  private readonly busy = new WeakSet<Lane>();
  /** Where a lane goes on: behind the last job that was tried. */
  private readonly resumes = new WeakMap<Lane, number>();

  constructor(private readonly options: DeadLettersOptions) {}

  /** Begins with the next dead jobs of each lane, unless some are under way there. */
  look(): void {
    const { machine, clock, logger } = this.options;
    for (const { settings: { deadLetters }, lanes } of machine.list()) {
      if (deadLetters === null) continue;
      for (const lane of lanes.values()) {
        if (lane.table.count("dead") === 0 || this.busy.has(lane)) continue;
        this.busy.add(lane);
        const free = () => void this.busy.delete(lane);
        this.buryNext(deadLetters, lane).then(free, (thrown) => {
          const reason = toTrilogError(thrown).message;
          logger.warn("dead jobs could not be copied yet", { group: lane.group, reason });
          clock.after(PAUSE_MS, free);
        });
      }
    }
  }

  /** Those that one read brings. */
  private async buryNext(topic: string, lane: Lane): Promise<void> {
    const { messages, run, end } = this.options;
    const { table } = lane;
    const deadFrom = (from: number) => table.list(from).find(({ state }) => state === "dead");
    const { from, to } = deadFrom(this.resumes.get(lane) ?? 0) ?? deadFrom(0)!;
    const part = await messages.read(lane, from);
    const kept = part.records[0]?.offset ?? endOf(part);
    // Retention or a compaction has taken their messages.
    if (kept > from) return await end(lane, "lose", from, Math.min(to, kept));
    const places = await messages.partitions(topic);
    if (table.letterPartitions === 0) {
      await run({ kind: "spread_letters", lane: lane.number, partitions: places.length });
    }
    const copied: number[] = [];
    try {
      for (const record of part.records) {
        const job = table.at(record.offset);
        if (job?.state !== "dead" || table.letterPartitions === 0) continue;
        this.resumes.set(lane, record.offset + 1);
        // The group may have got another topic since, with fewer partitions.
        const place = places[record.offset % table.letterPartitions % places.length];
        await messages.bury(place, lane, record, job.tries);
        copied.push(record.offset);
      }
    } finally {
      await Promise.all(copied.map((offset) => end(lane, "finish", offset, offset + 1)));
    }
  }
}
