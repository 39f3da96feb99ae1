/**
 * This module runs the steps and waits of one attempt of a job. It matches them by name with those
 * that earlier attempts have stored, and collects the messages that the job sends.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import type { Clock } from "../../../base/clock.ts";
import { isErrorCode, toTrilogError, TrilogError } from "../../../base/errors.ts";
import { visible } from "../../../base/visible.ts";
import { validDelayMs } from "../../protocol/delays.ts";
import { bytesOfSent, exceededSendLimit, type SentMessage } from "../../protocol/job_messages.ts";
import { MAX_RESULT_BYTES } from "../../protocol/job_results.ts";
import {
  problemOfStepName,
  type StepKind,
  type StepRequest,
  type StepResponse,
} from "../../protocol/job_steps.ts";
import type { ChildJob, ChildSource } from "./child_job.ts";
import { encodeJob } from "../jobs/enqueue.ts";
import { stepKeyOf } from "../workers/idempotency_key.ts";
import { PermanentError } from "../workers/job_errors.ts";
import { jsonOf, parsedJson } from "../jobs/job_json.ts";
import { jobValue } from "../jobs/job_message.ts";
import { nameOption, requireKnownOptions } from "../options.ts";
import type {
  ChildOutcome,
  ChildrenOptions,
  ReceivedSignal,
  SendOptions,
  StepContext,
  WaitForOptions,
} from "./step_types.ts";
import type { AttemptTrace } from "../tracing/attempt_trace.ts";
import type { ValueOptions } from "../values/value_options.ts";

export type StepCall = Omit<StepRequest, "sharePartition" | "offset" | "delivery">;

/** The attempt to which steps belong, and the place where they are stored. */
export interface StepHost {
  readonly clock: Clock;
  readonly values?: ValueOptions | undefined;
  readonly idempotencyKey: () => string;
  /** Returns why the attempt can store nothing more, or null while it can. */
  readonly endReason: () => Error | null;
  /** Sends a call to the coordinator, and repeats it until it has a response. */
  readonly store: (call: StepCall) => Promise<StepResponse>;
  /** Makes the job dead. */
  readonly reject: (error: PermanentError) => void;
  /** Is called instead of creating the queue of a child, by a host that has no server. */
  readonly prepareChild?: (source: ChildSource<unknown>) => void;
}

interface EndedStep {
  readonly name: string;
  readonly kind: StepKind;
  readonly value?: unknown;
}

/** The messages of one step, or of the attempt outside its steps. */
interface Scope {
  readonly owner: JobSteps;
  readonly messages: SentMessage[];
  bytes: number;
  isOpen: boolean;
}

const NO_FIELDS = {
  value: null,
  runMs: 0,
  sequence: 0,
  forMs: null,
  untilMs: null,
  signals: [],
  messages: [],
};
const SEND_OPTIONS = ["id", "key", "headers", "delayMs", "expiresInMs", "priority"];
const NO_RESULT: Omit<ChildOutcome, "address" | "state"> = {
  result: undefined,
  error: null,
  isOmitted: false,
};

/** The step whose function is running. Steps run in parallel, so a field could not tell. */
const runningStep = new AsyncLocalStorage<Scope>();

/** A handler's `catch` would swallow an exception, so a suspended handler is never resumed. */
function never(): Promise<never> {
  return new Promise(() => {});
}

export class JobSteps {
  /** The spans of this attempt, or null if the client does not trace. */
  trace: AttemptTrace | null = null;
  private readonly ended = new Map<string, EndedStep>();
  private readonly usedNames = new Set<string>();
  /** The steps and cursors that are running or being stored. None of these promises rejects. */
  private readonly running = new Set<Promise<unknown>>();
  /** The last save of each cursor. A save that is repeated could otherwise overwrite a later one. */
  private readonly lastSaves = new Map<string, Promise<void>>();
  private readonly attempt: Scope = { owner: this, messages: [], bytes: 0, isOpen: true };
  private saveCount = 0;
  private waitName: string | null = null;
  /** Resolves when the wait that has been sent does not suspend the job, and else never. */
  private sentWait: Promise<unknown> | null = null;
  private hasHandlerEnded = false;

  /** `delivered` is the JSON text of the steps that have ended. */
  constructor(private readonly host: StepHost, delivered: string) {
    const steps = parsedJson(delivered, host.values) as EndedStep[];
    for (const step of steps) this.ended.set(step.name, step);
  }

  /** The messages to send if this attempt completes the job. */
  get messages(): readonly SentMessage[] {
    return this.trace?.withContexts(this.attempt.messages) ?? this.attempt.messages;
  }

  /**
   * Runs a handler, and then waits for its running steps, so that the next attempt repeats none of
   * them. Rejects if the handler returns during a wait, because the job would silently skip it.
   */
  async run(handler: () => unknown): Promise<unknown> {
    try {
      const output = await handler();
      if (this.waitName === null) return output;
      const reason = `its handler returned during wait ${visible(this.waitName)}. Await every ` +
        "wait, and pass none to Promise.race";
      throw new TrilogError("invalid_argument", `Cannot finish the job: ${reason}`);
    } finally {
      this.hasHandlerEnded = true;
      await this.settled();
    }
  }

  async step(name: string, run: (context: StepContext) => unknown): Promise<unknown> {
    requireName("run step", name);
    if (typeof run !== "function") {
      throw invalid("run step", name, "its second argument is not a function");
    }
    const ended = this.claim("run step", name, "step");
    if (ended !== undefined) return ended.value;
    const runAndStore = async () => {
      const { clock, idempotencyKey } = this.host;
      const scope: Scope = { owner: this, messages: [], bytes: 0, isOpen: true };
      const context = {
        get idempotencyKey() {
          return stepKeyOf(idempotencyKey(), name);
        },
      };
      const startedMs = clock.monotonicMs();
      try {
        const result = await runningStep.run(scope, run, context);
        scope.isOpen = false;
        const value = this.storable(result, `step ${visible(name)}`);
        const runMs = Math.round(clock.monotonicMs() - startedMs);
        const messages = this.trace?.withContexts(scope.messages) ?? scope.messages;
        return await this.store({ kind: "step", name, value, runMs, messages });
      } catch (thrown) {
        scope.isOpen = false;
        this.usedNames.delete(name);
        throw thrown;
      }
    };
    return await this.tracked(() => this.trace?.step(name, runAndStore) ?? runAndStore());
  }

  async save(name: string, given: unknown): Promise<void> {
    this.claim("save cursor", name, "cursor");
    const value = this.storable(given, `cursor ${visible(name)}`);
    const previous = this.lastSaves.get(name);
    const saved = this.tracked(async () => {
      await previous;
      const stored = await this.store({ kind: "cursor", name, value, sequence: ++this.saveCount });
      this.ended.set(name, { name, kind: "cursor", value: stored });
    });
    this.lastSaves.set(name, saved.catch(() => {}));
    await saved;
  }

  saved(name: string): unknown {
    return this.claim("read cursor", name, "cursor")?.value;
  }

  async sleep(name: string, durationMs: number): Promise<void> {
    requireName("begin wait", name);
    const forMs = validDelayMs("the duration of a sleep", durationMs);
    await this.wait(name, "sleep", () => ({ forMs }));
  }

  async sleepUntil(name: string, time: Date | number): Promise<void> {
    requireName("begin wait", name);
    const timeMs = time instanceof Date ? time.getTime() : time;
    if (!Number.isFinite(timeMs) || timeMs > Number.MAX_SAFE_INTEGER) {
      throw invalid(
        "begin wait",
        name,
        "its time is neither a valid Date nor a number of milliseconds",
      );
    }
    await this.wait(name, "sleep", () => ({ untilMs: Math.max(0, Math.ceil(timeMs)) }));
  }

  async waitFor(name: string, options: WaitForOptions): Promise<ReceivedSignal | null> {
    requireKnownOptions(options, ["signals", "timeoutMs"]);
    const { signals = [name], timeoutMs = Infinity } = options;
    if (!Array.isArray(signals) || signals.some((signal) => problemOfStepName(signal) !== null)) {
      throw invalid("begin wait", name, "its signals are not a list of valid names");
    }
    const forMs = timeoutMs === Infinity ? null : validDelayMs("option timeoutMs", timeoutMs);
    const answer = await this.wait(name, "signal", () => ({ signals, forMs }));
    const signal = answer as ReceivedSignal | null;
    return signal && { name: signal.name, value: signal.value };
  }

  async children(
    name: string,
    children: readonly ChildJob[],
    options: ChildrenOptions = {},
  ): Promise<ChildOutcome[]> {
    requireName("create children", name);
    requireKnownOptions(options, ["timeoutMs"]);
    if (
      !Array.isArray(children) ||
      children.some((child) => typeof child?.source?.encode !== "function")
    ) {
      const reason = "pass a list of the values that queue.child returns";
      throw invalid("create the children of", name, reason);
    }
    const sources = (children as ChildJob[]).map(({ source }) => source);
    const { timeoutMs = Infinity } = options;
    const wait = () =>
      this.wait(name, "children", async () => ({
        forMs: timeoutMs === Infinity ? null : validDelayMs("option timeoutMs", timeoutMs),
        ...await this.childFieldsOf(name, sources),
      }));
    const answer = await wait().catch((thrown) => {
      const code = thrown instanceof TrilogError && thrown.code;
      if (code !== "no_such_topic" && code !== "no_such_group") throw thrown;
      // Like `add`, the call creates a queue again if it has been deleted.
      for (const { reset } of sources) reset();
      return wait();
    });
    const outcomes = answer as (Omit<ChildOutcome, "isOmitted"> & { omitted: boolean })[];
    return await Promise.all(outcomes.map(async ({ omitted, ...outcome }, at) => {
      // A deployment may have changed the list since the children were created.
      const isOwn = (source?: ChildSource<unknown>) =>
        source !== undefined && outcome.address?.startsWith(`${source.queue}/`);
      const source = isOwn(sources[at]) ? sources[at] : sources.find(isOwn);
      const decode = outcome.state === "done" && !omitted && source?.decode;
      const result = decode ? await decode(outcome.result) : outcome.result;
      return { ...NO_RESULT, ...outcome, result, isOmitted: omitted };
    }));
  }

  private async childFieldsOf(
    name: string,
    sources: readonly ChildSource<unknown>[],
  ): Promise<Partial<StepCall>> {
    const messages = await Promise.all(sources.map(async (source) => {
      const { queue, encode, create, options } = source;
      const text = await encode();
      await (this.host.prepareChild ?? create)(source);
      return { ...this.messageOf(queue, text, options), childGroup: queue };
    }));
    const bytes = messages.reduce((sum, message) => sum + bytesOfSent(message), 0);
    const exceeded = exceededSendLimit(messages.length, bytes);
    if (exceeded === null) {
      for (const message of messages) this.trace?.create(message);
      return { messages: this.trace?.withContexts(messages) ?? messages };
    }
    const action = `Cannot create the children of ${visible(name)}`;
    const reason = `${exceeded}. Let each child create a part of them`;
    throw new TrilogError("message_too_large", `${action}: ${reason}`);
  }

  send(topic: string, value: unknown, options: SendOptions): void {
    if (typeof topic !== "string") {
      const reason = "the first argument must be the name of a topic, such as queue.name";
      throw new TrilogError("invalid_argument", `Cannot send a message: ${reason}`);
    }
    const scope = this.enclosingStep() ?? this.attempt;
    const message = this.messageOf(nameOption("topic", topic), value, options);
    const bytes = scope.bytes + bytesOfSent(message);
    const exceeded = exceededSendLimit(scope.messages.length + 1, bytes);
    if (exceeded !== null) {
      const reason = `${exceeded}. Send some of them in each of several steps`;
      throw new TrilogError("message_too_large", `Cannot send the messages of the job: ${reason}`);
    }
    this.trace?.create(message);
    scope.messages.push(message);
    scope.bytes = bytes;
  }

  private messageOf(topic: string, value: unknown, options: SendOptions): SentMessage {
    requireKnownOptions(options, SEND_OPTIONS);
    const body = jobValue(value, "the job", this.host.values);
    const { message } = encodeJob(body, options, this.host.clock.wallMs());
    return {
      topic,
      key: message.key,
      value: message.value,
      headers: message.headers,
      childGroup: null,
    };
  }

  /** A callback that a step has left behind keeps the step's scope, even in another job. */
  private enclosingStep(): Scope | null {
    const scope = runningStep.getStore();
    return scope?.owner === this && scope.isOpen ? scope : null;
  }

  /** Reserves a name, and returns its step if that has ended. Only a cursor's name may repeat. */
  private claim(action: string, name: string, kind: StepKind): EndedStep | undefined {
    requireName(action, name);
    const ended = this.ended.get(name);
    if (ended !== undefined && ended.kind !== kind) {
      const reason = "the job has stored this name for another kind of step. Choose a new name";
      throw invalid(action, name, reason);
    }
    if (this.usedNames.has(name)) {
      const reason = "the handler has used this name already. In a loop, add the item to the name";
      throw invalid(action, name, reason);
    }
    if (kind !== "cursor") this.usedNames.add(name);
    return ended;
  }

  /** Returns the JSON text of a value. A retry would return the same value, so a bad one is fatal. */
  private storable(value: unknown, owner: string): string | null {
    try {
      return jsonOf(value, owner, MAX_RESULT_BYTES, this.host.values);
    } catch (thrown) {
      throw this.fatal(toTrilogError(thrown).message);
    }
  }

  private fatal(message: string): PermanentError {
    const error = new PermanentError(message);
    this.host.reject(error);
    return error;
  }

  private async settled(): Promise<void> {
    while (this.running.size > 0) await Promise.all(this.running);
  }

  /** Runs something that must be stored before the job is suspended or its attempt ends. */
  private async tracked<Value>(run: () => Promise<Value>): Promise<Value> {
    while (this.sentWait !== null) await this.sentWait;
    this.requireRunning();
    const done = run();
    const settled: Promise<unknown> = done.catch(() => {}).then(() => this.running.delete(settled));
    this.running.add(settled);
    return await done;
  }

  private async wait(
    name: string,
    kind: StepKind,
    fieldsOf: () => Partial<StepCall> | Promise<Partial<StepCall>>,
  ): Promise<unknown> {
    if (this.enclosingStep() !== null) {
      throw invalid("begin wait", name, "a step cannot wait. Move the wait out of the step");
    }
    if (this.waitName !== null) {
      const reason = `the job is already in wait ${visible(this.waitName)}. Await one at a time`;
      throw invalid("begin wait", name, reason);
    }
    const ended = this.claim("begin wait", name, kind);
    if (ended !== undefined) return ended.value;
    this.waitName = name;
    try {
      const fields = await fieldsOf();
      // The end of one step may start another, or fail the attempt, within the same turn.
      while (this.running.size > 0) {
        await this.settled();
        await new Promise<void>((resolve) => this.host.clock.nextTurn(resolve));
      }
      if (this.hasHandlerEnded) return never();
      const answer = this.store({ ...fields, kind, name });
      this.sentWait = answer.catch(() => {});
      return await answer;
    } catch (thrown) {
      // A rejection that the handler does not await would end the worker's process.
      if (this.hasHandlerEnded) return never();
      this.usedNames.delete(name);
      throw thrown;
    } finally {
      this.waitName = this.sentWait = null;
    }
  }

  private requireRunning(): void {
    const reason = this.host.endReason();
    if (reason !== null) throw reason;
  }

  /** Returns the stored value, which is an earlier one if the step was stored before. */
  private async store(call: Partial<StepCall> & Pick<StepCall, "kind" | "name">): Promise<unknown> {
    this.requireRunning();
    const { status, value, error } = await this.host.store({ ...NO_FIELDS, ...call });
    if (status === "stored") return parsedJson(value, this.host.values);
    if (status === "suspended") return never();
    if (status === "dead") throw this.fatal(error!.message);
    if (error === null) throw this.host.endReason();
    throw new TrilogError(isErrorCode(error.code) ? error.code : "invalid_argument", error.message);
  }
}

function requireName(action: string, name: unknown): void {
  const problem = typeof name === "string"
    ? problemOfStepName(name)
    : "the first argument must be a name that is unique in the job";
  if (problem !== null) throw new TrilogError("invalid_argument", `Cannot ${action}: ${problem}`);
}

function invalid(action: string, name: string, reason: string): TrilogError {
  return new TrilogError(
    "invalid_argument",
    `Cannot ${action} ${visible(String(name))}: ${reason}`,
  );
}
