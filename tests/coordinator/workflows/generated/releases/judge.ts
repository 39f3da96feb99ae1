/**
 * This module judges what the releases of a history do to one job. It compares the entries of the
 * job's record with what the handler's own code has seen, and asks the library's guard nothing.
 */

import { equal } from "@std/assert";
import { FAILURES_CURSOR } from "../../../../../lib/client/workflows/deferred_failures.ts";
import type { StoredStep } from "../../../../../lib/coordinator/workflows/job_record.ts";
import { expectationOf } from "../judge.ts";
import { firstNameOf } from "./edits.ts";
import { programOf, type Release } from "./histories.ts";
import type { Event, Prediction } from "./library.ts";
import type { Report, StoredJob } from "./stored_job.ts";

/** A step that Python has cancelled raises this if a careless release lets it win its race. */
const CANCELLED = "An earlier run has cancelled step";

/** What one call of the handler has found and done. */
class Run {
  /** The signals that each call accepts, if it is a wait for some. */
  readonly calls = new Map<string, string[] | null | undefined>();
  readonly waived = new Set<string>();
  readonly effects: string[] = [];
  hasReadCursor = false;
  hasRestarted = false;

  constructor(
    readonly release: Release,
    readonly version: number,
    private readonly entries: readonly StoredStep[],
  ) {}

  has(name: string): boolean {
    return this.entries.some((entry) => entry.name === name);
  }

  /** The stored steps and waits that the handler has neither called nor waived. */
  get uncalled(): string[] {
    return this.entries.filter(({ kind }) => kind !== "cursor").map(({ name }) => name)
      .filter((name) => !this.calls.has(name) && !this.waived.has(name));
  }

  /**
   * The entries that forbid anything new. For a job of version 0, those are waits, failed steps and
   * the newest entry.
   */
  get unmatched(): string[] {
    const { uncalled, entries, calls, waived } = this;
    if (this.version === 0) {
      const hasExcuse = entries.some(({ kind }) => kind === "cursor") && this.hasReadCursor;
      const kept = entries.filter(({ kind }) => kind !== "cursor")
        .filter(({ kind, error }, at, all) => kind !== "step" || error || at === all.length - 1)
        .map(({ name }) => name);
      return hasExcuse || calls.size === 0 ? [] : uncalled.filter((name) => kept.includes(name));
    }
    const unaccepted = entries.filter(({ name, signal }) =>
      signal !== null && calls.get(name)?.includes(signal) === false && !waived.has(name)
    );
    return [...uncalled, ...unaccepted.map(({ name }) => name)];
  }

  /** Those that the handler must not skip. A job of version 0 may skip the steps that Python cancels. */
  get required(): string[] {
    const cancelled = this.entries.filter(({ error }) => error?.name.includes("Cancelled"));
    const optional = this.version === 0 ? cancelled.map(({ name }) => name) : [];
    return this.unmatched.filter((name) => !optional.includes(name));
  }

  get winners(): Record<string, string[]> {
    const bookings = [...this.calls.keys()].map((name) => name.split(" book "));
    return Object.fromEntries(bookings.map(([race, winner]) => [race, [winner]]));
  }
}

export class JobJudge {
  private run!: Run;
  /** The version of the release that has first written to the job since its last restart. */
  private version: number | null = null;
  /** The highest version that has begun a step. No lower one may receive the job. */
  private highestWithEffect = 0;
  /** The highest version that has done more than replay the job. It must receive the job. */
  private highestWithNews = 0;
  /** The effects and messages since the last restart, without those that a kill has lost. */
  private readonly effects = new Set<string>();
  private readonly messages = new Set<string>();

  constructor(
    private readonly job: StoredJob,
    private readonly isCareful: boolean,
    private readonly complain: (problem: string) => void,
  ) {}

  get isStrict(): boolean {
    return this.run.version > 0;
  }

  notePostponed({ version }: Release, prediction: Prediction | undefined): void {
    if (version >= this.highestWithNews) this.complain("it is postponed, though only replayed");
    if (prediction && prediction.outcome !== "postponed") {
      this.complain(`it is postponed, but the replay says ${prediction.outcome}`);
    }
  }

  beginRun(release: Release): void {
    if (release.version < this.highestWithEffect) {
      this.complain(`it is delivered after a step of version ${this.highestWithEffect}`);
    }
    this.run = new Run(release, this.version ?? release.version, this.job.record.steps);
  }

  note([kind, name, signals]: Event): void {
    const { run } = this;
    if (kind === "version" && name !== run.version) {
      this.complain(`job.version is ${name} instead of ${run.version}`);
    }
    if (kind === "call") run.calls.set(name, signals);
    if (kind === "waive") run.waived.add(name);
    if (kind === "read cursor") run.hasReadCursor = true;
    if (kind === "begun") {
      this.requireMatch(`begins step ${name}`);
      if (run.has(name)) this.complain(`the stored step ${name} runs again`);
      this.highestWithEffect = Math.max(this.highestWithEffect, run.release.version);
    }
    if (kind === "effect") {
      run.effects.push(name);
      this.addOnce(this.effects, firstNameOf(name), "the effect of");
    }
  }

  /** Is called after the coordinator has applied a write. */
  noteWrite({ kind, name }: { kind: string; name: string }): void {
    this.version ??= this.run.release.version;
    if (name !== FAILURES_CURSOR) this.requireMatch(`stores ${kind} ${name}`);
    this.takeMessages();
    if (kind !== "restart") return;
    this.run.hasRestarted = true;
    this.requireExpected(null);
    this.version = null;
    this.effects.clear();
    this.messages.clear();
  }

  /** Is called after the delivery has ended, with null if its worker was killed. */
  endRun(report: Report | null, prediction: Prediction | undefined): void {
    const { run, job } = this;
    const hasNews = !this.isStrict || run.hasRestarted ||
      run.calls.keys().some((name) => !run.has(name)) || report === null;
    if (hasNews && !report?.isMismatch) {
      this.highestWithNews = Math.max(this.highestWithNews, run.release.version);
    }
    if (report === null) return this.forgetUnstored();
    this.takeMessages();
    const throws = !this.isCareful && (report.error?.includes(CANCELLED) ?? false);
    if (report.isMismatch) return this.judgeHold(report, prediction, throws ? "throws" : "held");
    // A replay ends at the first new call, which may come before that error.
    if (prediction && !["continues", throws && "throws"].includes(prediction.outcome)) {
      this.complain(`it goes on, but the replay says ${prediction.outcome}`);
    }
    if (report.error && report.error !== "declined" && !throws) {
      this.complain(`it fails: ${report.error}`);
    }
    if (job.state === "done" || (job.state === "dead" && this.isStrict)) {
      this.requireMatch(`is ${job.state}`);
    }
    if (job.isFinished) this.requireExpected(report);
  }

  private judgeHold(
    { outcome, error }: Report,
    prediction: Prediction | undefined,
    verdict: string,
  ): void {
    const { run: { unmatched, uncalled, version } } = this;
    if (this.isCareful) this.complain(`a release that follows the manual holds it: ${error}`);
    if (unmatched.length === 0) this.complain(`it is held although it matches: ${error}`);
    if (outcome !== "release") this.complain(`its hold is a ${outcome}`);
    if (!unmatched.some((name) => error!.includes(name))) {
      this.complain(`the reason of its hold names none of ${unmatched}: ${error}`);
    }
    if (prediction === undefined) return;
    const predicted = [prediction.outcome, prediction.version, ...prediction.uncalled];
    if (!equal(predicted, [verdict, version, ...uncalled])) {
      this.complain(`it is held without [${uncalled}], but the replay says [${predicted}]`);
    }
  }

  private requireMatch(action: string): void {
    const { required } = this.run;
    if (required.length > 0) this.complain(`it ${action} without having called ${required}`);
  }

  /** Compares a job that has ended, or with null one that has restarted, with its path. */
  private requireExpected(report: Report | null): void {
    if (!this.isCareful) return;
    const { release, version, winners } = this.run;
    const { dies, result, steps, messages } = expectationOf(programOf(release, version), winners);
    if (dies !== (this.job.state === "dead")) return this.complain(`it is ${this.job.state}`);
    const missing = [
      ...steps.filter((name) => !this.effects.has(firstNameOf(name))),
      ...messages.filter((text) => !dies && !this.messages.has(text)),
    ];
    if (missing.length > 0) this.complain(`it ends without ${missing}`);
    if (report !== null && !dies && !equal(report.result, result)) {
      this.complain(`it returns ${JSON.stringify(report.result)}, not ${JSON.stringify(result)}`);
    }
  }

  private takeMessages(): void {
    for (const text of this.job.outbox.splice(0)) {
      // The message of a child is JSON.
      this.addOnce(this.messages, text.replaceAll('"', ""), "the message");
    }
  }

  private addOnce(seen: Set<string>, name: string, what: string): void {
    if (this.isCareful && seen.has(name)) this.complain(`${what} ${name} is repeated`);
    seen.add(name);
  }

  private forgetUnstored(): void {
    const stored = this.job.record.steps.map(({ name }) => name);
    for (const name of this.run.effects) {
      if (!stored.includes(name)) this.effects.delete(firstNameOf(name));
    }
  }
}
