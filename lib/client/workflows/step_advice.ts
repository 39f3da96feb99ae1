/**
 * A worker warns about handlers that probably do not mean what they do, and about steps and
 * limiters that block a run. It prints most warnings once for a declared queue.
 */

import type { Timer } from "../../base/time/clock.ts";
import { printable, visible } from "../../base/text/visible.ts";
import type { StepHost } from "./step_host.ts";
import { HOLD_MS } from "../../protocol/jobs/job_versions.ts";

/** What the runs of one declared queue share. */
export class QueueAdvice {
  readonly printed = new Set<string>();
  /** Whether a step has failed whose promise may never settle. */
  hasBlockedStep = false;
  callCount = 0;
  /** The time of the last warning about a held job. */
  heldAtMs = -Infinity;
}

/** A run that has waited this long for a step or a limiter says so, because either may hang. */
const STALL_MS = 60_000;
/** A stack costs half as much as the rest of a step, so later calls get one only in a retry. */
const TRACED_CALLS = 1_000;
const LIMITER_PACKAGE =
  /[/\\](p-limit|p-queue|p-throttle|bottleneck|async-sema|async-mutex|fastq|throat)[/\\]/;
const LIMITER_FUNCTION = /^ +at [^(\n]*(limit|semaphore|mutex|throttl)[^(\n]* \(/im;
const LIMITER_REMEDY = "The promise of a failed step never settles, so it occupies a slot for " +
  "ever in a concurrency limiter that jobs share. Call the limiter inside the step, as in " +
  "job.step(name, () => limit(work))";

/** Returns the path of a number or a text that has become another one. A change of type is harmless. */
function changedPath(given: unknown, accepted: unknown, path: string): string | null {
  if (typeof given !== typeof accepted || given === null || accepted === null) return null;
  if (typeof given !== "object") return given === accepted ? null : path;
  for (const [key, value] of Object.entries(given)) {
    const changed = changedPath(value, Reflect.get(accepted as object, key), `${path}.${key}`);
    if (changed !== null) return changed;
  }
  return null;
}

export class StepAdvice {
  private stallTimer: Timer | null = null;
  private slowStepTimer: Timer | null = null;

  constructor(private readonly host: StepHost, private readonly queue: QueueAdvice) {}

  /** Prints a warning about the job unless the queue has had one on this subject. */
  once(subject: string, predicate: string): void {
    if (this.queue.printed.has(subject)) return;
    this.queue.printed.add(subject);
    this.host.warn(`Job ${this.host.job.address} ${predicate}`);
  }

  timerInRace(): void {
    this.once(
      "timer",
      "seems to race a step with a timer, which cannot stop the step. Steps that you start " +
        "after the timer will wait for the raced step, and will not run if it succeeds. Use the " +
        "step's option timeoutMs instead",
    );
  }

  /** A bad release holds thousands of jobs again and again, so one line a minute must do. */
  held(reason: string): void {
    const { job, clock, warn } = this.host;
    if (clock.monotonicMs() - this.queue.heldAtMs < HOLD_MS) return;
    this.queue.heldAtMs = clock.monotonicMs();
    warn(
      `Job ${job.address} is held, and will be tried every minute. It does not match the ` +
        `deployed code (a nondeterminism error): ${printable(reason)}`,
    );
  }

  /** A handler usually builds its next state from `job.data`, which the validator has converted. */
  validatedState(given: unknown, accepted: unknown): void {
    const path = changedPath(given, accepted, "state");
    if (path === null) return;
    this.once(
      "converted state",
      `passes a state to job.restart whose validator changes ${visible(path)}. If that value ` +
        "comes from job.data, the validator has already converted it once, so it is converted " +
        "twice. Pass the unconverted value, as you would to queue.add",
    );
  }

  ignoredTimeout(step: string): void {
    this.once(
      "timeout",
      `ignores the timeoutMs of step ${visible(step)}, because it is nested. ` +
        "Give the option to the outermost step",
    );
  }

  replayedBeforeSave(step: string, cursor: string): void {
    this.once(
      "repeated name",
      "seems to use one step name for every item of a loop, because it has moved cursor " +
        `${visible(cursor)} right after replaying step ${visible(step)}. If so, that step ran ` +
        "only for the first item. Give each item its own step name",
    );
  }

  endedWithStoredFailure(step: string): void {
    this.host.warn(
      `Job ${this.host.job.address} has failed with the stored error of step ${visible(step)}, ` +
        "which no retry repeats, so retrying the job does not help. A rerun (trilog job rerun) " +
        "repeats every step, so start one only if the job has undone its other steps",
    );
  }

  ignoredRetries(step: string): void {
    this.once(
      "retries",
      `ignores the retries of step ${visible(step)}, because it is nested. Give the option to ` +
        "the outermost step",
    );
  }

  excessRetries(step: string, retries: number): void {
    this.once(
      "excess retries",
      `retries step ${visible(step)} at most ${retries} times, because a step cannot have more ` +
        "retries than its queue. Raise the queue's option retries to allow more",
    );
  }

  /** Returns what {@link blockedStep} needs to know about the code that is calling a step. */
  traceOfCall(): Error | null {
    const isDue = (this.queue.callCount += 1) <= TRACED_CALLS || this.host.job.attempt > 1;
    return isDue && !this.queue.printed.has("limiter") ? new Error() : null;
  }

  /** A limiter runs a waiting task in the context of another job, or in none. */
  blockedStep(step: string, trace: Error | null, hadContext: boolean): void {
    this.queue.hasBlockedStep = true;
    const stack = trace?.stack ?? "";
    if (hadContext && !LIMITER_PACKAGE.test(stack) && !LIMITER_FUNCTION.test(stack)) return;
    this.once("limiter", `seems to call step ${visible(step)} in a limiter. ${LIMITER_REMEDY}`);
  }

  /** Warns if `activity` stays the same for a minute. It is null while a step is running. */
  watchForStall(activity: () => number | null): void {
    if (this.queue.printed.has("stall")) return;
    const before = activity();
    this.stallTimer = this.host.clock.after(STALL_MS, () => {
      if (before === null || activity() !== before) return this.watchForStall(activity);
      this.once(
        "stall",
        `has called no step for a minute, and may be waiting for a limiter. ${LIMITER_REMEDY}`,
      );
    });
  }

  /** Is called while the run waits for its steps without a limit. Every such run warns. */
  watchSlowSteps(runningSteps: () => readonly string[]): void {
    const { job, clock, warn } = this.host;
    this.stopWatchingSteps();
    if (job.endReason !== null) return;
    this.slowStepTimer = clock.after(STALL_MS, () => {
      const [name] = runningSteps();
      if (name === undefined) return;
      warn(
        `Job ${job.address} has waited a minute for step ${visible(name)}, which is still ` +
          "running. The job can neither be suspended nor fail until that step ends. If the step " +
          "can hang, give its work a timeout",
      );
    });
  }

  stopWatchingHandler(): void {
    this.stallTimer?.cancel();
  }

  stopWatchingSteps(): void {
    this.slowStepTimer?.cancel();
  }

  stop(): void {
    this.stopWatchingHandler();
    this.stopWatchingSteps();
  }
}
