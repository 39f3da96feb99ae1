/**
 * With the setting `earlyDelivery`, a coordinator of 0.10.0 sends a first attempt to its worker before
 * the entry of that delivery is committed. If the entry is lost, a job runs that the tables show as
 * never delivered. The worker soon reports it, and the next coordinator then adopts the delivery,
 * which means that it records it after all. Until the workers have had time to report, the group is
 * on hold: it starts no new job, and nothing may cancel its jobs or change its settings.
 */

import { sleep } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import type { Delivery, WorkRequest, WorkSettings } from "../../../protocol/jobs/work.ts";
import type { CoordinatorLeadership } from "../../leadership.ts";
import type { SharePartition } from "../table/work_group.ts";
import { mayPrefetch } from "../limits/group_limits.ts";
import type { JobChanges } from "../table/changes.ts";
import { sentence, type Text } from "../../../base/text/sentence.ts";
import { groupNoun, topicNoun } from "../../../protocol/nouns.ts";

export interface EarlyAdoptionOptions extends Pick<CoordinatorLeadership, "clock" | "machine"> {
  readonly changeInRound: (record: (changes: JobChanges) => void) => Promise<void>;
  /** Returns false if the scan has not reached a job that its partition may contain. */
  readonly scanTo: (sharePartition: SharePartition, offset: number) => Promise<boolean>;
  readonly schedule: () => void;
}

/** A deposed leader of 0.10.0 sends jobs for one more second, and its workers get two to report. */
export const HOLD_MS = 3_000;
/** The longest wait for a hold that leaves one attempt of a request enough time for its entry. */
const MAX_REQUEST_WAIT_MS = 1_000;

/** Returns whether a coordinator of 0.10.0 sends the jobs of a group early. */
function mayHaveEarlyJobs(settings: WorkSettings | undefined): boolean {
  return settings !== undefined && settings.earlyDelivery && !settings.ordered &&
    !settings.steps && !settings.perKey && mayPrefetch(settings);
}

export class EarlyAdoption {
  /** For each group on hold, the time at which the hold ends. */
  private readonly holds = new Map<string, number>();
  /** For each group, the number of requests whose deliveries are being adopted. */
  private readonly adoptions = new Map<string, number>();

  constructor(private readonly options: EarlyAdoptionOptions) {
    for (const { name, settings } of options.machine.list()) {
      if (mayHaveEarlyJobs(settings)) this.hold(name);
    }
  }

  isOnHold(group: string): boolean {
    return this.adoptions.has(group) || this.remainingHoldMs(group) > 0;
  }

  /** Returns a promise for the end of the group's present hold, or null if it has none. */
  endOfHold(group: string): Promise<void> | null {
    const remainingMs = this.remainingHoldMs(group);
    return remainingMs > 0 ? sleep(this.options.clock, remainingMs) : null;
  }

  /**
   * Like {@link endOfHold}, for a request whose retry would not report what it has changed. Such a
   * request is refused before its client gives it up, and the client then sends it again.
   */
  briefEndOfHold(group: string, action: Text): Promise<void> | null {
    if (this.remainingHoldMs(group) <= MAX_REQUEST_WAIT_MS) return this.endOfHold(group);
    return sleep(this.options.clock, MAX_REQUEST_WAIT_MS / 2).then(() => {
      const coordinator = sentence`the new coordinator of ${groupNoun(group)}`;
      const reason = sentence`${coordinator} waits for its workers' reports`;
      throw new TrilogError("unavailable", sentence`Cannot ${action}: ${reason}. Try again`);
    });
  }

  /** Returns the deliveries that a request reports, although the tables show their jobs as new. */
  unrecorded({ isLibrary, group: name, topics, leased, results }: WorkRequest): Delivery[] {
    const { machine } = this.options;
    if (!isLibrary || !mayHaveEarlyJobs(machine.group(name)?.settings)) return [];
    return [...leased ?? [], ...results].filter(({ sharePartition, offset, delivery }) => {
      const owner = machine.sharePartition(sharePartition);
      if (owner?.group !== name || !topics.includes(owner.topic)) return false;
      if (delivery === 0) return false;
      const job = owner.table.at(offset);
      return offset >= owner.table.next || (job?.state === "waiting" && !job.wasDelivered);
    });
  }

  /**
   * Records {@link unrecorded} deliveries, and returns those that are now current. After a failure
   * the group stays on hold, because the worker will report them again.
   */
  async adopt(group: string, deliveries: readonly Delivery[]): Promise<Delivery[]> {
    const { adoptions, options: { machine, changeInRound, schedule } } = this;
    adoptions.set(group, (adoptions.get(group) ?? 0) + 1);
    try {
      await this.awaitScan(group, deliveries);
      await changeInRound((changes) => {
        for (const { sharePartition, offset, delivery } of deliveries) {
          changes.add(sharePartition, "early_lease", offset, offset + 1, { delivery });
        }
      });
    } catch (thrown) {
      this.hold(group);
      throw thrown;
    } finally {
      const left = adoptions.get(group)! - 1;
      if (left === 0) adoptions.delete(group);
      else adoptions.set(group, left);
      schedule();
    }
    return deliveries.filter(({ sharePartition, offset, delivery }) =>
      machine.sharePartition(sharePartition)?.table.at(offset)?.deliveryId === delivery
    );
  }

  private async awaitScan(group: string, deliveries: readonly Delivery[]): Promise<void> {
    const { machine, scanTo } = this.options;
    for (const [number, list] of Map.groupBy(deliveries, (one) => one.sharePartition)) {
      const owner = machine.sharePartition(number);
      const offset = list.reduce((highest, one) => Math.max(highest, one.offset), 0);
      if (owner === undefined || offset < owner.table.next || await scanTo(owner, offset)) continue;
      const action = sentence`record the running jobs of ${groupNoun(group)}`;
      const reason = sentence`it has not yet read them from ${topicNoun(owner.topic)}`;
      throw new TrilogError("unavailable", sentence`Cannot ${action}: ${reason}. Try again`);
    }
  }

  private hold(group: string): void {
    const { clock, schedule } = this.options;
    this.holds.set(group, clock.monotonicMs() + HOLD_MS);
    clock.after(HOLD_MS, schedule);
  }

  private remainingHoldMs(group: string): number {
    const untilMs = this.holds.get(group);
    if (untilMs === undefined) return 0;
    const remainingMs = untilMs - this.options.clock.monotonicMs();
    if (remainingMs <= 0) this.holds.delete(group);
    return remainingMs;
  }
}
