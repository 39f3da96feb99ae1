/** This module sends the operator's commands to the managers, and checks those that are refused. */

import type { Method } from "../../../../protocol/mod.ts";
import type { Call } from "../history.ts";
import type { MixWorld } from "../world.ts";

export const REQUEST_TIMEOUT_MS = 5_000;
export const RETRY_DELAY_MS = 200;

/** The kinds of the periods in which the operator repairs or rearranges the cluster. */
const PROCEDURES = ["recovery", "retire", "new_manager", "outage", "restore_queue"];

/** Returns whether the operator is in the middle of a procedure that must be completed. */
export function isOperatorBusy({ history, nowMs }: MixWorld): boolean {
  return history.periodsBetween(PROCEDURES, nowMs, nowMs).some(({ toMs }) => toMs === Infinity);
}

/** Records a call that `send` makes with a new request id, which the managers store if they apply it. */
export async function identifiedCall<Reply>(
  world: MixWorld,
  kind: string,
  subject: string,
  send: (requestId: string) => Promise<Reply>,
): Promise<Call<Reply>> {
  const { operator, deployment, judge } = world;
  const requestId = operator.client.newRequestId();
  const call = await operator.call({ kind, subject }, () => send(requestId));
  if (call.outcome !== "refused") return call;
  const check = () =>
    void judge.require(
      !deployment.metadata?.requests.has(requestId),
      "A refused call has no effect",
      () => `the managers applied ${kind} of ${subject}, which failed with ${call.error!.code}`,
    );
  check();
  world.finalChecks.push(check);
  return call;
}

/** Sends a command as `trilog` does, which retries for a few seconds. */
export function command<Request extends { readonly requestId: string }, Reply>(
  world: MixWorld,
  kind: string,
  subject: string,
  method: Method<Request, Reply>,
  fields: Omit<Request, "requestId">,
): Promise<Call<Reply>> {
  const { managers } = world.operator.client;
  const send = (requestId: string) =>
    managers.request(method, { requestId, ...fields } as Request, REQUEST_TIMEOUT_MS);
  return identifiedCall(world, kind, subject, send);
}

/** Repeats a command until it has succeeded, or has failed because its subject is gone. */
export async function insist(world: MixWorld, send: () => Promise<Call>, goneCode: string) {
  for (;; await world.operator.sleep(RETRY_DELAY_MS)) {
    const { outcome, error } = await send();
    if (outcome === "done" || error!.code === goneCode) return;
  }
}
