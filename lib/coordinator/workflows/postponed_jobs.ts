/**
 * Some workers would misread the record of a job: those with too low a version, those that ignore
 * steps, and those that would take a stored failure for a value, a large value for none, or a sent
 * message for an unsent one. A job that is next in line for such a worker is postponed, so that the
 * jobs behind it still run. So is one that must wait for another job with its id (`replacements.ts`).
 */

import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";
import type { Delivery, WorkRequest } from "../../protocol/jobs/work.ts";
import type { GroupMachine } from "../machine.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import type { Round } from "../jobs/dispatch/round.ts";
import { roundedDueTime } from "../jobs/work_rules.ts";
import {
  hasBegun,
  hasLargeValues,
  hasLibraryEntries,
  hasStoredFailure,
  type JobRecord,
  lifetimeOf,
} from "./job_record.ts";
import { awaitedCountOf, jobAwaitedByMessage, mustAwaitSameId } from "./replacements.ts";
import { type JobVersions, postponementReason } from "../../protocol/jobs/job_versions.ts";
import type { WaitingSuccessors } from "./waiting_successors.ts";

/** The delay grows with the number of postponed jobs, which bounds the changes per second. */
const DELAY_PER_JOB_MS = 10;
const MIN_DELAY_MS = 1_000;
const MAX_DELAY_MS = 60_000;

type Abilities = Pick<
  WorkRequest,
  "version" | "knowsSteps" | "knowsFailures" | "knowsLargeValues" | "knowsLibraryEntries"
>;
type Ability = "steps" | "failures" | "large_values" | "library_entries";
/** What a job needs of its worker: a lowest version, or an ability of its library. */
type Need = number | Ability;

const MISSING_ABILITIES: Record<Ability, string> = {
  steps: "begun their steps, which this worker cannot replay. They wait for a worker that uses " +
    "one of trilog's libraries or its HTTP API",
  failures: "a failed step, which this worker cannot replay. They wait for a worker that " +
    "sends the header Trilog-Knows-Failures",
  large_values: "large values, which this worker cannot read. They wait for a worker that " +
    "sends the header Trilog-Knows-Large-Values",
  library_entries: "sent messages before a wait, or stored the results of their children, which " +
    "this worker would not notice. They wait for a worker with a newer library, or one that " +
    "sends the header Trilog-Knows-Library-Entries",
};

const UNREPLAYABLE =
  "The job has begun its steps, which the workers that have asked for it cannot " +
  "replay. Start a worker with one of trilog's libraries";

export class PostponedJobs {
  /** The jobs that this leader has postponed since their last delivery, by offset. */
  private readonly postponed = new WeakMap<SharePartition, Map<number, Need>>();
  /** What the last postponed job of each share partition needed. */
  private readonly lastNeeded = new WeakMap<SharePartition, Need>();

  constructor(
    private readonly machine: GroupMachine,
    private readonly successors: WaitingSuccessors,
  ) {}

  /** Returns an ability that a worker lacks, and that some unfinished job of its group needs. */
  missingAbilityOf(
    { group, knowsSteps, knowsFailures, knowsLargeValues, knowsLibraryEntries }: WorkRequest,
  ): Ability | null {
    const { machine } = this;
    const knowsAll = knowsSteps && knowsFailures && knowsLargeValues && knowsLibraryEntries;
    if (knowsAll || machine.records.isEmpty) return null;
    const stored = machine.sharePartitionsOf(group).map(({ number }) => machine.records.of(number));
    if (!knowsSteps && stored.some((one) => one?.begunCount)) return "steps";
    if (!knowsFailures && stored.some((one) => one?.failedCount)) return "failures";
    if (!knowsLargeValues && stored.some((one) => one?.largeValueBytes)) return "large_values";
    const isNeeded = stored.some((one) => one?.libraryEntryCount);
    return !knowsLibraryEntries && isNeeded ? "library_entries" : null;
  }

  /** Postpones a due job if a worker must not get it, and returns whether it has done so. */
  postpone(worker: Abilities, owner: SharePartition, message: BatchRecord, round: Round): boolean {
    const { machine } = this;
    const { offset } = message;
    if (mustAwaitSameId(machine, owner, message)) {
      const count = awaitedCountOf(machine, machine.group(owner.group)!);
      const untilMs = defer(owner, offset, count, round);
      const awaited = jobAwaitedByMessage(machine, owner, message);
      if (awaited !== null) this.successors.add({ owner, offset, untilMs }, awaited);
      return true;
    }
    const needed = unmetNeedOf(worker, machine.records.get(owner.number, offset));
    if (needed === null) return false;
    const { size } = this.postponed.getOrInsertComputed(owner, () => new Map()).set(offset, needed);
    this.lastNeeded.set(owner, needed);
    defer(owner, offset, size, round);
    return true;
  }

  onDelivered({ sharePartition, offset }: Delivery): void {
    const owner = this.machine.sharePartition(sharePartition);
    if (owner !== undefined) this.postponed.get(owner)?.delete(offset);
  }

  /** Returns the number of jobs that wait for a worker with some ability. */
  countOf(group: string): number {
    return this.needsOf(group).filter((need) => typeof need === "string").length;
  }

  /** Returns why a job is postponed for the workers that have asked, or null if it is not. */
  reasonFor(owner: SharePartition, offset: number): string | null {
    const need = this.postponed.get(owner)?.get(offset);
    if (need === undefined) return null;
    return typeof need === "number" ? postponementReason(need) : UNREPLAYABLE;
  }

  /** Returns the number of jobs that wait for a higher version, and the one that would run all. */
  awaitingVersion(group: string): Pick<JobVersions, "postponed" | "neededVersion"> {
    const versions = this.needsOf(group).filter((need) => typeof need === "number");
    const neededVersion = versions.reduce((highest, one) => Math.max(highest, one), 0);
    return { postponed: versions.length, neededVersion };
  }

  /** Returns the line that a worker should log because it cannot run some jobs, or null. */
  warningFor(request: WorkRequest): string | null {
    const { group, version } = request;
    for (const owner of this.machine.sharePartitionsOf(group)) {
      if (!this.postponed.get(owner)?.size || this.unfinishedOf(owner).next().done) continue;
      const needed = this.lastNeeded.get(owner)!;
      if (typeof needed === "number" && needed > version) {
        return `Some jobs of ${group} wait for a worker with version ${needed} or higher, ` +
          "because that version of the workflow has already run them. After a rollback, deploy " +
          "the corrected code with a higher version";
      }
      const missing = this.missingAbilityOf(request);
      if (missing !== null) return `Some jobs of ${group} have ${MISSING_ABILITIES[missing]}`;
    }
    return null;
  }

  private needsOf(group: string): Need[] {
    return this.machine.sharePartitionsOf(group).flatMap((owner) => [...this.unfinishedOf(owner)]);
  }

  /** Yields what each postponed job needs, and forgets those that have ended without a delivery. */
  private *unfinishedOf(owner: SharePartition): Generator<Need, void, void> {
    const jobs = this.postponed.get(owner);
    for (const [offset, needed] of jobs ?? []) {
      if (this.machine.records.get(owner.number, offset) === undefined) jobs!.delete(offset);
      else yield needed;
    }
  }
}

/** Returns the job's new due time. */
function defer(owner: SharePartition, offset: number, jobCount: number, round: Round): number {
  const delayMs = Math.min(Math.max(jobCount * DELAY_PER_JOB_MS, MIN_DELAY_MS), MAX_DELAY_MS);
  const untilMs = roundedDueTime(round.nowMs, delayMs);
  round.changes.add(owner.number, "defer", offset, offset + 1, { untilMs });
  return untilMs;
}

/** Returns what a worker lacks to run a job, or null if it may get the job. */
function unmetNeedOf(worker: Abilities, record: JobRecord | undefined): Need | null {
  const { highestVersion, mismatch } = lifetimeOf(record);
  // A version without a step shows that the first step has started, and may have had its effect.
  if (!worker.knowsSteps && (hasBegun(record) || highestVersion > 0)) return "steps";
  if (worker.version < highestVersion) return highestVersion;
  // A hold stores no version, and a worker without one would do what the hold has prevented.
  if (worker.version === 0 && mismatch?.isHeld) return 1;
  if (!worker.knowsFailures && hasStoredFailure(record)) return "failures";
  if (!worker.knowsLargeValues && hasLargeValues(record)) return "large_values";
  return !worker.knowsLibraryEntries && hasLibraryEntries(record) ? "library_entries" : null;
}
