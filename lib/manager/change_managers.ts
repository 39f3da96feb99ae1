/**
 * This module serves the request that adds, replaces or removes a manager while the cluster is
 * running. Any manager accepts the request.
 */

import { prefixed, token } from "../base/encoding/codec.ts";
import { toTrilogError } from "../base/errors.ts";
import {
  type MemberChange,
  memberChangeCodec,
  memberStateCodec,
} from "../consensus/node/protocol.ts";
import { serve } from "../protocol/calls.ts";
import { method } from "../protocol/method.ts";
import { STARTED } from "../protocol/users.ts";
import type { GatedContext } from "./gate.ts";
import { auditRequestId } from "./leadership.ts";
import { administrative, deduplicatedBy } from "../base/requests/effects.ts";
import { recordAuditEntries } from "./metadata/users.ts";

/**
 * Starts or continues a membership change, and returns the member's current state. The client
 * repeats the request with the same request id until the change is complete.
 */
export const changeManagersMethod = method(
  "manager.change_managers",
  administrative(deduplicatedBy("its request id, once the change is complete")),
  prefixed({ requestId: token }, memberChangeCodec),
  memberStateCodec,
);

/**
 * The time for which a departing manager keeps running. Brokers fetch the list of managers once per
 * second, so they have the new list before that manager stops.
 */
export const MANAGER_LIST_PROPAGATION_MS = 2_500;

export function serveManagerChanges({ rpc, machine, leadership, gate }: GatedContext): void {
  serve(rpc, changeManagersMethod, async ({ requestId, deadlineMs, ...change }, call) => {
    await leadership.barrier(call);
    gate.cluster(change, call);
    const action = auditTextOf(change);
    const isRemoval = change.action === "remove";
    // Earlier releases audit an addition as done when it is accepted, so its completion has its own id.
    const completionId = auditRequestId(call, action, isRemoval ? "done" : "complete", requestId);
    if (machine.state.requests.has(completionId)) return isRemoval ? "removed" : "voter";
    /** Records an outcome in the audit log once, however often the request is repeated. */
    const recordOutcome = async (outcome: string) => {
      if (!machine.state.requests.has(auditRequestId(call, action, outcome, requestId))) {
        await leadership.recordInAuditLog(call, action, outcome, requestId);
      }
    };
    try {
      const state = await leadership.node.membership.change(
        change,
        deadlineMs,
        call.signal,
        call.received,
      );
      await recordOutcome(isRemoval || state === "voter" ? "done" : STARTED);
      if (state === "voter") await leadership.run(recordAuditEntries, { acts: [] }, completionId);
      return state;
    } catch (thrown) {
      const { code, retryable } = toTrilogError(thrown);
      if (!retryable) await recordOutcome(code);
      throw thrown;
    }
  });
}

/** Describes a membership change for the audit log. */
function auditTextOf({ action, name, address, replaces }: MemberChange): string {
  const manager = address === null ? name : `${name} at ${address}`;
  return action === "replace"
    ? `replace manager ${replaces} with ${manager}`
    : `${action} manager ${manager}`;
}
