/** PURE. This module declares the effects of a node's methods, which have no typed declarations. */

import {
  administrative,
  deduplicatedBy,
  type Effect,
  fencedBy,
  harmlessBecause,
  READ,
  unprotected,
} from "../../base/requests/effects.ts";

export const MACHINE_COMMAND: Effect = deduplicatedBy("the request id or session in its command");

export const NODE_EFFECTS: Readonly<Record<string, Effect>> = {
  "node.hello": harmlessBecause("it matters only until the cluster has formed"),
  "node.prepare": harmlessBecause("it matters only until the cluster has formed"),
  "node.recall": harmlessBecause(
    "it affects only a node that is empty, or alone in another cluster",
  ),
  "node.join": fencedBy("the identity of the replica"),
  "node.member": administrative(unprotected("a copy repeats the change")),
  "group.propose": MACHINE_COMMAND,
  "group.commands": MACHINE_COMMAND,
  "group.queries": READ,
  "group.level": harmlessBecause("the change cannot be reversed"),
  "group.status": READ,
};
