/**
 * How a client of a bank or a store asks: a request whose outcome is unknown is repeated under its
 * id, at any server, until it is known; that is one operation, which must have happened once. A few
 * are left as they are: they may take effect at any later time.
 */

import { sleep } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Prng } from "../../base/prng.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { OpenOperation, Recorder } from "../check/recorder.ts";
import type { Value } from "../check/values.ts";
import type { Repl } from "../cli/repl.ts";

/** One operation: what is typed, how it is recorded, and how its answer reads. */
export interface Request {
  readonly line: string;
  readonly f: string;
  readonly key?: string;
  readonly value: Value;
  /** The answer of a success. */
  readonly answer: (answer: Answer) => Value;
  /** Codes of refusals that the model understands, and what is recorded for each. */
  readonly refusals?: Readonly<Record<string, (open: OpenOperation) => void>>;
}

const ABANDONED = 0.1;
/** Abandoned requests double what the check has to consider, each. */
const MOST_ABANDONED = 5;
const MOST_REPEATS = 40;
const DEMAND_MS = 30_000;

/** The clients of one object: they share a history. */
export class Clients {
  private abandoned = 0;
  private renamed = 0;

  constructor(
    private readonly history: Recorder,
    private readonly random: Prng,
    private readonly terminals: readonly Terminal[],
  ) {}

  /** One operation to its end; resolves with the name under which the same client asks next. */
  async ask(process: string, terminal: Terminal, request: Request): Promise<string> {
    const answer = await this.record(process, terminal, request, true);
    if (!isUnknown(answer)) return process;
    this.renamed += 1;
    return `${process.replace(/\+.*/, "")}+${this.renamed}`;
  }

  /** Records one operation, and resolves with its last answer. */
  private async record(process: string, terminal: Terminal, request: Request, mayAbandon: boolean) {
    const { f, key, value } = request;
    const open = this.history.invoke({ process, f, value, ...(key === undefined ? {} : { key }) });
    let answer = await terminal.ask(request.line);
    const most = isUnknown(answer) && mayAbandon && this.abandons() ? 0 : MOST_REPEATS;
    for (let repeats = 0; isUnknown(answer) && repeats < most; repeats += 1) {
      await sleep(systemClock, 100);
      const repeated = `${request.line} --request-id ${answer.requestId}`;
      answer = await this.random.pick(this.terminals).ask(repeated);
    }
    const { ok, code, message } = answer;
    const refusal = request.refusals?.[code];
    if (ok) open.ok(request.answer(answer));
    else if (isUnknown(answer)) open.info(code);
    else if (refusal !== undefined) refusal(open);
    else if (code === "unavailable") open.fail(code);
    else {
      const state = `${code}: ${message}`;
      throw new TrilogError("internal", `Cannot use answer to "${request.line}": ${state}`);
    }
    return answer;
  }

  /**
   * Asks until there is an answer, while no fault is at work: what cannot be read then may be lost.
   * Rejects with `unavailable` after `patienceMs`.
   */
  async demand(
    process: string,
    terminal: Terminal,
    request: Request,
    patienceMs = DEMAND_MS,
  ): Promise<void> {
    const untilMs = systemClock.monotonicMs() + patienceMs;
    for (;;) {
      const { ok, code } = await this.record(process, terminal, request, false);
      if (ok || request.refusals?.[code] !== undefined) return;
      if (systemClock.monotonicMs() >= untilMs) break;
      await sleep(systemClock, 100);
    }
    const state = `not answered within ${patienceMs / 1_000} s without faults`;
    throw new TrilogError("unavailable", `Cannot go on: "${request.line}" was ${state}`);
  }

  private abandons(): boolean {
    if (this.abandoned >= MOST_ABANDONED || !this.random.chance(ABANDONED)) return false;
    this.abandoned += 1;
    return true;
  }
}

function isUnknown(answer: Answer): boolean {
  return !answer.ok && answer.code === "outcome_unknown";
}

// deno-lint-ignore no-explicit-any
export type Answer = any;

/** A client of a bank or a store: a typed line in, the object that `--json` prints out. */
export class Terminal {
  /** The longest that a client waited for an answer. */
  slowestMs = 0;

  constructor(private readonly repl: Pick<Repl, "line">) {}

  async ask(line: string): Promise<Answer> {
    const startMs = systemClock.monotonicMs();
    const reply = await this.repl.line(line);
    this.slowestMs = Math.max(this.slowestMs, systemClock.monotonicMs() - startMs);
    return JSON.parse(String(reply!.show("json")));
  }
}
