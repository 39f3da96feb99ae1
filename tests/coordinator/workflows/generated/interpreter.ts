/** This module runs a generated program as a handler. python/tests/generated has its twin. */

import { AsyncLocalStorage } from "node:async_hooks";
import { type Clock, sleep } from "../../../../lib/base/time/clock.ts";
import { PermanentError } from "../../../../lib/client/workers/job_errors.ts";
import { FAILURES_CURSOR } from "../../../../lib/client/workflows/deferred_failures.ts";
import { StepError } from "../../../../lib/client/workflows/step_error.ts";
import { CHOSEN_DELAY_MS, INSERTED_WAIT, type Interruption } from "./judge.ts";
import { flattened, type Part, type Program } from "./programs.ts";

export const TOPIC = "sent";
const withoutContext = AsyncLocalStorage.snapshot();

const WRAPPERS = {
  async: async (step) => await step,
  then: (step) => step.then((value) => value),
  all: (step) => Promise.all([step]).then(([value]) => value),
  timer: (step) => Promise.race([step, new Promise(() => {})]),
};
/** No result arrives at the same virtual time, which would hide what has woken the handler. */
const TIMER_MS = 13.37;

/** A failure that the test has caused, which no `try` of a program catches. */
class Injected extends Error {}
class Rejected extends PermanentError {}

/** What a handler needs besides its job. */
export interface Surroundings {
  readonly clock: Clock;
  /** Returns a child that has its input as its result. */
  child(input: string): unknown;
  signal(job, name: string): unknown;
  stopWorker(): void;
  cancel(): void;
}

/** It serves all runs of one job, and records what they do. */
export class Interpreter {
  readonly winners: Record<string, string[]> = {};
  readonly reactions: string[] = [];
  readonly declines: Record<string, number> = {};
  readonly caught: Record<string, string[]> = {};
  /** The interruptions that the runs so far could have had, by kind and point. */
  readonly possible = new Map<string, Interruption>();
  private readonly returns = new Map<string, number>();
  /** The steps that must not run any more, because the handler has reacted to a failure. */
  private readonly compensated = new Set<string>();
  /** The steps that join those when this run begins its next step. */
  private covered: string[] = [];
  private readonly limited: (() => Promise<unknown>)[] = [];
  private readonly startMs: number;
  private hasInterrupted = false;
  private readonly running = new Set<string>();
  /** The steps that were running beside the failure of `permanent`. */
  private siblings: string[] = [];
  /** The step that a rollback has removed from the handler. */
  private removed: string | null = null;
  private hasCalledStep = false;

  constructor(
    private readonly program: Program,
    private readonly interruption: Interruption | null,
    private readonly around: Surroundings,
  ) {
    this.startMs = around.clock.wallMs();
  }

  get repeated(): string[] {
    return [...this.returns].filter(([, count]) => count > 1).map(([name]) => name);
  }

  handle(job): Promise<unknown> {
    const { busyMs, body } = this.program;
    this.siblings = [];
    this.covered = [];
    this.running.clear();
    if (busyMs > 0) withoutContext(() => this.limit(() => this.pause(busyMs)));
    this.hasCalledStep = false;
    const result = this.run(job, body, "");
    if (this.removed === null) return result;
    // A handler that calls no step at all may finish.
    return result.then((value) => this.hasCalledStep ? value : job.step("added", () => {}));
  }

  /** Returns whether to interrupt the handler in this way at this point. */
  reach(kind: Interruption["kind"], point: string): boolean {
    const { interruption } = this;
    if (interruption === null) this.possible.set(`${kind} ${point}`, { kind, point });
    if (interruption?.kind !== kind || interruption.point !== point) return false;
    if (kind === "wait") return true;
    if (this.hasInterrupted) return false;
    this.hasInterrupted = true;
    if (kind === "failure") throw new Injected(point);
    if (kind === "stop") this.around.stopWorker();
    if (kind === "cancel") this.around.cancel();
    return true;
  }

  /** Is called after each write, with the steps whose failures the record has. */
  noteWrite(name: string, failed: string[]): void {
    if (this.removed !== null && name !== FAILURES_CURSOR) this.reactions.push("written");
    // A handler that reads a cursor may skip any step.
    if (failed.length === 0 || flattened(this.program.body).some(({ kind }) => kind === "cursor")) {
      return;
    }
    if (!this.reach("rollback", `after ${name}`)) return;
    this.removed = failed.at(-1)!;
    this.around.stopWorker();
  }

  /** Returns the promise of `job.retry` or `job.release` if the handler calls one here. */
  private requeue(job, point: string): Promise<unknown> | null {
    const { trouble } = this.program;
    const isDue = (trouble === "retry" || trouble === "release") && this.reach(trouble, point);
    return isDue ? job[trouble]({ in: CHOSEN_DELAY_MS }) : null;
  }

  private troubleStep(name: string, isDoomed: boolean): void {
    const { trouble } = this.program;
    if (trouble === "cancel") this.reach(trouble, `in ${name}`);
    if (isDoomed) return;
    if (this.siblings.includes(name)) {
      this.reactions.push("rejected");
      throw new Rejected("for good");
    }
    if (trouble === "permanent" && this.running.size > 0 && this.reach(trouble, `in ${name}`)) {
      this.siblings = [...this.running];
      throw new Injected(name);
    }
  }

  private log(job, line: string): void {
    if (this.program.hasLogs) job.log(line);
  }

  private pause(ms: number): Promise<void> | undefined {
    return ms > 0 ? sleep(this.around.clock, ms) : undefined;
  }

  /** Runs one task at a time. As in p-queue, a task inherits the context of an earlier one. */
  private limit(task: () => unknown): Promise<unknown> {
    const next = () => this.limited[0]?.().finally(() => this.limited.shift() && void next());
    return new Promise((resolve, reject) => {
      if (this.limited.push(() => Promise.try(task).then(resolve, reject)) === 1) next();
    });
  }

  private through(detour: string | null, task: () => unknown): unknown {
    if (detour === "limiter") return this.limit(task);
    return detour === "pool" ? withoutContext(task) : task();
  }

  /** Passes a wait that the test inserts here, or fails. */
  private async arrive(job, point: string, { mayWait, isGuarded }): Promise<void> {
    if (!isGuarded) this.reach("failure", point);
    const requeued = this.running.size > 0 && this.requeue(job, point);
    if (requeued) await requeued.then(() => Promise.reject(new Injected(point)));
    if (mayWait && this.reach("wait", point)) await job.sleep(INSERTED_WAIT, 1_000);
  }

  private async run(job, part: Part, round: string): Promise<unknown> {
    const name = part.id + round;
    if (!("parts" in part)) {
      this.log(job, `before ${name}`);
      await this.arrive(job, `before ${name}`, part);
    }
    const value = await ("parts" in part ? this.compound : this.simple).call(
      this,
      job,
      part,
      round,
    );
    if (!("parts" in part)) this.log(job, `after ${name}`);
    if (part === this.program.body) await this.arrive(job, "the end", { mayWait: true });
    return value;
  }

  /** A step that is a whole branch goes to `Promise.race` itself, as it does in applications. */
  private branches(job, { parts }, round: string): Promise<unknown>[] {
    return parts.map((part) =>
      part.wrapper
        ? WRAPPERS[part.wrapper](this.step(job, part, round))
        : part.kind === "step"
        ? this.step(job, part, round)
        : this.run(job, part, round)
    );
  }

  /** Throws an error again unless a step of `body` has declined. */
  private catch(thrown: unknown, body: Part, round: string): void {
    if (/^in \S+( inner| book)?$/.test(thrown.message)) this.reactions.push("saw");
    if (!(thrown instanceof StepError) || thrown.message !== "declined") throw thrown;
    const seen = `${thrown.name} ${thrown.mayHaveSucceeded}`;
    this.caught[thrown.step] = [...new Set(this.caught[thrown.step]).add(seen)];
    for (const { id, isDoomed, ending } of flattened(body)) {
      if (!isDoomed) continue;
      // A step that has declined may run again if its worker stops before the handler goes on.
      if (ending === "declines") this.covered.push(id + round);
      else this.compensated.add(id + round);
    }
  }

  private async compound(job, part, round: string): Promise<unknown> {
    const [name, [first, second]] = [part.id + round, part.parts];
    const values: unknown[] = [name];
    switch (part.kind) {
      case "sequence":
        for (const inner of part.parts) values.push(await this.run(job, inner, round));
        return values;
      case "loop":
        for (let at = 0; at < part.times; at += 1) {
          values.push(await this.run(job, first, `${round}.${at}`));
        }
        return values;
      case "later": {
        const branches = this.branches(job, part, round);
        // The library can mark only its own promises as handled.
        void Promise.allSettled(branches.filter((_, at) => part.parts[at].wrapper));
        for (const branch of branches) values.push(await branch);
        return values;
      }
      case "beaten": {
        const value = await Promise.race([this.step(job, first, round), this.pause(TIMER_MS)]);
        if (!value) await job.step(`${name} undo`, () => this.reactions.push("compensated"));
        return [name, value];
      }
      case "try":
      case "compensate":
        try {
          return [name, await this.run(job, first, round)];
        } catch (thrown) {
          this.catch(thrown, first, round);
          const value = await this.run(job, second, round);
          if (part.kind === "compensate") throw thrown;
          return [name, value];
        }
      case "finally":
        try {
          return [name, await this.run(job, first, round)];
        } catch (thrown) {
          this.catch(thrown, first, round);
          throw thrown;
        } finally {
          await this.run(job, second, round);
        }
      case "settled":
        for (const one of await Promise.allSettled(this.branches(job, part, round))) {
          if (one.status === "rejected") this.catch(one.reason, part, round);
          values.push(one.value ?? "declined");
        }
        return values;
      case "race":
      case "any": {
        const branches = this.branches(job, part, round);
        const value =
          await (part.kind === "race"
            ? Promise.race(branches)
            : Promise.any(branches).catch(() => Promise.reject(new Injected("no branch is left"))));
        const [winner] = value;
        this.winners[name] = [...new Set(this.winners[name]).add(winner)];
        await job.step(`${name} book ${winner}`, () => this.ended(`${name} book`, winner));
        return [name, value];
      }
      default:
        return [name, ...await Promise.all(this.branches(job, part, round))];
    }
  }

  private async simple(job, part, round: string): Promise<unknown> {
    const name = part.id + round;
    switch (part.kind) {
      case "step":
        return await this.step(job, part, round);
      case "send":
        await this.through(part.detour, () => job.send(TOPIC, name));
        return [name];
      case "waived":
        job.waive(name);
        return [name];
      case "cursor":
        return [name, await this.pages(job, part, name)];
      case "sleep":
        return [name, await job.sleep(name, part.ms) ?? null];
      case "deadline": {
        const remainingMs = this.startMs + part.ms - this.around.clock.wallMs();
        return [name, await job.sleep(name, remainingMs) ?? null];
      }
      case "signal": {
        const signals = [part.source === "step" ? name : part.source];
        const timeoutMs = part.source === "never" ? 500 : undefined;
        return [name, (await job.waitFor(name, { signals, timeoutMs }))?.value ?? null];
      }
      case "children": {
        const child = (_, at) => this.around.child(`${name} child ${at}`);
        const outcomes = await job.children(name, Array.from({ length: part.count }, child));
        return [name, ...outcomes.map(({ result }) => result)];
      }
      case "timeout":
        await Promise.race([job.step(name, () => new Promise(() => {})), this.pause(200)]);
        return [name];
      default:
        return await this.refusedCall(job, part.call).catch(() => {
          this.reactions.push("caught");
          return job.step("refund", () => this.reactions.push("refunded"));
        });
    }
  }

  private step(job, part, round: string): Promise<unknown> {
    const name = part.id + round;
    if (name === this.removed) return Promise.resolve([name]);
    this.hasCalledStep = true;
    // Otherwise a job that is interrupted between the inner and the outer step would be held.
    if (part.hasInnerStep) job.waive(`${name} inner`);
    return job.step(name, async (step) => {
      if (this.hasInterrupted && this.interruption?.kind === "cancel") {
        this.reactions.push("started");
      }
      if (this.compensated.has(name)) this.reactions.push("overtook");
      for (const covered of this.covered.splice(0)) this.compensated.add(covered);
      this.running.add(name);
      if (part.ending === "hangs") await new Promise(() => {});
      if (part.hasInnerStep) await job.step(`${name} inner`, () => this.ended(`${name} inner`, 1));
      if (part.cursor) await this.pages(job, part.cursor, `${name} cursor`);
      await this.through(part.detour, async () => {
        await this.pause(part.ms);
        if (part.send !== null) (part.send === "job" ? job : step).send(TOPIC, name);
      });
      this.running.delete(name);
      if (part.ending === "declines") {
        this.declines[name] = (this.declines[name] ?? 0) + 1;
        this.reach("stop", `in ${name}`);
        throw new (part.isPermanent ? PermanentError : Error)("declined");
      }
      this.troubleStep(name, part.isDoomed);
      const requeued = this.requeue(job, `in ${name}`);
      if (requeued) return void await requeued;
      const value = this.ended(name, [name, part.send !== null]);
      if (part.answers !== null) await this.around.signal(job, part.answers + round);
      return value;
    }, { retries: part.retries });
  }

  /** Ends the function of a step. */
  private ended(name: string, value: unknown): unknown {
    this.reach("failure", `in ${name}`);
    this.reach("stop", `in ${name}`);
    this.returns.set(name, (this.returns.get(name) ?? 0) + 1);
    return value;
  }

  private async pages(job, part, name: string): Promise<number> {
    for (let page = job.saved(name) ?? 0; page < part.pages; page += 1) {
      const value = `${name} page ${page}`;
      await this.pause(part.ms);
      this.log(job, value);
      if (part.send === "job") job.send(TOPIC, value);
      await this.arrive(job, `in ${value}`, part);
      const messages = part.send === "save" ? [{ topic: TOPIC, value }] : [];
      await job.save(name, page + 1, { messages });
      if (part.rests) await job.sleep(`${value} rest`, 100);
    }
    return job.saved(name);
  }

  private async refusedCall(job, call: string): Promise<unknown> {
    switch (call) {
      case "second_wait":
        return await Promise.all([job.sleep("first", 100), job.sleep("second", 100)]);
      case "reused_name":
        return [await job.step("same", () => 1), await job.step("same", () => 2)];
      case "wait_in_step":
        return await job.step("outer", () => job.sleep("inner", 100).catch(() => "swallowed"));
      case "bad_duration":
        return await job.sleep("nap", "long");
      default: {
        const send = () => Promise.try(withoutContext, () => job.send(TOPIC, "unclear"));
        return await Promise.all([
          job.step("sender", () => this.pause(1).then(send).catch(() => "swallowed")),
          job.step("other", () => this.pause(10)),
        ]);
      }
    }
  }
}
