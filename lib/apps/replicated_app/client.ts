/**
 * A client of a replicated application: turns requests into stored commands and questions, repeats
 * them while that is safe, and reports what became of them. It answers within its time limit
 * whatever the network does, and `unavailable` only where certainly nothing was changed.
 */

import type { Clock } from "../../base/clock.ts";
import type { ErrorCode } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import { Attempts, firstAttemptMs } from "../../consensus/node/attempts.ts";
import type { Backend } from "../../consensus/node/backends.ts";
import type { AnswerOf, AnyApplication, QuestionOf, RequestOf } from "./application.ts";
import { askNode, type CommonAnswer, type CommonRequest } from "./common.ts";
import { type Failed, failed, type Language } from "./language.ts";
import { ticketedRequestId } from "./request_memory.ts";

export interface AppClientOptions<B extends Backend = Backend> {
  readonly backend: B;
  readonly clock: Clock;
  /** A text of [a-z0-9] that was never made before, such as 16 random digits. */
  readonly unique: () => string;
  /** Time for one request, all its repeats included; default: `limits.answerMs`. */
  readonly timeoutMs?: number;
}

/** What a request came to. */
export type Outcome<App extends AnyApplication> = Failed | {
  readonly ok: true;
  readonly request: RequestOf<App> | CommonRequest;
  readonly answer: AnswerOf<App> | CommonAnswer;
};

/** Of any application. Their fields are checked where the commands are declared. */
// deno-lint-ignore no-explicit-any
type AnyRequest = any;
type AnyAnswer = AnyRequest;

/** The first attempt at a request. `requestId`: null for a question. */
interface Made {
  readonly requestId: string | null;
  readonly answer: Promise<Packable>;
}

export class AppClient<App extends AnyApplication, B extends Backend = Backend> {
  protected readonly backend: B;
  /** The random part of this client's request ids, and how many it has made. */
  private random: string | null = null;
  private ids = 0;

  constructor(
    private readonly language: Language<App, unknown>,
    private readonly options: AppClientOptions<B>,
  ) {
    this.backend = options.backend;
  }

  /**
   * Carries out a request; never rejects. Nearly every one is answered at its first attempt: so what
   * repeats it, which costs more than the attempt, is only made when that has failed.
   */
  run(request: RequestOf<App> | CommonRequest): Promise<Outcome<App>> {
    const startMs = this.options.clock.monotonicMs();
    const made = this.firstAttempt(request);
    const goOn = () => this.runWith(this.newAttempts(startMs), request, made);
    if (made === undefined) return goOn();
    return made.answer.then((packed) => {
      const answer: AnyAnswer = this.language.application.decodeAnswer(packed);
      return isForgotten(answer) ? goOn() : this.answered(request, answer);
    }, goOn);
  }

  /** Undefined where the request is more than one call, or has no time for one. */
  private firstAttempt(request: AnyRequest): Made | undefined {
    const { backend, language: { application } } = this;
    const command = application.options.commands[request.op];
    const timeoutMs = firstAttemptMs(this.timeoutMs);
    if (timeoutMs === null) return undefined;
    if (command?.kind === "question" && command.page === undefined) {
      const answer = backend.query(application.questions.pack(request), false, timeoutMs);
      return { requestId: null, answer };
    }
    if (command?.kind !== "change") return undefined;
    const requestId: string | null = request.requestId ?? this.knownRequestId();
    if (requestId === null) return undefined;
    const bytes = application.encodeChange(request, requestId);
    return { requestId, answer: backend.command(bytes, timeoutMs) };
  }

  private async runWith(
    attempts: Attempts,
    request: RequestOf<App> | CommonRequest,
    made?: Made,
  ): Promise<Outcome<App>> {
    switch (request.op) {
      case "help":
        return { ok: true, request, answer: { kind: "help", commands: this.language.help() } };
      case "quit":
        return { ok: true, request, answer: { kind: "done" } };
      case "members":
      case "member":
      case "status":
      case "explain": {
        const answer = await askNode(request, this.backend, attempts);
        return answer === null ? this.notDone(request, attempts) : { ok: true, request, answer };
      }
    }
    const command = this.language.application.options.commands[request.op];
    if (command.kind === "change") return await this.change(request, attempts, made);
    const answer = command.page === undefined
      ? await this.ask(request as AnyRequest, attempts, false, made)
      : await this.askPages(request, attempts);
    return answer === null ? this.notDone(request, attempts) : this.answered(request, answer);
  }

  private get timeoutMs(): number {
    return this.options.timeoutMs ?? limits.answerMs;
  }

  /** The attempts of one request. */
  protected newAttempts(startMs: number = this.options.clock.monotonicMs()): Attempts {
    return new Attempts(this.options.clock, startMs + this.timeoutMs);
  }

  /** The answer, or null: see the attempts' error. `stale`: any replica's, as it is. */
  protected async ask(
    question: QuestionOf<App>,
    attempts: Attempts,
    stale: boolean = false,
    made?: Made,
  ): Promise<AnswerOf<App> | null> {
    const { application } = this.language;
    const bytes = application.questions.pack(question);
    const attempt = (timeoutMs: number) => this.backend.query(bytes, stale, timeoutMs);
    const packed = await attempts.run(attempt, made?.answer);
    return packed === null ? null : application.decodeAnswer(packed) as AnyAnswer;
  }

  /** The items of all pages as one answer. Each page shows one moment of the state. */
  private async askPages(request: AnyRequest, attempts: Attempts): Promise<AnyAnswer> {
    const { page } = this.language.application.options.commands[request.op];
    const items: unknown[] = [];
    for (;;) {
      const question: AnyRequest = { op: request.op, ...page(request, items.at(-1)) };
      const answer: AnyAnswer = await this.ask(question, attempts);
      if (answer === null || !("items" in answer)) return answer;
      for (const item of answer.items) items.push(item);
      if (!answer.more) return { ...answer, items };
    }
  }

  private async change(
    request: AnyRequest,
    attempts: Attempts,
    made?: Made,
  ): Promise<Outcome<App>> {
    const { application } = this.language;
    // Under an id of the user's own an earlier call may have had the effect that this one had not.
    const given: string | null = request.requestId;
    // A replica that lags behind counts too few requests: then the application itself is asked.
    for (const fresh of [false, true]) {
      const first = fresh ? undefined : made;
      const requestId = first?.requestId ?? given ?? await this.newRequestId(attempts, fresh);
      if (requestId === null) break;
      const bytes = application.encodeChange(request, requestId);
      const attempt = (timeoutMs: number) => this.backend.command(bytes, timeoutMs);
      const packed = await attempts.run(attempt, first?.answer);
      const certain = attempts.certain && given === null;
      const answer: AnyAnswer = packed === null ? null : application.decodeAnswer(packed);
      const forgotten = isForgotten(answer);
      if (answer !== null && !forgotten) return this.answered(request, answer);
      if (!certain) {
        const { name } = application.options;
        const reason = forgotten ? `the ${name} no longer remembers that request` : attempts.reason;
        const message = `Cannot determine the outcome of ${this.textOf(request)}: ${reason}`;
        return failed({ op: request.op, code: "outcome_unknown", message, requestId });
      }
      if (!forgotten) break;
    }
    return this.notDone(request, attempts);
  }

  /**
   * An id with a ticket: the count of requests that the last answer brought. Before the first answer
   * the nearest replica is asked; a `fresh` count is that of the application itself.
   */
  private async newRequestId(attempts: Attempts, fresh: boolean): Promise<string | null> {
    const known = fresh ? null : this.knownRequestId();
    if (known !== null) return known;
    const question: AnyRequest = { op: "requests" };
    const answer: AnyAnswer = await this.ask(question, attempts, !fresh);
    if (answer === null) return null;
    attempts.forgetDoubt();
    return this.nextRequestId(answer.requests ?? 0);
  }

  /** A new id with the count of the last answer; null before the first. */
  private knownRequestId(): string | null {
    const { requests } = this.backend;
    return requests === null ? null : this.nextRequestId(requests);
  }

  private nextRequestId(requests: number): string {
    this.random ??= this.options.unique();
    this.ids += 1;
    return ticketedRequestId(requests, `${this.random}-${this.ids}`);
  }

  protected answered(request: AnyRequest, answer: AnyAnswer): Outcome<App> {
    const { answers, commands, reasonOf } = this.language.application.options;
    if (answers[answer.kind] === commands[request.op].answer) {
      return { ok: true, request, answer };
    }
    const isRefusal = answer.kind === "refused";
    const code: ErrorCode = isRefusal ? answer.code : "unsupported_version";
    const reason = isRefusal ? reasonOf(answer) : "the answer is of a kind not known here";
    const message = `Cannot ${this.textOf(request)}: ${reason}`;
    return failed({ op: request.op, code, message });
  }

  /** A request that certainly had no effect and will have none. */
  protected notDone(request: AnyRequest, { error, reason }: Attempts): Failed {
    const { op } = request;
    const code = error === null || error.retryable ? "unavailable" : error.code;
    // What the managing node says of members is a whole sentence.
    if (op === "member") return failed({ op, code, message: reason });
    const { undone } = this.language.application.options;
    const message = `Cannot ${this.textOf(request)}: ${undone?.text ?? ""}${reason}`;
    const leader = error?.leader === undefined ? {} : { leader: error.leader };
    return failed({ op, code: undone?.code ?? code, message, ...leader });
  }

  private textOf(request: AnyRequest): string {
    return this.language.commands[request.op].text(request);
  }
}

function isForgotten(answer: AnyAnswer): boolean {
  return answer?.code === "session_expired";
}
