/**
 * MACHINE. Users, what they may do, and the log of administrative acts. Of a password only
 * verifiers are kept (SCRAM, RFC 5802). The rights themselves are checked where requests arrive
 * (`lib/queue/access/access.ts`).
 */

import * as t from "../../base/codec.ts";
import { oldestOfMost } from "../../base/fair_share.ts";
import { TrilogError } from "../../base/errors.ts";
import { isValidName, limits, NAME_RULE } from "../../base/limits.ts";
import {
  addUserMethod,
  type AuditEntry,
  auditEntry,
  type Grant,
  grantMethod,
  removeUserMethod,
  setPasswordMethod,
  type UserRecord,
} from "../protocol/users.ts";
import { change } from "./command.ts";
import { type MetadataState, type MetadataView, sortedValues } from "./state.ts";

/** The counter that rises with every change of users. */
export const USERS = "users";

/** Version of the users, from 1. */
export function usersVersion(state: MetadataView): number {
  return state.counters.get(USERS) ?? 1;
}

export const addUser = change({
  name: "users.add",
  fields: addUserMethod.fields,
  audit: ({ user }) => `add user ${user}`,
  apply(state, { user: name, verifiers, grants }, { timeMs }) {
    const act = `add user ${isValidName(name) ? name : ""}`.trimEnd();
    const refuse = (state: string) =>
      new TrilogError("invalid_argument", `Cannot ${act}: ${state}`);
    if (!isValidName(name)) throw refuse(NAME_RULE);
    if (state.users.has(name)) throw new TrilogError("user_exists", `Cannot ${act}: it exists`);
    if (state.users.size === 0 && !grants.some(isClusterAdmin)) {
      throw refuse(
        "the first user must administer the cluster (--admin), since clients that do not log in " +
          "are refused from then on",
      );
    }
    if (state.users.size >= limits.users) throw refuse(`there are ${limits.users} users`);
    for (const grant of grants) refuseBadPattern(act, grant);
    store(state, { name, verifiers, grants: sorted(grants), createdAtMs: timeMs });
  },
});

export const setPassword = change({
  name: "users.password",
  fields: setPasswordMethod.fields,
  audit: ({ user }) => `change password of user ${user}`,
  apply(state, { user, verifiers }) {
    store(state, { ...existingUser(state, "change password of", user), verifiers });
  },
});

export const removeUser = change({
  name: "users.remove",
  fields: removeUserMethod.fields,
  audit: ({ user }) => `remove user ${user}`,
  apply(state, { user }) {
    const { name } = existingUser(state, "remove", user);
    if (state.users.size > 1) requireOtherAdmin(state, `remove user ${name}`, name);
    state.users.delete(name);
    state.nextNumber(USERS);
  },
});

export const setGrant = change({
  name: "users.grant",
  fields: grantMethod.fields,
  audit: ({ user, grant: { right, topics }, granted }) =>
    granted ? `grant ${user} ${right} ${topics}` : `revoke ${user} ${right} ${topics}`,
  apply(state, { user: name, grant, granted }) {
    const user = existingUser(state, granted ? "grant rights to" : "revoke rights of", name);
    const act = granted ? `grant rights to user ${name}` : `revoke rights of user ${name}`;
    refuseBadPattern(act, grant);
    const others = user.grants.filter((one) => keyOf(one) !== keyOf(grant));
    if (granted) {
      if (others.length >= limits.userGrants) {
        throw new TrilogError("invalid_argument", `Cannot ${act}: it has ${others.length}`);
      }
      return store(state, { ...user, grants: sorted([...others, grant]) });
    }
    if (others.length === user.grants.length) {
      const text = `it has no right ${grant.right} for ${grant.topics}`;
      throw new TrilogError("invalid_argument", `Cannot ${act}: ${text}`);
    }
    if (isClusterAdmin(grant)) requireOtherAdmin(state, act, name);
    store(state, { ...user, grants: others });
  },
});

/** Refusals for lack of a right, and acts of brokers: no other command of the managers is for them. */
export const noteActs = change({
  name: "audit.denied",
  fields: t.record({ acts: t.list(auditEntry) }),
  apply(state, { acts }, { timeMs }) {
    for (const act of acts) noteAct(state, { ...act, timeMs });
  },
});

/**
 * Adds an entry to the audit log. Where it is full, the oldest entry goes of the caller that has the
 * most: no user can hide the acts of another one behind many of its own.
 */
export function noteAct({ audit }: Pick<MetadataState, "audit">, entry: AuditEntry): void {
  audit.push({ ...entry, act: shortAct(entry.act) });
  if (audit.length > limits.auditEntries) {
    audit.splice(oldestOfMost(audit.map(({ who }) => who)), 1);
  }
}

/** An act as the audit log keeps it. */
export function shortAct(act: string): string {
  return act.length <= limits.auditCharacters
    ? act
    : `${act.slice(0, limits.auditCharacters - 3).toWellFormed()}...`;
}

/** Whether a grant is the right to administer the cluster. */
export function isClusterAdmin({ right, topics }: Grant): boolean {
  return right === "admin" && topics === "*";
}

function store(state: MetadataState, user: UserRecord): void {
  state.users.set(user.name, ownCopy(user));
  state.nextNumber(USERS);
}

/** Decoded bytes are views into an entry or a snapshot, which they would keep alive. */
export function ownCopy(user: UserRecord): UserRecord {
  const copy = (
    { salt, iterations, storedKey, serverKey }: UserRecord["verifiers"]["sha-256"],
  ) => ({
    salt: salt.slice(),
    iterations,
    storedKey: storedKey.slice(),
    serverKey: serverKey.slice(),
  });
  const { verifiers } = user;
  return {
    ...user,
    verifiers: { "sha-256": copy(verifiers["sha-256"]), "sha-512": copy(verifiers["sha-512"]) },
  };
}

function existingUser(state: MetadataView, act: string, name: string): UserRecord {
  const user = state.users.get(name);
  if (user !== undefined) return user;
  const shown = isValidName(name) ? ` ${name}` : "";
  throw new TrilogError("no_such_user", `Cannot ${act} user${shown}: there is no such user`);
}

/** Without an administrator only holders of the cluster's secret could add one. */
function requireOtherAdmin(state: MetadataView, act: string, name: string): void {
  const others = [...state.users.values()].filter((user) => user.name !== name);
  if (others.some(({ grants }) => grants.some(isClusterAdmin))) return;
  const text = `${name} is the only user that administers the cluster`;
  throw new TrilogError("last_admin", `Cannot ${act}: ${text}`);
}

function refuseBadPattern(act: string, { topics }: Grant): void {
  if (topics === "*" || isValidName(topics.endsWith("*") ? topics.slice(0, -1) : topics)) return;
  const state = "topics are named by one name, or by a beginning and *, such as logs-*";
  throw new TrilogError("invalid_argument", `Cannot ${act}: ${state}`);
}

function keyOf({ right, topics }: Grant): string {
  return `${right} ${topics}`;
}

/** Each of them once. */
function sorted(grants: readonly Grant[]): Grant[] {
  return sortedValues(new Map(grants.map((grant) => [keyOf(grant), grant])));
}
