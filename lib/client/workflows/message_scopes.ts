/** A message belongs to a step or to the attempt, which decides when it is sent. */

import { AsyncLocalStorage } from "node:async_hooks";
import { TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import type { Requeue } from "../workers/job.ts";
import { MessageList, type Outgoing } from "./message_list.ts";
import { invalidCall } from "./step_names.ts";

/** The code that is calling a method of a job. */
export interface Caller {
  /**
   * It is `unknown` for code without a context, and for that of a step that has ended. A limiter or
   * a pool runs a task without a context, or in that of whichever task has ended before it.
   */
  readonly place: "handler" | "step" | "unknown";
  /** Whether its step has failed at its timeout, although the step's function is still running. */
  readonly hasTimedOut: boolean;
}

const WITHOUT_CONTEXT: Caller = { place: "unknown", hasTimedOut: false };

/** The messages of one step, or of the attempt outside its steps. */
export class Scope extends MessageList implements Caller {
  state: "open" | "returned" | "threw" = "open";
  hasTimedOut = false;
  /** Whether a save has ended the step halfway, because the run is draining. */
  hasYielded = false;
  /** The messages of `sendAtEnd`, or null without any. */
  atEnd: { readonly list: MessageList; readonly ifDead: boolean[] } | null = null;
  /** Whether it has had a message since the last `drop`, even one that a save has taken. */
  hasSent = false;
  /** For each cursor that its code has read, the number of its messages that precede the first read. */
  reads: Map<string, number> | null = null;
  /** The scope of the attempt to which this one belongs. */
  readonly attempt: Scope;

  /** Without arguments, it is the scope of a new attempt. */
  constructor(
    attempt: Scope | null = null,
    readonly stepName: string | null = null,
    readonly outer: Scope | null = null,
  ) {
    super();
    this.attempt = attempt ?? this;
  }

  override add(outgoing: Outgoing): void {
    super.add(outgoing);
    this.hasSent = true;
  }

  override take(from: number): MessageList {
    this.reads?.forEach((count, cursor, reads) => reads.set(cursor, Math.min(count, from)));
    return super.take(from);
  }

  /** Forgets its messages, because they have been sent. */
  drop(): void {
    this.take(0);
    this.hasSent = false;
  }

  /** Returns the position of the first message whose code a later run may skip because of a cursor. */
  positionAfterRead(cursor: string): number {
    const isReadOutside = (this.outer?.positionAfterRead(cursor) ?? Infinity) < Infinity;
    return this.reads?.get(cursor) ?? (isReadOutside ? 0 : Infinity);
  }

  /** Runs the handler or the function of a step in this scope. */
  run<Value>(code: () => Value): Value {
    return context.run(this, code);
  }

  get place(): Caller["place"] {
    if (this.state !== "open") return "unknown";
    return this.stepName === null ? "handler" : "step";
  }
}

/** A call of `job.retry` or `job.release`. */
interface RequeueCall {
  readonly requeue: Requeue;
  /** Whether it fails only its step, so that the other branches of the handler go on. */
  readonly isOfStep: boolean;
  /** It is null if the caller is unknown. */
  scope: Scope | null;
}

/** The scope whose code is running. Steps run in parallel, so a field could not tell. */
const context = new AsyncLocalStorage<Scope>();

export class MessageScopes {
  /** The steps whose messages are neither stored nor discarded yet. */
  private readonly unstoredSteps = new Set<Scope>();
  /** The calls by the values that they have returned. */
  private readonly requeues = new Map<unknown, RequeueCall>();
  /** It is set when the attempt is about to complete its job. */
  isJobDone = false;

  constructor(readonly attempt: Scope) {}

  get caller(): Caller {
    const scope = context.getStore();
    return scope?.attempt === this.attempt ? scope : WITHOUT_CONTEXT;
  }

  /** The steps whose functions are running. */
  private get openSteps(): Scope[] {
    return [...this.unstoredSteps].filter(({ state }) => state === "open");
  }

  get hasRunningSteps(): boolean {
    for (const { state } of this.unstoredSteps) if (state === "open") return true;
    return false;
  }

  get hasUnstoredSteps(): boolean {
    return this.unstoredSteps.size > 0;
  }

  get runningStepNames(): string[] {
    return this.openSteps.map(({ stepName }) => stepName!);
  }

  /** Returns the scope of a step that begins. It ends with `noteStored` or `noteFailure`. */
  open(stepName: string): Scope {
    const scope = new Scope(this.attempt, stepName, openScopeOf(this.caller));
    this.unstoredSteps.add(scope);
    return scope;
  }

  /** Records the value that the function of a step has returned. */
  noteReturn(scope: Scope, value: unknown): void {
    const call = this.requeues.get(value);
    if (call !== undefined) call.scope = scope;
    scope.state = "returned";
  }

  noteStored(scope: Scope): void {
    this.unstoredSteps.delete(scope);
  }

  /** Records that the function of a step has thrown, or that its value could not be stored. */
  noteFailure(scope: Scope): void {
    scope.state = "threw";
    this.unstoredSteps.delete(scope);
  }

  /**
   * Records a call of `job.retry` or `job.release`, and returns its value. A step that returns this
   * value is the caller, whatever context a limiter has given to the call.
   */
  giveUp(requeue: Requeue, isOfStep: boolean): object {
    const value = {};
    const scope = this.hasRunningSteps ? openScopeOf(this.caller) : this.attempt;
    this.requeues.set(value, { requeue, isOfStep, scope });
    return value;
  }

  /** Returns the request of such a call that has left a scope without a value to store, or null. */
  requeueOf(scope: Scope): Requeue | null {
    if (this.requeues.size === 0) return null;
    for (const { requeue, isOfStep, scope: caller } of this.requeues.values()) {
      if (scope === this.attempt && !isOfStep) return requeue;
      for (let one = caller; one?.stepName != null; one = one.outer) {
        if (one === scope) return requeue;
      }
    }
    return null;
  }

  /** A caller whose place is unknown counts as the handler. */
  get hasCallerGivenUp(): boolean {
    return this.requeueOf(openScopeOf(this.caller) ?? this.attempt) !== null;
  }

  /** Records that a save has ended the calling step halfway, and that its job is to be released. */
  yieldStep(release: Requeue): void {
    openScopeOf(this.caller)!.hasYielded = true;
    this.giveUp(release, true);
  }

  get mayAnyStepHaveGivenUp(): boolean {
    return this.requeues.size > 0 && [...this.requeues.values()].some(({ scope }) => !scope);
  }

  /** Returns the scope that `job.send` means. Throws `invalid_argument` if that is ambiguous. */
  implied(): Scope {
    const { caller } = this;
    if (caller instanceof Scope && (caller.place !== "unknown" || caller.hasTimedOut)) {
      return caller;
    }
    const [first = this.attempt, second] = this.openSteps;
    if (second === undefined) return first;
    const reason = `job.send was called through a limiter, a pool or a callback while steps ` +
      `${visible(first.stepName!)} and ${visible(second.stepName!)} were running. Use the send ` +
      "that a step's function receives, as in job.step(name, ({ send }) => send(topic, value))";
    throw new TrilogError("invalid_argument", `Cannot tell which step sends a message: ${reason}`);
  }

  /** With `atEnd`, the message waits for the end of the job. */
  add(scope: Scope, outgoing: Outgoing, atEnd?: { readonly ifDead: boolean }): void {
    if (scope.state === "returned") {
      const reason = "its function has returned already. Await the code that sends the message";
      throw invalidCall("send a message in step", scope.stepName!, reason);
    }
    if (atEnd !== undefined) {
      const { list, ifDead } = scope.atEnd ??= { list: new MessageList(), ifDead: [] };
      list.add(outgoing);
      return void ifDead.push(atEnd.ifDead);
    }
    scope.add(outgoing);
  }

  /** The scopes to which the calling code may belong. */
  private get candidates(): Scope[] {
    const own = openScopeOf(this.caller);
    if (own !== null) return [own];
    return this.hasRunningSteps ? this.openSteps : [this.attempt];
  }

  noteRead(cursor: string): void {
    for (const scope of this.candidates) {
      const reads = scope.reads ??= new Map();
      if (!reads.has(cursor)) reads.set(cursor, scope.messages.length);
    }
  }

  /** Returns the scope of a save's caller if it has sent messages since it first read the cursor. */
  senderBeforeSave(cursor: string): Scope | null {
    const readers = this.candidates.filter((one) => one.positionAfterRead(cursor) < Infinity);
    const sender = readers.find((one) => one.positionAfterRead(cursor) < one.messages.length);
    if (sender === undefined || readers.length === 1) return sender ?? null;
    const reason = "it was called through a limiter, a pool or a callback while several steps " +
      "were running, so its messages are unknown. Pass them to job.save, in its option messages";
    throw invalidCall("save cursor", cursor, reason);
  }
}

function openScopeOf(caller: Caller): Scope | null {
  return caller instanceof Scope && caller.place !== "unknown" ? caller : null;
}
