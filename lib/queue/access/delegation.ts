/**
 * Requests that a server makes for a client of its own. The HTTP API and the Kafka gateway take a
 * client's request and pass it to the managers, which judge it by the client's rights and note it in
 * the audit log as the client's. Only servers of the cluster may name another caller.
 */

import * as t from "../../base/codec.ts";
import type { Principal } from "../../consensus/net/credentials.ts";
import type { Call, RpcServer } from "../../consensus/net/rpc.ts";
import { serve } from "../protocol/calls.ts";
import { type Asker, askerFields } from "../protocol/homes.ts";
import { type Method, method } from "../protocol/method.ts";

/** The way to the managers; `Managers` of `lib/queue/client/managers.ts` is one. */
export interface ManagerRequests {
  request<Request, Answer>(
    method: Method<Request, Answer>,
    request: Request,
    deadlineMs: number,
    heldMs?: number,
  ): Promise<Answer>;
}

/** For servers of the cluster only. */
export const delegatedMethod = method(
  "manager.delegated",
  t.record({
    ...askerFields,
    /** The method that the client's request is for, and its parameters as they travel. */
    method: t.token,
    params: t.packed,
  }),
  t.packed,
);

/** The managers as a client reaches them through this server. */
export function delegated(
  managers: ManagerRequests,
  principal: Principal,
  from: string,
): ManagerRequests {
  const asker = askerOf(principal, from);
  return {
    async request({ name, request: codec, answer }, request, deadlineMs, heldMs) {
      const params = codec.encode(request);
      const passed = { ...asker, method: name, params };
      const result = await managers.request(delegatedMethod, passed, deadlineMs, heldMs);
      return answer.decode(result, name);
    },
  };
}

/** The managers' end of that. */
export function serveDelegated(rpc: Pick<RpcServer, "handle" | "handler">): void {
  serve(rpc, delegatedMethod, ({ method, params, ...asker }, call: Call) => {
    const made = callOf(call, asker, method);
    return rpc.handler(method, made.principal)(params, made);
  }, "peers");
}

export function askerOf(principal: Principal, from: string): Asker {
  const { kind } = principal;
  return { kind, user: kind === "user" ? principal.name : "", from };
}

/** The call that a server makes for somebody: it is judged by the rights of that one. */
export function callOf(call: Call, { kind, user, from }: Asker, method: string): Call {
  const { caller, connection } = call;
  return {
    method,
    principal: kind === "user" ? { kind, name: user } : { kind },
    from,
    caller,
    connection,
    get deadlineMs() {
      return call.deadlineMs;
    },
    get signal() {
      return call.signal;
    },
  };
}

/** The call as that of whom a server of the cluster asks for; null: the caller asks for itself. */
export function speaking(call: Call, asker: Asker | null, method: string): Call {
  return asker !== null && call.principal.kind === "peer" ? callOf(call, asker, method) : call;
}
