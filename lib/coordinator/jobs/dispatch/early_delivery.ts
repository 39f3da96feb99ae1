/**
 * This module implements early delivery, in which a job's first attempt is sent to its worker while
 * the entry that records the delivery is still being replicated. If that entry is lost, a job runs
 * that the tables show as never delivered. The worker soon reports it, and the coordinator then
 * adopts the delivery, which means that it records it after all. Until the workers have had time to
 * report, the group is on hold: it starts no new job, and nothing may cancel its jobs or change its
 * settings. `../DESIGN.md` has the reasons for the times.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { sleep } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import type { Delivery, WorkRequest, WorkSettings } from "../../../protocol/jobs/work.ts";
import type { CoordinatorLeadership } from "../../leadership.ts";
import type { SharePartition } from "../table/work_group.ts";
import { mayPrefetch } from "../limits/group_limits.ts";
import type { JobChanges } from "../table/changes.ts";
import { sentence, type Text } from "../../../base/text/sentence.ts";
import { groupNoun, topicNoun } from "../../../protocol/nouns.ts";

export interface EarlyDeliveryOptions
  extends Pick<CoordinatorLeadership, "clock" | "machine" | "isOver"> {
  /** Resolves once it is certain that this broker was still the leader at the time of the call. */
  readonly barrier: () => Promise<unknown>;
  readonly writeEmptyEntry: () => Promise<void>;
  readonly changeInRound: (record: (changes: JobChanges) => void) => Promise<void>;
  /** Returns false if the scan has not reached a job that its partition may contain. */
  readonly scanTo: (sharePartition: SharePartition, offset: number) => Promise<boolean>;
  /** Returns whether a request that could get a job early is waiting. */
  readonly isAwaited: () => boolean;
  readonly schedule: () => void;
}

/** Jobs go early only for this long after a majority has confirmed the leadership. */
export const CONFIRMATION_LIFETIME_MS = 1_000;
/** The time that a worker has to report an early delivery to the next coordinator. */
const REPORT_MS = 2_000;
export const HOLD_MS: number = CONFIRMATION_LIFETIME_MS + REPORT_MS;
/** The longest wait for a hold that leaves one attempt of a request enough time for its entry. */
const MAX_REQUEST_WAIT_MS = 1_000;
/** The leadership is confirmed this often while workers wait, so that rare jobs go early too. */
const CONFIRMATION_INTERVAL_MS = 400;

/** Order, limits and steps all depend on a complete record of the running jobs. */
export function deliversEarly(settings: WorkSettings | undefined): boolean {
  return settings !== undefined && settings.earlyDelivery && !settings.ordered &&
    !settings.steps && !settings.perKey && mayPrefetch(settings);
}

export class EarlyDelivery {
  /** For each group on hold, the time at which the hold ends. */
  private readonly holds = new Map<string, number>();
  /** For each group, the number of requests whose deliveries are being adopted. */
  private readonly adoptions = new Map<string, number>();
  /** The time at which the last request that a majority has confirmed was made. */
  private confirmedMs = -Infinity;
  /**
   * The index of a committed entry that no early delivery has used as its id, or 0. That entry has
   * not delivered a job that is still new, so the id is unique for each job.
   */
  private unusedId = 0;
  /** The id of the early deliveries whose entry is being replicated, or 0. */
  private uncommittedId = 0;
  private proposals = 0;
  private failures = 0;
  private isConfirming = false;

  constructor(private readonly options: EarlyDeliveryOptions) {
    this.holdAll();
  }

  /** Runs a proposal of the coordinator, and learns from its outcome. It returns the entry's index. */
  async observe(propose: () => Promise<number>): Promise<number> {
    const { failures } = this;
    const startedMs = this.options.clock.monotonicMs();
    this.proposals += 1;
    try {
      const index = await propose();
      // Only an entry that follows a failed one shows whether that one was committed.
      if (failures === this.failures) this.unusedId = Math.max(this.unusedId, index);
      this.confirmedMs = Math.max(this.confirmedMs, startedMs);
      return index;
    } catch (thrown) {
      this.failures += 1;
      this.unusedId = 0;
      throw thrown;
    } finally {
      this.proposals -= 1;
    }
  }

  /**
   * Returns the delivery id with which a round may send jobs early, or 0 if it must not. An entry in
   * flight might change the settings of a group.
   */
  availableId(): number {
    const ageMs = this.options.clock.monotonicMs() - this.confirmedMs;
    return this.proposals === 0 && ageMs < CONFIRMATION_LIFETIME_MS ? this.unusedId : 0;
  }

  /** The response to a request that names jobs would confirm things that are not yet committed. */
  accepts({ acceptsEarly, results, leased, group }: WorkRequest): boolean {
    return acceptsEarly && results.length === 0 && leased === null &&
      deliversEarly(this.options.machine.group(group)?.settings);
  }

  /** Must be called when a round has sent jobs with the {@link availableId}. */
  recordSent(id: number): void {
    this.uncommittedId = id;
    this.unusedId = 0;
  }

  /** Must be called at the end of every round. Returns whether its early deliveries may be lost. */
  endRound(isCommitted: boolean): boolean {
    const mayBeLost = this.uncommittedId !== 0 && !isCommitted;
    this.uncommittedId = 0;
    if (mayBeLost) this.holdAll();
    return mayBeLost;
  }

  /** Keeps the leadership confirmed for as long as requests wait that could get a job early. */
  async keepConfirmed(): Promise<void> {
    const { clock, barrier, writeEmptyEntry, isAwaited, isOver } = this.options;
    if (this.isConfirming) return;
    this.isConfirming = true;
    do {
      const nowMs = clock.monotonicMs();
      if (this.unusedId === 0 && this.proposals === 0) await writeEmptyEntry();
      else if (nowMs - this.confirmedMs >= CONFIRMATION_INTERVAL_MS) {
        const isConfirmed = await barrier().then(
          () => true,
          ignoreBecause("the leadership stays unconfirmed", false),
        );
        if (isConfirmed) this.confirmedMs = Math.max(this.confirmedMs, nowMs);
      }
      await sleep(clock, CONFIRMATION_INTERVAL_MS);
    } while (isAwaited() && !isOver());
    this.isConfirming = false;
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
  unrecorded({ acceptsEarly, group: name, topics, leased, results }: WorkRequest): Delivery[] {
    const { machine } = this.options;
    if (!acceptsEarly || !deliversEarly(machine.group(name)?.settings)) return [];
    return [...leased ?? [], ...results].filter(({ sharePartition, offset, delivery }) => {
      const owner = machine.sharePartition(sharePartition);
      if (owner?.group !== name || !topics.includes(owner.topic)) return false;
      if (delivery === 0 || delivery === this.uncommittedId) return false;
      const job = owner.table.at(offset);
      return offset >= owner.table.next || (job?.state === "waiting" && !job.wasDelivered);
    });
  }

  /**
   * Records {@link unrecorded} deliveries, and returns those that are now current. After a failure
   * the group stays on hold, because the worker will report them again.
   */
  async adopt(group: string, deliveries: readonly Delivery[]): Promise<Delivery[]> {
    const { adoptions, failures, options: { machine, changeInRound, schedule } } = this;
    adoptions.set(group, (adoptions.get(group) ?? 0) + 1);
    try {
      await this.awaitScan(group, deliveries);
      await changeInRound((changes) => {
        for (const { sharePartition, offset, delivery } of deliveries) {
          changes.add(sharePartition, "early_lease", offset, offset + 1, { delivery });
        }
      });
      // The request may also report jobs of an entry that has failed meanwhile.
      if (failures !== this.failures) throw adoptionError(group, "a write has failed");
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
      throw adoptionError(group, sentence`it has not yet read them from ${topicNoun(owner.topic)}`);
    }
  }

  private holdAll(): void {
    for (const { name, settings } of this.options.machine.list()) {
      if (deliversEarly(settings)) this.hold(name);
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

function adoptionError(group: string, reason: Text): TrilogError {
  const action = sentence`record the running jobs of ${groupNoun(group)}`;
  return new TrilogError("unavailable", sentence`Cannot ${action}: ${reason}. Try again`);
}
