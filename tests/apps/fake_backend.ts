/**
 * This helper provides a fake backend for the clients of both applications, whose calls fail on
 * demand.
 */

import { assertEquals } from "@std/assert";
import type { AnyApplication } from "../../lib/apps/replicated_app/application.ts";
import { sleep } from "../../lib/base/time/clock.ts";
import { type ErrorCode, TrilogError } from "../../lib/base/errors.ts";
import type { Packable } from "../../lib/base/encoding/msgpack.ts";
import type { Backend } from "../../lib/consensus/node/backends.ts";
import type { MemberChange, MemberState, NodeStatus } from "../../lib/consensus/node/protocol.ts";
import { STATUS } from "../consensus/node/node_status.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import type { Bank } from "./bank/bank.ts";
import type { Store } from "./kv/store.ts";

/**
 * The outcome of one call. It can succeed, fail before or after the state machine applied it, or
 * hang. With `slow`, the error arrives only at the timeout.
 */
export type CallOutcome =
  | "ok"
  | { readonly before: ErrorCode; readonly slow?: true }
  | { readonly after: ErrorCode }
  | "hangs before"
  | "hangs after";

/** Returns the same outcome for every attempt that fits into the timeout. */
export function always(outcome: CallOutcome): CallOutcome[] {
  return Array.from({ length: 1_000 }, () => outcome);
}

export class FakeBackend implements Backend {
  readonly clock = new VirtualClock();
  /** The outcomes of the next calls. Further calls succeed. */
  commandOutcomes: CallOutcome[] = [];
  queryOutcomes: CallOutcome[] = [];
  readonly commands: string[] = [];
  stale = 0;
  readonly removed = new Set<string>();
  /** Whether the nearest replica lags so far that it reports no requests. */
  lags = false;
  calls = 0;
  /** The request count from the last response, or null before the first. */
  requests: number | null = null;

  constructor(private readonly app: AnyApplication, private readonly state: Bank | Store) {}

  command(command: Uint8Array, timeoutMs: number): Promise<Packable> {
    this.commands.push(this.app.decodeCommand(command)!.requestId as string);
    const outcome = this.commandOutcomes.shift() ?? "ok";
    return this.simulateCall(outcome, timeoutMs, () => this.state.applyBytes(command));
  }

  query(query: Uint8Array, stale: boolean, timeoutMs: number): Promise<Packable> {
    if (stale) this.stale += 1;
    const outcome = stale ? "ok" : this.queryOutcomes.shift() ?? "ok";
    if (stale) {
      assertEquals(this.app.decodeQuery(query)!.op, "requests", "only counts are old");
    }
    if (stale && this.lags) {
      this.requests = 0;
      return Promise.resolve(this.app.responses.encode({ kind: "requests", requests: 0 }));
    }
    return this.simulateCall(outcome, timeoutMs, () => this.state.machine.query(query));
  }

  status(timeoutMs: number): Promise<NodeStatus> {
    return this.simulateCall(this.queryOutcomes.shift() ?? "ok", timeoutMs, () => STATUS);
  }

  statusAt(): Promise<NodeStatus> {
    return Promise.resolve(STATUS);
  }

  changeMember(change: MemberChange, timeoutMs: number): Promise<MemberState> {
    if (change.action === "remove" && this.removed.has(change.name)) {
      const error = new TrilogError(
        "invalid_membership",
        "Cannot remove: no member has that name",
        { subcode: "member_absent" },
      );
      return Promise.reject(error);
    }
    const outcome = this.commandOutcomes.shift() ?? "ok";
    return this.simulateCall(outcome, timeoutMs, () => {
      if (change.action === "add") return "invited";
      this.removed.add(change.name);
      return "removed";
    });
  }

  private async simulateCall<T>(outcome: CallOutcome, timeoutMs: number, run: () => T): Promise<T> {
    this.calls += 1;
    await sleep(this.clock, 1);
    if (outcome === "ok") {
      const answer = run();
      if (!this.lags) this.requests = this.state.machine.requestsSeen;
      return answer;
    }
    if (outcome === "hangs after") run();
    if (typeof outcome === "string") {
      await sleep(this.clock, timeoutMs - 1);
      throw new TrilogError("deadline_exceeded", "Cannot do it: no answer in time");
    }
    if ("after" in outcome) run();
    if ("slow" in outcome) await sleep(this.clock, timeoutMs - 1);
    const code = "after" in outcome ? outcome.after : outcome.before;
    throw new TrilogError(code, "Cannot do it: told so", { leader: "h:9" });
  }
}
