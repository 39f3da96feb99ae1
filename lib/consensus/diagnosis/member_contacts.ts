/** This module contacts the members of one Raft group for a diagnosis. */

import { toTrilogError } from "../../base/errors.ts";
import { rejectionOf } from "../../base/tls_rejection.ts";
import { explainGroup, type NodeState } from "./group.ts";
import type { GroupFinding } from "./catalog.ts";

/** The time after which a bank or key-value node counts as unresponsive. */
const NODE_TIMEOUT_MS = 1_000;

/**
 * Diagnoses the Raft group of the node that returned `status`, by contacting each member directly.
 */
export async function explainMembers(
  status: NodeState,
  statusAt: (address: string, timeoutMs: number) => Promise<NodeState>,
): Promise<readonly GroupFinding[]> {
  const nodes = status.members.map(({ name, address }) =>
    statusAt(address, NODE_TIMEOUT_MS).then(
      (response) => ({ name, address, answer: response, failure: null }),
      (thrown) => {
        const { message, subcode } = toTrilogError(thrown);
        const failure = contactFailure(thrown) ?? message;
        return { name, address, answer: null, failure, isIsolated: subcode === "isolated" };
      },
    )
  );
  return explainGroup(status, await Promise.all(nodes));
}

/**
 * Returns the reason why a server did not respond, without the description of the request. Returns
 * null if the server responded, even with an error.
 */
export function contactFailure(thrown: unknown): string | null {
  const { answered, code, message } = toTrilogError(thrown);
  if (answered) return null;
  if (code === "deadline_exceeded") return "no answer within a second";
  const rejection = rejectionOf(thrown);
  if (rejection !== null) return `its certificate is rejected, because ${rejection.reason}`;
  return /[^:]*$/.exec(message)![0].trim().replace(/ \(os error \d+\)$/, "");
}
