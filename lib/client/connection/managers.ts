/**
 * This module sends requests to the managers. It tries one manager after another until a deadline.
 */

import type { Clock } from "../../base/time/clock.ts";
import { sentenceOf, toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { Random } from "../../base/prng.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import { errorReason, ServerFailures } from "../../base/async/failures.ts";
import { resolvesWithin, Retry } from "../../base/async/retry.ts";
import { ClusterLoss } from "./cluster_loss.ts";
import { Fallbacks } from "./fallbacks.ts";
import { ClusterRestoredError, type Succession } from "./succession.ts";
import { failureOf, isConclusive } from "./unknown_outcomes.ts";
import { LeaderTracker } from "./leader_tracker.ts";
import { callEncoded, type Calls } from "../../protocol/calls.ts";
import {
  COORDINATOR_TOPIC,
  metadataUpdateMethod,
  type MetadataUpdateRequest,
} from "../../protocol/mod.ts";
import type { Method } from "../../protocol/method.ts";
import { RequestAttempts } from "./request_attempts.ts";
import type { ReceivedRequest } from "../../base/requests/received_request.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";

/** The timeout of one attempt, in milliseconds, after which another manager is tried. */
const ATTEMPT_TIMEOUT_MS = 3_000;
/** If a manager has not responded after this time, the request is also sent to a second manager. */
const HEDGE_MS = 300;
/** How long a refusal waits for the other manager, whose response decides whether it is final. */
const SECOND_OPINION_MS = 1_000;

/** A manager's name and address. */
export interface ManagerAddress {
  readonly id: string;
  readonly address: string;
}

/** The result of one call. */
type Outcome =
  | { readonly address: string; readonly answer: Packable }
  | { readonly address: string; readonly error: TrilogError };

export class Managers {
  readonly loss: ClusterLoss;
  private readonly tracker: LeaderTracker;
  /** The failures of the request that has failed last, until a manager responds. */
  private lastFailures: ServerFailures | null = null;
  private readonly names = new Map<string, string>();

  /**
   * `bootstrap` lists the addresses of some managers, and the other managers are discovered from
   * metadata. The bootstrap addresses always remain candidates, because the metadata may be older
   * than the bootstrap list. Servers pass no `fallbacks`, because their lists are never a default.
   */
  constructor(
    private readonly caller: Caller,
    private readonly clock: Clock,
    random: Random,
    readonly bootstrap: readonly string[],
    private readonly succession: Succession | null = null,
    private readonly fallbacks: Fallbacks = new Fallbacks([]),
  ) {
    this.tracker = new LeaderTracker(bootstrap, random, true);
    this.loss = new ClusterLoss(clock, () => this.tracker.candidates);
  }

  /**
   * Why no manager has served a request lately, or null. It is for a caller that stops waiting for a
   * request before the request itself fails.
   */
  get silence(): Text | null {
    return this.lastFailures && (this.lastFailures.lastResponse ?? silenceOf(this.lastFailures));
  }

  /** Replaces the list of managers. The leader comes first. */
  update(managers: readonly ManagerAddress[]): void {
    if (managers.length === 0) return;
    this.names.clear();
    for (const { id, address } of managers) this.names.set(address, id);
    const addresses = managers.map(({ address }) => address);
    for (const address of addresses) this.fallbacks.confirm(address);
    this.tracker.update([...new Set([...addresses, ...this.bootstrap])], null);
  }

  /**
   * Sends an idempotent request (a read, or a change with a request id) and returns the response.
   * Rejects if the request is refused. After `deadlineMs` it rejects with `unavailable`, or with
   * `outcome_unknown` if an attempt may have taken effect. A refusal after such an attempt is
   * `outcome_unknown` too, unless the method declares it conclusive. `longPollMs` is the timeout of one attempt
   * at a long-poll request. Long polls are never hedged to a second manager. An attempt whose bytes
   * are moving may outlast both, but not the monotonic time `latestMs`.
   */
  async request<Request, Result>(
    method: Method<Request, Result>,
    request: Request,
    deadlineMs: number,
    longPollMs?: number,
    origin?: ReceivedRequest,
    latestMs?: number,
  ): Promise<Result> {
    const retry = new Retry(this.clock, this.clock.monotonicMs() + deadlineMs);
    const isHedged = longPollMs === undefined;
    const failures = new ServerFailures();
    const unusableAddresses = new Set<string>();
    let delayMs: number | null = null;
    const attempts = new RequestAttempts(method.effect, retry, origin);
    const result = await retry.run(async (remainingMs) => {
      const attemptMs = Math.ceil(
        Math.min(Math.max(1, remainingMs), longPollMs ?? ATTEMPT_TIMEOUT_MS),
      );
      const outcomes = await this.attempt(
        method,
        request,
        attemptMs,
        isHedged,
        retry,
        attempts,
        latestMs,
      );
      for (const outcome of outcomes) {
        if ("error" in outcome) retry.recordFailure(outcome.error);
        this.loss.recordOutcome(outcome.address, "error" in outcome ? outcome.error : null);
      }
      const last = outcomes[outcomes.length - 1];
      if ("answer" in last) {
        this.tracker.succeeded(last.address);
        this.lastFailures = null;
        return last.answer;
      }
      let shortestDelayMs = Infinity;
      delayMs = null;
      for (const outcome of outcomes) {
        if ("answer" in outcome) continue;
        const { address } = outcome;
        const error = retryableIfNotManager(address, outcome.error);
        if (error !== outcome.error) unusableAddresses.add(address);
        failures.record(address, this.names.get(address), error);
        this.lastFailures = failures;
        const decision = this.tracker.failed(address, error);
        if (decision.kind === "give_up") throw error;
        shortestDelayMs = Math.min(shortestDelayMs, decision.delayMs);
        if (unusableAddresses.size === this.tracker.candidates.length) {
          const code = error.code === "unknown_method" ? "invalid_argument" : error.code;
          throw new TrilogError(code, sentenceOf(error), { cause: error });
        }
      }
      delayMs = shortestDelayMs;
      throw last.error;
    }, () => delayMs);
    if (result.kind === "answered") return method.answer.decode(result.response, method.name);
    const error = result.kind === "refused" ? result.error : this.fallbacks.explain(
      unreachableError(failures, result.error!, this.fallbacks.areGuesses),
    );
    const failure = failureOf({ kind: result.kind, error }, method, retry.mayHaveHappened);
    if (this.succession === null || this.loss.errorAfter(error) === null) throw failure;
    throw await this.succession.errorFor(failure);
  }

  /**
   * Sends the request to the current manager. If `hedged` is true and that manager is slow, the
   * request is also sent to the next manager. The last outcome in the returned list is the result
   * of the attempt. Any earlier one is a failure or a timeout.
   */
  private async attempt<Request>(
    method: Method<Request, unknown>,
    request: Request,
    attemptMs: number,
    hedged: boolean,
    retry: Retry,
    attempts: RequestAttempts,
    latestMs: number | undefined,
  ): Promise<Outcome[]> {
    const aborted = new AbortController();
    const unsent = new Set<string>();
    const calls: Calls = {
      call: (address, name, params, options) =>
        this.caller.call(address, name, params, {
          ...options,
          latestMs,
          isPublic: isDiscovery(method, request),
          signal: aborted.signal,
          onCancelledUnsent: () => unsent.add(address),
        }),
    };
    const callManager = async (address: string, deadlineMs: number): Promise<Outcome> => {
      try {
        if (this.fallbacks.needsCheck(address)) {
          unsent.add(address);
          await this.fallbacks.check(calls, address, deadlineMs);
          unsent.delete(address);
        }
        const held = attempts.admit();
        if (held !== null) await held;
        const call = callEncoded(calls, address, method, request, deadlineMs, attempts.next());
        return { address, answer: await call };
      } catch (thrown) {
        return { address, error: toTrilogError(thrown) };
      }
    };
    const { current, next } = this.tracker;
    const first = callManager(current, attemptMs);
    if (!hedged || next === current || attemptMs <= HEDGE_MS) return [await first];
    if (await resolvesWithin(this.clock, HEDGE_MS, first)) return [await first];
    const second = callManager(next, attemptMs - HEDGE_MS);
    const firstOutcome = await Promise.race([first, second]);
    const other = firstOutcome.address === next ? first : second;
    const isRefusal = "error" in firstOutcome && !firstOutcome.error.retryable;
    if (isRefusal && !isConclusive(firstOutcome.error, method)) {
      if (await resolvesWithin(this.clock, SECOND_OPINION_MS, other)) {
        const otherOutcome = await other;
        return "answer" in otherOutcome ? [otherOutcome] : [otherOutcome, firstOutcome];
      }
    }
    const isDecisive = "answer" in firstOutcome || isRefusal ||
      (firstOutcome.error.leader !== undefined && firstOutcome.error.leader !== current);
    if (!isDecisive) {
      // The other manager may be silent, while this one is about to learn of a new leader.
      const mayRepeat = method.isRead && "error" in firstOutcome && firstOutcome.error.answered &&
        firstOutcome.error.code !== "overloaded";
      const outcome = mayRepeat
        ? await this.repeatBeside(other, () => callManager(firstOutcome.address, attemptMs))
        : await other;
      aborted.abort();
      return [firstOutcome, outcome];
    }
    aborted.abort();
    const abandoned = (address: string) =>
      abandonedOutcome(address, method.name, !unsent.has(address));
    if (firstOutcome.address === next) return [abandoned(current), firstOutcome];
    // The second request may still take effect, although its manager has had no time to respond.
    retry.recordFailure(abandoned(next).error);
    return [firstOutcome];
  }

  /** Repeats a read until it succeeds, or until the `pending` call has ended. */
  private async repeatBeside(
    pending: Promise<Outcome>,
    read: () => Promise<Outcome>,
  ): Promise<Outcome> {
    while (!await resolvesWithin(this.clock, HEDGE_MS, pending)) {
      const outcome = await Promise.race([pending, read()]);
      if ("answer" in outcome) return outcome;
    }
    return await pending;
  }
}

/** Whether a request asks only for the servers and the coordinators, and so reveals no name. */
function isDiscovery({ name }: { readonly name: string }, request: unknown): boolean {
  if (name !== metadataUpdateMethod.name) return false;
  const { topics } = request as MetadataUpdateRequest;
  return topics.length === 1 && topics[0] === COORDINATOR_TOPIC;
}

/**
 * Returns the outcome for a call that was abandoned because another manager responded first. A call
 * that was still waiting for its connection cannot take effect.
 */
function abandonedOutcome(
  address: string,
  name: string,
  wasSent: boolean,
): Outcome & { error: TrilogError } {
  const message = `Cannot call ${name} at ${address}: no answer`;
  return {
    address,
    error: new TrilogError(wasSent ? "deadline_exceeded" : "unavailable", message),
  };
}

/**
 * Makes a `wrong_cluster` error retryable, because another cluster may have taken over only this
 * one address.
 */
export function retryableIfWrongCluster(address: string, error: TrilogError): TrilogError {
  if (error.code !== "wrong_cluster" || error instanceof ClusterRestoredError) return error;
  return skipServerError(address, error, "it belongs to another cluster");
}

/** Makes an `unknown_method` error retryable, because it means that the server is not a manager. */
function retryableIfNotManager(address: string, error: TrilogError): TrilogError {
  if (error.code !== "unknown_method") return retryableIfWrongCluster(address, error);
  return skipServerError(address, error, `${errorReason(error)}, a manager is needed`);
}

function skipServerError(address: string, error: TrilogError, reason: string): TrilogError {
  const details = { retryable: true, answered: true, cause: error };
  return new TrilogError(error.code, `Cannot use ${address}: ${reason}`, details);
}

/** Returns an error that lists the unreachable managers. Guessed ones may never have existed. */
function unreachableError(
  failures: ServerFailures,
  last: TrilogError,
  areGuessed: boolean,
): TrilogError {
  const { unresponsive, unresponsiveCount, lastResponse, closedClusterError } = failures;
  if (closedClusterError !== undefined) return closedClusterError;
  if (unresponsive === null && last.answered) return last;
  const verb = unresponsiveCount === 1 ? "does" : "do";
  const state = lastResponse === null
    ? silenceOf(failures)
    : failures.namesMissingVoters
    ? sentence`no manager quorum: ${lastResponse}`
    : unresponsive === null
    ? lastResponse
    : failures.haveMostResponded || areGuessed
    ? sentence`${lastResponse}; ${unresponsive} ${verb} not answer`
    : `no manager quorum: ${unresponsive} ${verb} not answer`;
  const message = sentence`Cannot reach the managers: ${state}`;
  return new TrilogError(last.code, message, { cause: last });
}

function silenceOf({ unresponsive, reason }: ServerFailures): Text {
  return sentence`no manager answers at ${unresponsive} (${reason})`;
}
