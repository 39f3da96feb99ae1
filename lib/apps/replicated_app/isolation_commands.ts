/**
 * This module declares `isolate` and `heal`. They have no remote method, so only the prompt of a node
 * can run them, and only for that node.
 */

import { TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import type { Isolation } from "../../consensus/net/isolation.ts";
import { type ParsedArgs, usageError } from "./command.ts";

export type IsolationRequest =
  | { readonly op: "isolate"; readonly nodes: readonly string[] }
  | { readonly op: "heal" };

export interface IsolationResponse {
  readonly kind: "isolation";
  /** The other nodes that this node is cut off from. */
  readonly from: readonly string[];
}

/** The node in whose process a prompt runs. */
export interface OwnNode {
  /** Returns what to add to the error of a command that has found no majority, if anything. */
  readonly outageAdvice?: () => string | null;
  readonly isolation: Isolation;
  /** Returns the names of the nodes that this node knows, including its own. */
  names(): readonly string[];
}

const json = ({ from }: IsolationResponse) => ({ isolatedFrom: from });

export const isolate = {
  usage: "isolate [NODE...]",
  summary: "at a node's prompt: cut it off from these nodes, or from all others",
  read: ({ args }: ParsedArgs) => ({ nodes: args }),
  text: () => "isolate this node",
  response: {
    view: {
      lines: ({ from }: IsolationResponse) => [`isolated from ${from.join(", ") || "new nodes"}`],
      json,
    },
  },
};

export const heal = {
  usage: "heal",
  summary: "at a node's prompt: undo its isolate",
  read: () => ({}),
  text: () => "heal the partition",
  response: { view: { lines: () => ["healed"], json } },
};

/** Runs a request. Throws, and changes nothing, if there is no own node or a name is wrong. */
export function changeIsolation(request: IsolationRequest, node?: OwnNode): IsolationResponse {
  if (node === undefined) {
    const reason = "a client cannot send it. Type it at the prompt of the node itself";
    throw new TrilogError("unknown_command", `Cannot run ${request.op}: ${reason}`);
  }
  const { isolation } = node;
  const others = [...new Set(node.names())].filter((name) => name !== isolation.self).sort();
  if (request.op === "heal") isolation.heal();
  else {
    const wrong = request.nodes.find((name) => !others.includes(name));
    if (wrong !== undefined) {
      const advice = others.length > 0
        ? `; name some of ${others.join(", ")}, or none for all`
        : "";
      throw usageError("isolate", `${visible(wrong)} is not one of the other nodes${advice}`);
    }
    isolation.isolate(request.nodes);
  }
  return { kind: "isolation", from: others.filter((name) => isolation.blocks(name)) };
}
