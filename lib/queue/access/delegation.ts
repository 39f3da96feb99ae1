/**
 * Requests that a server makes for a client of its own. The HTTP API and the Kafka gateway take a
 * client's request and pass it to the managers, which judge it by the client's rights and note it in
 * the audit log as the client's. Requests about work groups go to brokers in the same way. Only a
 * caller that has all permissions may name another caller.
 */

import * as t from "../../base/codec.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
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

const delegatedRequest = t.record({
  ...askerFields,
  /** The method that the client's request is for, and its parameters as they travel. */
  method: t.token,
  params: t.packed,
});

/** For servers of the cluster only. */
export const delegatedMethod = method("manager.delegated", delegatedRequest, t.packed);

/**
 * The same at a broker. It changes no stored state, so it needs no feature level: brokers that know it
 * enforce it during an upgrade already.
 */
export const brokerDelegatedMethod = method("broker.delegated", delegatedRequest, t.packed);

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

/** The way to the partition leaders; `Client` of `lib/queue/client/client.ts` is one. */
interface Partitions<Bounds> {
  partitionRequest<Request extends Addressed, Answer>(
    topic: string,
    partition: number,
    method: Method<Request, Answer>,
    request: Omit<Request, keyof Addressed>,
    bounds: Bounds,
  ): Promise<Answer>;
}

/** The fields that name a partition in a request; the client fills them in. */
interface Addressed {
  readonly groupId: string;
  readonly epoch: number;
}

/** The partition leaders as a client reaches them through this server: they check its permissions. */
export function delegatedPartitions<Bounds>(
  queue: Partitions<Bounds>,
  principal: Principal,
  from: string,
): Partitions<Bounds> {
  const asker = askerOf(principal, from);
  return {
    async partitionRequest(topic, partition, method, request, bounds) {
      const send = (sent: typeof method) =>
        queue.partitionRequest(topic, partition, sent, request, bounds);
      // Every other caller that a gateway has admitted has all permissions.
      if (principal.kind !== "user") return await send(method);
      try {
        return await send(enveloped(method, asker));
      } catch (thrown) {
        if (toTrilogError(thrown).code !== "unknown_method") throw thrown;
        // The broker is of an earlier release, so only the gateway's own checks apply.
        return await send(method);
      }
    },
  };
}

/** A method that travels inside {@link brokerDelegatedMethod}; routing and retries stay the same. */
function enveloped<Request, Answer>(
  inner: Method<Request, Answer>,
  asker: Asker,
): Method<Request, Answer> {
  const { name, request: codec } = inner;
  const request: t.Codec<Request> = {
    encode: (value, ...reader) =>
      delegatedRequest.encode({ ...asker, method: name, params: codec.encode(value, ...reader) }),
    decode: (packed, thing) => codec.decode(delegatedRequest.decode(packed, thing).params, thing),
  };
  return { ...inner, name: brokerDelegatedMethod.name, request };
}

/**
 * The broker's end of that. The HTTP API connects with the clients' token, so holders of that token may
 * call it too. They can only give up permissions, because the request always runs as a user.
 */
export function serveBrokerDelegated(rpc: Pick<RpcServer, "handle" | "handler">): void {
  serve(rpc, brokerDelegatedMethod, ({ method, params, ...asker }, call: Call) => {
    const { kind } = call.principal;
    // A manager in the same process would write the named user into the audit log.
    const isOfBroker = /^(broker|groups)\./.test(method);
    if ((kind !== "peer" && kind !== "client") || asker.kind !== "user" || !isOfBroker) {
      const state = "it is for servers of the cluster only";
      throw new TrilogError("unauthorized", `Cannot call "${call.method}": ${state}`);
    }
    const made = callOf(call, asker, method);
    return rpc.handler(method, made.principal)(params, made);
  });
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
