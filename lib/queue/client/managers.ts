/** Requests to the managers: to whichever of them answers, repeated until a deadline. */

import type { Clock } from "../../base/clock.ts";
import { type ErrorCode, toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { Random } from "../../base/prng.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import { Failures, stateOf } from "../../base/failures.ts";
import { gaveUp, refusal, resolvesWithin, Retry } from "../../base/retry.ts";
import { ClusterLoss } from "./cluster_loss.ts";
import { LeaderTracker } from "./leader_tracker.ts";
import { judgeFor, type ServerJudge } from "../protocol/calls.ts";
import type { Method } from "../protocol/method.ts";

/** Time for one attempt, in milliseconds: a manager that does not answer is left for another. */
const ATTEMPT_MS = 3_000;
/** A manager that has not answered for this long is not waited for alone: another is asked too. */
const HEDGE_MS = 300;

/** Refusals of a repeat that a change of users may have caused by itself. */
const LACKS_RIGHT: ReadonlySet<ErrorCode> = new Set(["unauthorized", "not_authorized"]);

/** A manager's name and address. */
export interface ManagerAddress {
  readonly id: string;
  readonly address: string;
}

/** A request as it travels. */
interface Sent {
  readonly name: string;
  readonly params: Packable;
  readonly judge: ServerJudge;
}

/** The end of one call. */
type Outcome =
  | { readonly address: string; readonly answer: Packable }
  | { readonly address: string; readonly error: TrilogError };

export class Managers {
  readonly loss: ClusterLoss;
  private readonly tracker: LeaderTracker;
  private readonly names = new Map<string, string>();

  /**
   * `bootstrap`: addresses of some managers; the others are learnt with the metadata. These stay
   * candidates for good: the metadata may be older than the addresses that the user gave.
   */
  constructor(
    private readonly caller: Caller,
    private readonly clock: Clock,
    random: Random,
    private readonly bootstrap: readonly string[],
  ) {
    this.tracker = new LeaderTracker(bootstrap, random, true);
    this.loss = new ClusterLoss(clock, () => this.tracker.candidates);
  }

  /** The managers are these now; the leading one first. */
  update(managers: readonly ManagerAddress[]): void {
    if (managers.length === 0) return;
    this.names.clear();
    for (const { id, address } of managers) this.names.set(address, id);
    const addresses = managers.map(({ address }) => address);
    this.tracker.update([...new Set([...addresses, ...this.bootstrap])], null);
  }

  /**
   * The answer to a request that may be repeated without harm (a read, or a change that carries a
   * request id). Rejects with a refusal, or after `deadlineMs` with `unavailable` or, where an
   * attempt may have changed something, `outcome_unknown`. `heldMs`: time for one attempt at a request
   * that a manager holds back; only a request that is answered at once is sent to a second manager
   * when the first takes long.
   */
  async request<Request, Answer>(
    method: Method<Request, Answer>,
    request: Request,
    deadlineMs: number,
    heldMs?: number,
  ): Promise<Answer> {
    const retry = new Retry(this.clock, this.clock.monotonicMs() + deadlineMs);
    const sent = {
      name: method.name,
      params: method.request.encode(request),
      judge: judgeFor(method, request),
    };
    const failures = new Failures();
    const otherServers = new Set<string>();
    let pauseMs: number | null = null;
    const ending = await retry.run(async (leftMs) => {
      const attemptMs = Math.ceil(Math.min(Math.max(1, leftMs), heldMs ?? ATTEMPT_MS));
      const outcomes = await this.attempt(sent, attemptMs, heldMs === undefined);
      for (const one of outcomes) this.loss.note(one.address, "error" in one ? one.error : null);
      const last = outcomes[outcomes.length - 1];
      if ("answer" in last) {
        this.tracker.succeeded(last.address);
        return last.answer;
      }
      let shortestMs = Infinity;
      pauseMs = null;
      for (const outcome of outcomes) {
        if ("answer" in outcome) continue;
        const { address } = outcome;
        const error = noManager(address, outcome.error);
        if (error !== outcome.error) otherServers.add(address);
        failures.note(address, this.names.get(address), error);
        retry.note(error);
        const advice = this.tracker.failed(address, error);
        if (advice.kind === "give_up") throw error;
        shortestMs = Math.min(shortestMs, advice.delayMs);
        if (otherServers.size === this.tracker.candidates.length) {
          const code = error.code === "unknown_method" ? "invalid_argument" : error.code;
          throw new TrilogError(code, error.message, { cause: error });
        }
      }
      pauseMs = shortestMs;
      throw last.error;
    }, () => pauseMs);
    if (ending.kind === "answered") return method.answer.decode(ending.answer, method.name);
    const inDoubt = retry.mayHaveHappened && !method.isRead;
    if (ending.kind === "refused") {
      const { error } = ending;
      const mayBeOwnDoing = inDoubt && method.changesUsers === true && LACKS_RIGHT.has(error.code);
      throw mayBeOwnDoing ? gaveUp(error, true) : refusal(error, inDoubt);
    }
    throw gaveUp(unreached(failures, ending.error!), inDoubt);
  }

  /**
   * One attempt at the present manager and, where that takes long and `hedged` allows it, one at
   * the next. The last outcome decides; those before it are failures or did not come.
   */
  private async attempt(
    { name, params, judge }: Sent,
    attemptMs: number,
    hedged: boolean,
  ): Promise<Outcome[]> {
    const aborted = new AbortController();
    const ask = async (address: string, deadlineMs: number): Promise<Outcome> => {
      const options = { deadlineMs, signal: aborted.signal, judge };
      try {
        return { address, answer: await this.caller.call(address, name, params, options) };
      } catch (thrown) {
        return { address, error: toTrilogError(thrown) };
      }
    };
    const { current, next } = this.tracker;
    const first = ask(current, attemptMs);
    if (!hedged || next === current || attemptMs <= HEDGE_MS) return [await first];
    if (await resolvesWithin(this.clock, HEDGE_MS, first)) return [await first];
    const second = ask(next, attemptMs - HEDGE_MS);
    const quicker = await Promise.race([first, second]);
    const decided = "answer" in quicker || !quicker.error.retryable ||
      (quicker.error.leader !== undefined && quicker.error.leader !== current);
    const outcomes = decided && quicker.address === next
      ? [late(current, name), quicker]
      : decided
      ? [quicker]
      : [quicker, await (quicker.address === next ? first : second)];
    aborted.abort();
    return outcomes;
  }
}

/** The outcome of a call that another manager's answer made superfluous. */
function late(address: string, name: string): Outcome {
  const message = `Cannot call ${name} at ${address}: no answer`;
  return { address, error: new TrilogError("deadline_exceeded", message) };
}

/** A server of another cluster may have taken one server's address: the others are still right. */
export function ofOneServer(address: string, error: TrilogError): TrilogError {
  if (error.code !== "wrong_cluster") return error;
  return passedOver(address, error, "it belongs to another cluster");
}

/** A server without the managers' methods is another kind of server. */
function noManager(address: string, error: TrilogError): TrilogError {
  if (error.code !== "unknown_method") return ofOneServer(address, error);
  return passedOver(address, error, `${stateOf(error)}, a manager is needed`);
}

function passedOver(address: string, error: TrilogError, state: string): TrilogError {
  const details = { retryable: true, answered: true, cause: error };
  return new TrilogError(error.code, `Cannot use ${address}: ${state}`, details);
}

/** A failure that says which managers are missing. */
function unreached(failures: Failures, last: TrilogError): TrilogError {
  const { silent, silentCount, answer, reason } = failures;
  if (silent === null && last.answered) return last;
  const verb = silentCount === 1 ? "does" : "do";
  const state = answer === null
    ? `no manager answers at ${silent} (${reason})`
    : answer.includes("not heard")
    ? `no manager quorum: ${answer}`
    : silent === null
    ? answer
    : `no manager quorum: ${silent} ${verb} not answer`;
  return new TrilogError(last.code, `Cannot reach the managers: ${state}`, { cause: last });
}
