/** How managers are added, replaced and removed while they run: a request to any of them. */

import { preceded, token } from "../../base/codec.ts";
import { toTrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import {
  type MemberChange,
  memberChangeCodec,
  memberStateCodec,
} from "../../consensus/node/protocol.ts";
import { serve } from "../protocol/calls.ts";
import { method } from "../protocol/method.ts";
import type { GatedContext } from "./gate.ts";

/**
 * Answers what the member is by then; repeated, with the same request id, until it is what was asked
 * for.
 */
export const changeManagersMethod = method(
  "manager.change_managers",
  preceded({ requestId: token }, memberChangeCodec),
  memberStateCodec,
);

/** Brokers ask for the managers once a second: the old one stays until they have the new list. */
export const LEARN_MS = 2_500;

export function serveManagerChanges({ rpc, machine, leadership, gate }: GatedContext): void {
  serve(rpc, changeManagersMethod, async ({ requestId, deadlineMs, ...change }, call) => {
    await leadership.rightsKnown(call);
    gate.cluster(change, call);
    /** Each outcome of a request is noted once, however often the request is repeated. */
    const note = async (outcome: string) => {
      const id = `${outcome}-${requestId}`.slice(0, limits.nameCharacters);
      if (!machine.state.requests.has(id)) await leadership.note(call, actOf(change), outcome, id);
    };
    try {
      const state = await leadership.node.membership.change(change, deadlineMs, call.signal);
      await note("done");
      return state;
    } catch (thrown) {
      const { code, retryable } = toTrilogError(thrown);
      if (!retryable) await note(code);
      throw thrown;
    }
  });
}

/** For the audit log. */
function actOf({ action, name, address, replaces }: MemberChange): string {
  const manager = address === null ? name : `${name} at ${address}`;
  return action === "replace"
    ? `replace manager ${replaces} with ${manager}`
    : `${action} manager ${manager}`;
}
