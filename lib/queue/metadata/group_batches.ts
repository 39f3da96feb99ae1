/**
 * MACHINE. Commands of many members of consumer groups at once. When a crowd joins, a group is
 * divided once for all of them; each is admitted or refused by itself, as `groups.join` does it.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { command, decision } from "./command.ts";
import type { GroupsState } from "./group_state.ts";
import {
  change,
  Crowd,
  DividedPartitions,
  groupMember,
  joinFields,
  release,
  releaseFields,
} from "./groups.ts";

const refusal = t.record({ code: t.text, message: t.text, retryable: t.flag });
/** Why one of many was refused. */
export type Refusal = t.Decoded<typeof refusal>;

const joining = t.record({
  fields: joinFields,
  /** It was a member before: topics that were deleted meanwhile are no reason to refuse it. */
  returning: t.flag,
  /** It is refused while a member that is not suspended has its instance. */
  exclusive: t.since(THIRD_LEVEL, t.flag, false),
});
export type Joining = t.Decoded<typeof joining>;

const refusals = t.record({
  /** In the order of the members; null for one that is in the group. */
  refusals: t.list(t.nullable(refusal)),
});

export const joinMembers = command({
  name: "groups.join_members",
  fields: t.record({ joins: t.list(joining) }),
  answer: refusals,
  apply(state: GroupsState, { joins }, { timeMs }) {
    const refusals: (Refusal | null)[] = joins.map(() => null);
    const refuse = (at: number, thrown: unknown) => {
      if (!(thrown instanceof TrilogError)) throw thrown;
      const { code, message, retryable } = thrown;
      refusals[at] = { code, message, retryable };
    };
    const divided = new DividedPartitions(state.groups);
    const numbered = joins.map((joining, at) => ({ ...joining, at }));
    for (const [name, together] of Map.groupBy(numbered, ({ fields }) => fields.group)) {
      const crowd = new Crowd(state, name, timeMs, divided);
      const members: number[] = [];
      for (const { fields, returning, exclusive, at } of together) {
        try {
          if (crowd.admit(fields, returning, exclusive)) members.push(at);
        } catch (thrown) {
          refuse(at, thrown);
        }
      }
      if (members.length === 0) continue;
      try {
        crowd.settle();
      } catch (thrown) {
        for (const at of members) refuse(at, thrown);
      }
    }
    return { refusals };
  },
});

/** Members that leave together; one that is none any more, or whose group is gone, has left. */
export const leaveMembers = command({
  name: "groups.leave_members",
  fields: t.record({ members: t.list(groupMember) }),
  answer: t.record<Record<never, never>>({}),
  apply(state: GroupsState, { members: leaving }, { timeMs }) {
    for (const [name, together] of Map.groupBy(leaving, ({ group }) => group)) {
      const group = state.groups.get(name);
      if (group === undefined) continue;
      const gone = new Set(together.map(({ member }) => member));
      const members = group.members.filter(({ id }) => !gone.has(id));
      if (members.length < group.members.length) change(state, { ...group, members }, timeMs);
    }
    return {};
  },
});

/**
 * The leader's judgement on members that were not heard for their session timeouts. A group is divided
 * once, however many of its members are gone.
 */
export const expelMany = decision({
  ...leaveMembers,
  name: "groups.expel_members",
  otherwise: {},
});

/** Releases of many members; one of a group that is gone changes nothing. */
export const releaseMany = command({
  name: "groups.release_many",
  fields: t.record({ releases: t.list(releaseFields) }),
  answer: t.record<Record<never, never>>({}),
  apply(state: GroupsState, { releases }, { timeMs }) {
    release(state, releases, timeMs);
    return {};
  },
});
