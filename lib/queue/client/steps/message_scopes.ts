/**
 * This module decides to which step or attempt a message belongs, and warns about messages that are
 * discarded although no later run may send them again.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { TrilogError } from "../../../base/errors.ts";
import { counted } from "../../../base/text/units.ts";
import { visible } from "../../../base/text/visible.ts";
import { MessageList, type Outgoing } from "./message_list.ts";
import { invalidCall } from "./step_names.ts";

/** The messages of one step, or of the attempt outside its steps. */
export class Scope extends MessageList {
  state: "open" | "returned" | "threw" = "open";
  /** The number of messages that were sent after the run had read or saved a cursor. */
  countAfterCursor = 0;
  /** The number of those that a save has followed, so that a later run may skip their code. */
  countBetweenSaves = 0;

  constructor(
    readonly owner: MessageScopes,
    readonly stepName: string | null,
    readonly outer: Scope | null = null,
  ) {
    super();
  }
}

/** The scope whose code is running. Steps run in parallel, so a field could not tell. */
const context = new AsyncLocalStorage<Scope>();

export class MessageScopes {
  readonly attempt: Scope = new Scope(this, null);
  private readonly openSteps = new Set<Scope>();
  /** The steps whose messages are neither stored nor discarded yet. */
  private readonly unstoredSteps = new Set<Scope>();
  /** The scope of each call of `job.retry` or `job.release` by its value, or null if it is unknown. */
  private readonly requeues = new Map<unknown, Scope | null>();
  private hasUsedCursor = false;
  private isJobDone = false;

  /** `warn` receives the rest of a sentence that begins with the job. */
  constructor(private readonly warn: (predicate: string) => void) {}

  /**
   * The scope of the calling code, or null if it is unknown. A limiter or a pool runs a task without
   * a context, or in that of whichever task has ended before it.
   */
  get caller(): Scope | null {
    const scope = context.getStore();
    return scope?.owner === this && scope.state === "open" ? scope : null;
  }

  get isCalledByStep(): boolean {
    return this.caller !== null && this.caller !== this.attempt;
  }

  get runningStepNames(): string[] {
    return Array.from(this.openSteps, ({ stepName }) => stepName!);
  }

  runHandler<Value>(handler: () => Value): Value {
    return context.run(this.attempt, handler);
  }

  /** Runs the function of a step in a scope of its own, and then stores its value and messages. */
  async runStep(
    name: string,
    run: (scope: Scope) => unknown,
    store: (value: unknown, scope: Scope) => Promise<unknown>,
  ): Promise<unknown> {
    const scope = new Scope(this, name, this.caller);
    this.openSteps.add(scope);
    this.unstoredSteps.add(scope);
    try {
      const value = await context.run(scope, run, scope);
      if (this.requeues.has(value)) this.requeues.set(value, scope);
      scope.state = "returned";
      this.openSteps.delete(scope);
      return await store(value, scope);
    } catch (thrown) {
      scope.state = "threw";
      this.openSteps.delete(scope);
      this.warnAboutDiscarded([scope]);
      throw thrown;
    } finally {
      this.unstoredSteps.delete(scope);
    }
  }

  /**
   * Records a call of `job.retry` or `job.release`, and returns its value. A step that returns this
   * value is the caller, whatever context a limiter has given to the call.
   */
  giveUp(): object {
    const value = {};
    this.requeues.set(value, this.openSteps.size === 0 ? this.attempt : this.caller);
    return value;
  }

  /** Whether such a call has left a scope without a value to store. */
  hasGivenUp(scope: Scope): boolean {
    for (const caller of this.requeues.values()) {
      if (scope === this.attempt) return true;
      for (let one = caller; one !== null; one = one.outer) if (one === scope) return true;
    }
    return false;
  }

  get mayAnyStepHaveGivenUp(): boolean {
    return this.requeues.size > 0 && [...this.requeues.values()].includes(null);
  }

  /** Returns the scope that `job.send` means. Throws `invalid_argument` if that is ambiguous. */
  implied(): Scope {
    const { caller, openSteps } = this;
    if (caller !== null) return caller;
    const [first = this.attempt, second] = openSteps;
    if (second === undefined) return first;
    const reason = `job.send was called through a limiter, a pool or a callback while steps ` +
      `${visible(first.stepName!)} and ${visible(second.stepName!)} were running. Use the send ` +
      "that a step's function receives, as in job.step(name, ({ send }) => send(topic, value))";
    throw new TrilogError("invalid_argument", `Cannot tell which step sends a message: ${reason}`);
  }

  add(scope: Scope, outgoing: Outgoing): void {
    const { message } = outgoing;
    if (this.isJobDone) {
      return this.warn(`has discarded a message to ${message.topic}, because it was done already`);
    }
    if (scope.state === "returned") {
      const reason = "its function has returned already. Await the code that sends the message";
      throw invalidCall("send a message in step", scope.stepName!, reason);
    }
    scope.add(outgoing);
    if (this.hasUsedCursor) scope.countAfterCursor += 1;
  }

  noteCursorRead(): void {
    this.hasUsedCursor = true;
  }

  noteSave(): void {
    this.hasUsedCursor = true;
    const scopes = this.caller === null ? [this.attempt, ...this.openSteps] : [this.caller];
    for (const scope of scopes) scope.countBetweenSaves = scope.countAfterCursor;
  }

  /** Is called when the attempt ends without completing its job. */
  discard(): void {
    this.warnAboutDiscarded([this.attempt, ...this.unstoredSteps]);
  }

  /** Is called when the attempt is about to complete its job. */
  complete(): void {
    this.isJobDone = true;
    for (const { stepName, messages: { length } } of this.openSteps) {
      if (length === 0) continue;
      const messages = `${counted(length, "message")} of step ${visible(stepName!)}`;
      this.warn(`has discarded ${messages}, because its handler did not await that step`);
    }
  }

  private warnAboutDiscarded(scopes: readonly Scope[]): void {
    const count = scopes.reduce((sum, scope) => sum + scope.countBetweenSaves, 0);
    for (const scope of scopes) scope.countBetweenSaves = 0;
    if (count === 0) return;
    this.warn(
      `has discarded ${counted(count, "message")} that it sent between two saves of a cursor. ` +
        "Pass such messages to job.save, in its option messages",
    );
  }
}
