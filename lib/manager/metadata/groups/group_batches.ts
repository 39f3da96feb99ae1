/**
 * MACHINE. This module defines the commands that change many members of consumer groups at once. A
 * group is rebalanced once for all members in a command, but each join is accepted or refused
 * individually.
 */

import * as t from "../../../base/encoding/codec.ts";
import { TrilogError } from "../../../base/errors.ts";
import { STATIC_MEMBERS_LEVEL } from "../../../base/stored_levels.ts";
import { command, leaderDecision } from "../command.ts";
import type { GroupsState } from "./group_state.ts";
import {
  groupMember,
  JoinBatch,
  joinFields,
  PartitionCounter,
  rebalance,
  recordProtocol,
  release,
  releaseFields,
} from "./groups.ts";
import { reasonOf, refusalReason } from "../../../base/refusals/refusal.ts";
import { levelOf } from "../../../base/levels.ts";

const refusal = t.record({ code: t.text, reason: refusalReason, retryable: t.flag });
/** The reason why one join of a batch was refused. */
export type Refusal = t.Decoded<typeof refusal>;

const joining = t.record({
  fields: joinFields,
  /**
   * Whether the member is rejoining, in which case it may subscribe to topics that have since been
   * deleted.
   */
  returning: t.flag,
  /**
   * Whether the join is refused if another member has the same instance id and is not suspended. A
   * static member is suspended when it stops without leaving the group. All of Kafka's clients set it,
   * and no others do.
   */
  exclusive: t.since(STATIC_MEMBERS_LEVEL, t.flag, false),
});
export type MemberJoin = t.Decoded<typeof joining>;

const refusals = t.record({
  /**
   * The refusal of each join, in the order of the request. It is null if the member is in the
   * group.
   */
  refusals: t.list(t.nullable(refusal)),
});

export const joinMembers = command({
  name: "groups.join_members",
  fields: t.record({ joins: t.list(joining) }),
  answer: refusals,
  apply(state: GroupsState, { joins }, context) {
    const { timeMs } = context;
    const refusals: (Refusal | null)[] = joins.map(() => null);
    const refuse = (index: number, thrown: unknown) => {
      if (!(thrown instanceof TrilogError)) throw thrown;
      const { code, retryable } = thrown;
      refusals[index] = { code, reason: reasonOf(thrown, levelOf(context)), retryable };
    };
    const partitionCounter = new PartitionCounter(state.groups);
    const numbered = joins.map((joining, index) => ({ ...joining, at: index }));
    for (const [name, groupItems] of Map.groupBy(numbered, ({ fields }) => fields.group)) {
      const batch = new JoinBatch(state, name, timeMs, partitionCounter);
      const members: number[] = [];
      for (const { fields, returning, exclusive, at: index } of groupItems) {
        try {
          if (batch.admit(fields, returning, exclusive)) members.push(index);
        } catch (thrown) {
          refuse(index, thrown);
        }
      }
      if (members.length === 0) continue;
      try {
        batch.commit();
        recordProtocol(state, name, joins[members.at(-1)!].exclusive, context);
      } catch (thrown) {
        for (const index of members) refuse(index, thrown);
      }
    }
    return { refusals };
  },
});

/**
 * Removes members from their groups. A member that has already left, or whose group no longer
 * exists, is ignored.
 */
export const leaveMembers = command({
  name: "groups.leave_members",
  fields: t.record({ members: t.list(groupMember) }),
  answer: t.record<Record<never, never>>({}),
  apply(state: GroupsState, { members: leaving }, { timeMs }) {
    for (const [name, groupItems] of Map.groupBy(leaving, ({ group }) => group)) {
      const group = state.groups.get(name);
      if (group === undefined) continue;
      const leavingIds = new Set(groupItems.map(({ member }) => member));
      const members = group.members.filter(({ id }) => !leavingIds.has(id));
      if (members.length < group.members.length) rebalance(state, { ...group, members }, timeMs);
    }
    return {};
  },
});

/**
 * Expels the members whose sessions have expired according to the leader. Each group is rebalanced
 * once, however many of its members are expelled.
 */
export const expelMany = leaderDecision({
  ...leaveMembers,
  name: "groups.expel_members",
  otherwise: {},
});

/**
 * Applies the partition releases of many members. A release in a group that no longer exists is
 * ignored.
 */
export const releaseMany = command({
  name: "groups.release_many",
  fields: t.record({ releases: t.list(releaseFields) }),
  answer: t.record<Record<never, never>>({}),
  apply(state: GroupsState, { releases }, { timeMs }) {
    release(state, releases, timeMs);
    return {};
  },
});
