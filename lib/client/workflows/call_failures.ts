/** This module remembers the errors of a run's calls that its handler may never have seen. */

import { visible } from "../../base/text/visible.ts";
import { asError, PermanentError } from "../workers/job_errors.ts";
import type { RaceWatch } from "./race_watch.ts";
import type { StepClock } from "./step_order.ts";

export interface WatchedCall {
  readonly name: string;
  readonly race: RaceWatch;
  /** The error of a call inside a step matters only if it fails that step too. */
  readonly isInStep: boolean;
  /** The number of calls that had failed when this one began. */
  readonly failuresBefore: number;
}

interface Failure extends WatchedCall {
  readonly error: unknown;
  /** Its position among the failures of the run. */
  readonly position: number;
  /** Whether the attempt was certain to end when the error arrived. */
  readonly isLate: boolean;
  isCaught: boolean;
}

export class CallFailures {
  private readonly failures: Failure[] = [];
  /** It is built for the first error, because the collector spends time on each weak map. */
  private positions: WeakMap<object, number> | null = null;
  private count = 0;
  /** The failure to which the handler is reacting in this turn. */
  private latest: Failure | null = null;

  constructor(private readonly clock: StepClock) {}

  begin(name: string, race: RaceWatch, isInStep: boolean): WatchedCall {
    // A branch that answers an error with another call has caught it.
    if (this.latest !== null && !isInStep) this.latest.isCaught = true;
    return { name, race, isInStep, failuresBefore: this.count };
  }

  noteValue(): void {
    this.latest = null;
  }

  noteError(call: WatchedCall, error: unknown, isLate: boolean): void {
    const position = this.count++;
    if (error instanceof Object) (this.positions ??= new WeakMap()).set(error, position);
    this.latest = null;
    if (call.race.isObserved && !(error instanceof PermanentError)) return;
    const failure = { ...call, error, position, isLate, isCaught: call.race.catchesErrors };
    this.failures.push(this.latest = failure);
    this.clock.nextTurn(() => {
      if (this.latest === failure) this.latest = null;
    });
  }

  isFromCall(error: unknown): boolean {
    return this.positions?.has(error as object) ?? false;
  }

  /** Returns a step's `PermanentError` that `thrown`, the attempt's error, has kept from the handler. */
  hiddenBy(thrown: unknown): PermanentError | null {
    const hidden = this.overtakenBy(thrown).find(({ race }) => !race.isObserved || race.isCombined);
    return hidden?.error as PermanentError | undefined ?? null;
  }

  /** Returns the warning of a failed attempt about a `PermanentError` that may have been caught. */
  warningAbout(thrown: unknown): string | null {
    const [failure] = this.overtakenBy(thrown);
    if (failure === undefined) return null;
    return `has ignored the PermanentError of step ${visible(failure.name)}, because another ` +
      "error came first and your code may have caught this one: " +
      `${asError(failure.error).message}. To fail the job permanently in this case, pass the ` +
      "promise of job.step directly to Promise.all";
  }

  private overtakenBy(thrown: unknown): Failure[] {
    const first = this.positions?.get(thrown as object) ??
      this.positions?.get((thrown as Error | null)?.cause as object) ?? Infinity;
    return this.failures.filter(({ error, race, isInStep, isCaught, isLate, ...at }) => {
      if (!(error instanceof PermanentError) || isInStep) return false;
      const isOvertaken = isLate || (at.failuresBefore <= first && first < at.position);
      return !race.isObserved || (isOvertaken && !isCaught);
    });
  }

  /** The warnings of a job that is done, each as the rest of a sentence that begins with the job. */
  get warnings(): string[] {
    return this.failures.filter(({ race }) => !race.isObserved).map(({ name, error }) =>
      `has completed although step ${visible(name)} failed, because its handler did not await ` +
      `that step: ${asError(error).message}`
    );
  }
}
