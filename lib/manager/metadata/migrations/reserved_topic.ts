/**
 * MACHINE. At feature level 1, a user's topic could have the name that the internal topic has today.
 * No release left that level while such a topic existed, so renaming it at the raise changes the
 * result of no stored log. Its Raft groups keep their ids, and with them their committed offsets.
 */

import { COORDINATOR_LEVEL } from "../../../base/stored_levels.ts";
import { COORDINATOR_TOPIC } from "../../../protocol/mod.ts";
import type { MetadataState } from "../state.ts";
import { USERS } from "../users.ts";

/** Returns the name that a user's topic with the internal name gets. */
export function nameForReservedTopic(isTaken: (name: string) => boolean): string {
  let name = `renamed.${COORDINATOR_TOPIC}`;
  for (let number = 2; isTaken(name); number += 1) name = `renamed${number}.${COORDINATOR_TOPIC}`;
  return name;
}

/** Returns whether it has renamed a topic. `from` is the level before the raise. */
export function renameReservedTopic(state: MetadataState, from: number): boolean {
  const topic = state.topics.get(COORDINATOR_TOPIC);
  if (from >= COORDINATOR_LEVEL || topic === undefined) return false;
  const name = nameForReservedTopic((name) => state.topics.has(name));
  const renamed = (other: string) => other === COORDINATOR_TOPIC ? name : other;
  state.touch(true);
  state.renameTopic(topic, name);
  for (const registered of [state.producers, state.consumers]) {
    for (const [id, one] of registered) registered.set(id, { ...one, topic: renamed(one.topic) });
  }
  for (const [key, group] of state.groups) {
    const members = group.members.map((one) => ({
      ...one,
      topics: one.topics.map(renamed).sort(),
    }));
    state.groups.set(key, { ...group, members, topics: group.topics.map(renamed).sort() });
  }
  // A grant for the old name would otherwise give access to the internal topic.
  for (const [key, user] of state.users) {
    const grants = user.grants.map((grant) => ({ ...grant, topics: renamed(grant.topics) }));
    state.users.set(key, { ...user, grants });
  }
  if (state.users.size > 0) state.nextNumber(USERS);
  return true;
}
