/** A backend for the clients of both applications, whose calls fail as a test asks. */

import { assertEquals } from "@std/assert";
import type { AnyApplication } from "../../lib/apps/replicated_app/application.ts";
import { sleep } from "../../lib/base/clock.ts";
import { type ErrorCode, TrilogError } from "../../lib/base/errors.ts";
import type { Packable } from "../../lib/base/msgpack.ts";
import type { Backend } from "../../lib/consensus/node/backends.ts";
import type { MemberChange, MemberState, NodeStatus } from "../../lib/consensus/node/protocol.ts";
import { STATUS } from "../consensus/node/node_status.ts";
import { VirtualClock } from "../virtual_time.ts";
import type { Bank } from "./bank/bank.ts";
import type { Store } from "./kv/store.ts";

/**
 * What happens to one call: nothing bad, an error before or after the machine took it ("slow": when
 * the time is up), or silence until then.
 */
export type Fate =
  | "ok"
  | { readonly before: ErrorCode; readonly slow?: true }
  | { readonly after: ErrorCode }
  | "hangs before"
  | "hangs after";

/** A fate for every try that fits into the promised time. */
export function always(fate: Fate): Fate[] {
  return Array.from({ length: 1_000 }, () => fate);
}

export class Line implements Backend {
  readonly clock = new VirtualClock();
  /** Calls beyond these lists go well. */
  commandFates: Fate[] = [];
  queryFates: Fate[] = [];
  readonly commands: string[] = [];
  stale = 0;
  readonly removed = new Set<string>();
  /** The nearest replica knows of no request at all. */
  lags = false;
  calls = 0;
  /** As the last answer said; null until one came. */
  requests: number | null = null;

  constructor(private readonly app: AnyApplication, private readonly state: Bank | Store) {}

  command(command: Uint8Array, timeoutMs: number): Promise<Packable> {
    this.commands.push(this.app.decodeCommand(command)!.requestId as string);
    const fate = this.commandFates.shift() ?? "ok";
    return this.suffer(fate, timeoutMs, () => this.state.applyBytes(command));
  }

  query(question: Uint8Array, stale: boolean, timeoutMs: number): Promise<Packable> {
    if (stale) this.stale += 1;
    const fate = stale ? "ok" : this.queryFates.shift() ?? "ok";
    if (stale) {
      assertEquals(this.app.decodeQuestion(question)!.op, "requests", "only counts are old");
    }
    if (stale && this.lags) {
      this.requests = 0;
      return Promise.resolve(this.app.answers.encode({ kind: "requests", requests: 0 }));
    }
    return this.suffer(fate, timeoutMs, () => this.state.machine.query(question));
  }

  status(timeoutMs: number): Promise<NodeStatus> {
    return this.suffer(this.queryFates.shift() ?? "ok", timeoutMs, () => STATUS);
  }

  statusAt(): Promise<NodeStatus> {
    return Promise.resolve(STATUS);
  }

  changeMember(change: MemberChange, timeoutMs: number): Promise<MemberState> {
    if (change.action === "remove" && this.removed.has(change.name)) {
      const error = new TrilogError("invalid_membership", "Cannot remove: no member has that name");
      return Promise.reject(error);
    }
    const fate = this.commandFates.shift() ?? "ok";
    return this.suffer(fate, timeoutMs, () => {
      if (change.action === "add") return "invited";
      this.removed.add(change.name);
      return "removed";
    });
  }

  private async suffer<T>(fate: Fate, timeoutMs: number, run: () => T): Promise<T> {
    this.calls += 1;
    await sleep(this.clock, 1);
    if (fate === "ok") {
      const answer = run();
      if (!this.lags) this.requests = this.state.machine.requestsSeen;
      return answer;
    }
    if (fate === "hangs after") run();
    if (typeof fate === "string") {
      await sleep(this.clock, timeoutMs - 1);
      throw new TrilogError("deadline_exceeded", "Cannot do it: no answer in time");
    }
    if ("after" in fate) run();
    if ("slow" in fate) await sleep(this.clock, timeoutMs - 1);
    const code = "after" in fate ? fate.after : fate.before;
    throw new TrilogError(code, "Cannot do it: told so", { leader: "h:9" });
  }
}
