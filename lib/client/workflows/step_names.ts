/** PURE. This module matches the calls of a handler by name with the steps that its job has stored. */

import { TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import {
  problemOfStepName,
  type stepErrorJson,
  type StepKind,
} from "../../protocol/jobs/job_steps.ts";

/** A step, a cursor or a wait that has ended, as a delivery carries it. */
export interface DeliveredStep {
  readonly name: string;
  readonly kind: StepKind;
  readonly value?: unknown;
  readonly error?: ReturnType<typeof stepErrorJson>;
}

export interface EndedStep extends DeliveredStep {
  /** The number of steps that were stored before it. */
  readonly position: number;
}

export class StepNames {
  /** Whether the handler has called a step or a wait in this run. */
  hasCalls = false;
  /** The last step or wait that the handler has called, if it was stored. */
  lastReplayed: EndedStep | undefined;
  private readonly ended = new Map<string, EndedStep>();
  private readonly used = new Set<string>();
  private readonly failed = new Set<string>();

  constructor(delivered: readonly DeliveredStep[]) {
    delivered.forEach((step, position) => this.ended.set(step.name, { ...step, position }));
  }

  /** Reserves a name, and returns its step if that has ended. Only a cursor's name may repeat. */
  claim(action: string, name: string, kind: StepKind): EndedStep | undefined {
    const problem = typeof name === "string"
      ? problemOfStepName(name)
      : "the first argument must be a name that is unique in the job";
    if (problem !== null) throw new TrilogError("invalid_argument", `Cannot ${action}: ${problem}`);
    const ended = this.ended.get(name);
    if (ended !== undefined && ended.kind !== kind) {
      throw otherKindError(action, name);
    }
    if (this.used.has(name)) {
      const reason = this.failed.has(name)
        ? "the handler has used this name already, for a step that has failed permanently. A " +
          "worker retries steps itself, so remove your own retry loop around this step, or " +
          "add the attempt number to its name"
        : "the handler has used this name already. In a loop, give each item its own name" +
          (kind === "signal" ? ", and pass the name of the signal in the option signals" : "");
      throw invalidCall(action, name, reason);
    }
    if (kind === "cursor") return ended;
    this.used.add(name);
    this.hasCalls = true;
    return this.lastReplayed = ended;
  }

  /** The steps and waits that the handler has called, in that order. */
  get called(): string[] {
    return [...this.used];
  }

  has(name: string): boolean {
    return this.ended.has(name);
  }

  valueOfCursor(name: string): unknown {
    const ended = this.ended.get(name);
    return ended?.kind === "cursor" ? ended.value : undefined;
  }

  /** Lets the handler repeat a call that has failed. */
  release(name: string): void {
    this.used.delete(name);
  }

  noteFailure(name: string): void {
    this.failed.add(name);
  }

  /** Whether an earlier run has stored the failure of this step. */
  hasStoredFailure(name: string): boolean {
    return Boolean(this.ended.get(name)?.error);
  }

  setCursor(name: string, value: unknown): void {
    this.ended.set(name, { name, kind: "cursor", value, position: this.ended.size });
  }
}

export function otherKindError(action: string, name: string): TrilogError {
  const reason = "the job has stored this name for another kind of step. Choose a new name";
  return invalidCall(action, name, reason);
}

export function invalidCall(action: string, name: string, reason: string): TrilogError {
  const message = `Cannot ${action} ${visible(String(name))}: ${reason}`;
  return new TrilogError("invalid_argument", message);
}
