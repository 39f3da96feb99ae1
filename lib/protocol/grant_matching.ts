/** PURE. Servers and clients decide by the same rule whether grants give a permission for a topic. */

import { COORDINATOR_TOPIC } from "./jobs/work.ts";
import { type Grant, isKeyGrant, type Permission } from "./users.ts";

/** Stands for the whole cluster in a permission check. No topic can have this name. */
export const CLUSTER = "*";
/**
 * Stands for the topic in a permission check that passes if the caller has the permission for at
 * least one topic.
 */
export const ANY_TOPIC = "any topic";

export function grantsAllow(
  grants: readonly Grant[],
  permission: Permission,
  topic: string,
): boolean {
  return grants.some((grant) =>
    includes(grant.right, permission) && !isKeyGrant(grant) && covers(grant.topics, topic)
  );
}

function includes(granted: Permission, needed: Permission): boolean {
  return granted === needed || granted === "admin" ||
    (granted === "consume" && needed === "inspect");
}

function covers(pattern: string, topic: string): boolean {
  if (topic === ANY_TOPIC || pattern === CLUSTER) return true;
  // The internal topic stores the groups of all users, so a prefix pattern such as `t*` must not
  // match it.
  if (topic === COORDINATOR_TOPIC) return pattern === topic;
  return pattern.endsWith("*") ? topic.startsWith(pattern.slice(0, -1)) : pattern === topic;
}
