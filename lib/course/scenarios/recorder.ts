/**
 * This module records the externally visible behaviour of a scenario's servers, so that the lab's
 * page can replay a failure.
 */

import { displayText } from "../../base/encoding/bytes.ts";
import type { ApplyMessage, Peer } from "../../consensus/embedded/mod.ts";
import { readableText } from "../lab/engine/recording.ts";
import type {
  RecordedCall,
  RecordedCommand,
  RecordedEvent,
  RecordedLine,
  RecordedState,
  Recording,
} from "../../verify/failure/recording.ts";

/**
 * Only the most recent calls and output lines are retained, because the cause of a failure is
 * usually shortly before the failure.
 */
const MAX_CALLS = 6_000;
const MAX_PRINTED_LINES = 2_000;
const MAX_LINE_CHARACTERS = 300;

/**
 * The time and stack trace of a server's call to one of its dependencies, such as its clock or
 * persister.
 */
interface DependencyCall {
  readonly atMs: number;
  stackTrace: Error | null;
}

export class Recorder {
  private readonly states: RecordedState[] = [];
  private readonly applied: RecordedCommand[] = [];
  private readonly calls: RecordedCall[] = [];
  private readonly lastStates = new Map<number, string>();
  private readonly lines: RecordedLine[] = [];
  /**
   * `lastCalls` holds the last dependency call of each server. `handlerCalls` holds the last dependency call
   * that each server made while it handled its most recent request.
   */
  private readonly lastCalls = new Map<number, DependencyCall>();
  private readonly handlerCalls = new Map<number, DependencyCall>();
  /**
   * The entries of `handlerCalls`, keyed by server and request. Each is kept until the caller receives
   * the response.
   */
  private readonly handlerCallsByRequest = new Map<string, DependencyCall>();
  private readonly stackTraces = new WeakMap<RecordedEvent, Error | null>();

  constructor(private readonly nowMs: () => number) {}

  /** Wraps a peer so that every call is recorded. The responses are passed through unchanged. */
  wrapPeer(peer: Peer, from: number, to: number): Peer {
    if (from === to) return peer;
    return {
      call: (request) => {
        const sentMs = this.nowMs();
        const answer = peer.call(request);
        const recordCall = (bytes: Uint8Array | null) => {
          const call = {
            from,
            to,
            sentMs,
            endedMs: this.nowMs(),
            request: readableText(request),
            answer: bytes === null ? null : readableText(bytes),
          };
          const key = `${to} ${call.request}`;
          this.stackTraces.set(call, this.handlerCallsByRequest.get(key)?.stackTrace ?? null);
          this.handlerCallsByRequest.delete(key);
          this.calls.push(call);
          if (this.calls.length > MAX_CALLS) this.calls.shift();
        };
        // A request whose handler throws was still sent, so it is recorded without a response.
        answer.then(recordCall, () => recordCall(null));
        return answer;
      },
    };
  }

  /** Wraps a dependency of a server so that the stack trace of each method call is recorded. */
  wrapDependency<T extends object>(dependency: T, server: number): T {
    return new Proxy(dependency, {
      get: (target, name) => {
        const member = Reflect.get(target, name);
        if (typeof member !== "function") return member;
        return (...args: unknown[]) => {
          const dependencyCall = { atMs: this.nowMs(), stackTrace: new Error() };
          this.lastCalls.set(server, dependencyCall);
          const handlerCalls = this.handlerCalls.get(server);
          if (handlerCalls?.atMs === dependencyCall.atMs) {
            handlerCalls.stackTrace = dependencyCall.stackTrace;
          }
          return member.apply(target, args);
        };
      },
    });
  }

  recordRequest(server: number, request: Uint8Array): void {
    const dependencyCall = { atMs: this.nowMs(), stackTrace: null };
    this.handlerCalls.set(server, dependencyCall);
    this.handlerCallsByRequest.set(`${server} ${readableText(request)}`, dependencyCall);
  }

  printed(text: string): void {
    this.lines.push({ atMs: this.nowMs(), text: text.slice(0, MAX_LINE_CHARACTERS) });
    if (this.lines.length > MAX_PRINTED_LINES) this.lines.shift();
  }

  /**
   * Returns the stack trace at which a server responded, applied a command or changed its state, or
   * null if none was captured.
   */
  stackAt(event: RecordedEvent): string | null {
    return this.stackTraces.get(event)?.stack ?? null;
  }

  recordStart(server: number): void {
    this.applied.push({ atMs: this.nowMs(), server, index: 0, term: 0, text: "" });
  }

  recordApply(server: number, message: ApplyMessage): void {
    const { index, term } = message;
    const text = message.kind === "snapshot"
      ? "snapshot"
      : displayText(message.command).slice(0, 60);
    const command = { atMs: this.nowMs(), server, index, term, text };
    this.applied.push(command);
    this.stackTraces.set(command, new Error());
  }

  /** Records the current state of a server, if it has changed. */
  recordState(state: Omit<RecordedState, "atMs">): void {
    const text = JSON.stringify(state);
    if (this.lastStates.get(state.server) === text) return;
    this.lastStates.set(state.server, text);
    const recorded = { atMs: this.nowMs(), ...state };
    this.states.push(recorded);
    const dependencyCall = this.lastCalls.get(state.server);
    if (dependencyCall?.atMs === recorded.atMs) {
      this.stackTraces.set(recorded, dependencyCall.stackTrace);
    }
  }

  recording(title: string, failure: string): Recording {
    const { states, applied, calls, lines: printed } = this;
    // A server whose `getState` throws has started but has no recorded state.
    const startedServers = new Set(applied.map(({ server }) => server));
    const servers = Math.max(0, ...startedServers, ...this.lastStates.keys()) + 1;
    return { title, failure, endMs: this.nowMs(), servers, states, applied, calls, printed };
  }
}
