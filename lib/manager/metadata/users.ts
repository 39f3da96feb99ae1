/**
 * MACHINE. This module defines the commands for users, their permissions and the audit log.
 * Passwords are stored only as SCRAM verifiers (RFC 5802). Permissions are checked by the server
 * that receives a request (`lib/protocol/access/access.ts`).
 */

import { concatBytes, utf8 } from "../../base/encoding/bytes.ts";
import * as t from "../../base/encoding/codec.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { fairEvictionIndex } from "../../base/collections/fair_share.ts";
import { REPEATED_REFUSALS_LEVEL } from "../../base/levels.ts";
import { isValidName, limits } from "../../base/limits.ts";
import {
  addUserMethod,
  type AuditEntry,
  auditEntry,
  type Grant,
  grantMethod,
  isKeyGrant,
  removeUserMethod,
  setPasswordMethod,
  STARTED,
  type StoredAuditEntry,
  type UserRecord,
} from "../../protocol/users.ts";
import { change } from "./command.ts";
import { type MetadataState, type MetadataView, sortedValues } from "./state.ts";
import { FIRST_LEVEL, STORE_LEVEL } from "../../base/stored_levels.ts";
import { refusal } from "../../base/refusals/refusal.ts";
import { type Action, type ActionName } from "../../base/refusals/actions.ts";

/** The name of the counter that increases with every change to users. */
export const USERS = "users";

/** Returns the version of the list of users, which starts at 1. */
export function usersVersion(state: MetadataView): number {
  return state.counters.get(USERS) ?? 1;
}

export const addUser = change({
  name: "users.add",
  fields: addUserMethod.fields,
  audit: ({ user }) => `add user ${user}`,
  apply(state, { user: name, verifiers, grants }, { timeMs, level }) {
    if (!isValidName(name)) throw refusal("invalid_user_name");
    const action: Action = { action: "add_user", subject: name };
    if (state.users.has(name)) throw refusal("user_exists", action);
    if (state.users.size === 0 && !grants.some(isClusterAdmin)) {
      throw refusal("first_user_not_admin", action);
    }
    if (state.users.size >= limits.users) {
      throw refusal("too_many_users", { ...action, max: limits.users });
    }
    for (const grant of grants) refuseBadPattern(action, grant, level);
    storeUser(state, { name, verifiers, grants: sorted(grants), createdAtMs: timeMs });
  },
});

export const setPassword = change({
  name: "users.password",
  fields: setPasswordMethod.fields,
  audit: ({ user }) => `change password of user ${user}`,
  apply(state, { user, verifiers }) {
    storeUser(state, { ...existingUser(state, "change_password", user), verifiers });
  },
});

export const removeUser = change({
  name: "users.remove",
  fields: removeUserMethod.fields,
  audit: ({ user }) => `remove user ${user}`,
  apply(state, { user }) {
    const { name } = existingUser(state, "remove_user", user);
    if (state.users.size > 1) requireOtherAdmin(state, { action: "remove_user", subject: name });
    state.users.delete(name);
    state.nextNumber(USERS);
  },
});

export const setGrant = change({
  name: "users.grant",
  fields: grantMethod.fields,
  audit: ({ user, grant: { right, topics }, granted }) =>
    granted ? `grant ${user} ${right} ${topics}` : `revoke ${user} ${right} ${topics}`,
  apply(state, { user: name, grant, granted }, { level }) {
    const action: Action = { action: granted ? "grant" : "revoke", subject: name };
    const user = existingUser(state, action.action, name);
    refuseBadPattern(action, grant, level);
    const others = user.grants.filter((existing) => keyOf(existing) !== keyOf(grant));
    if (granted) {
      if (others.length >= limits.userGrants) {
        throw refusal("too_many_grants", { ...action, count: others.length });
      }
      return storeUser(state, { ...user, grants: sorted([...others, grant]) });
    }
    if (others.length === user.grants.length) {
      throw refusal("grant_missing", { ...action, right: grant.right, topics: grant.topics });
    }
    if (isClusterAdmin(grant)) requireOtherAdmin(state, action);
    storeUser(state, { ...user, grants: others });
  },
});

/**
 * Adds audit entries for events that have no metadata command of their own, namely denied requests
 * and operations that brokers perform.
 */
export const recordAuditEntries = change({
  name: "audit.denied",
  fields: t.record({ acts: t.list(auditEntry) }),
  apply(state, { acts: actions }, { timeMs, level }) {
    for (const action of actions) appendAuditEntry(state, { ...action, timeMs }, level);
  },
});

/**
 * Adds an entry to the audit log. If the log is full, the oldest entry of the caller with the most
 * entries is dropped, so that one user cannot reduce those of another below an equal share. A refusal
 * replaces an equal one from the same machine, or a program that retries would fill its share.
 */
export function appendAuditEntry(
  { audit }: Pick<MetadataState, "audit">,
  entry: AuditEntry,
  level: number = FIRST_LEVEL,
): void {
  const act = truncateAuditText(entry.act);
  const earlier = ["done", STARTED].includes(entry.outcome) || level < REPEATED_REFUSALS_LEVEL
    ? -1
    : audit.findLastIndex((other) =>
      other.act === act && other.who === entry.who && other.outcome === entry.outcome &&
      withoutPort(other.from) === withoutPort(entry.from)
    );
  const repeats = earlier < 0 ? 0 : audit.splice(earlier, 1)[0].repeats + 1;
  audit.push({ ...entry, act, repeats });
  if (audit.length > limits.auditEntries) {
    audit.splice(fairEvictionIndex(audit.map(({ who }) => who)), 1);
  }
}

function withoutPort(address: string): string {
  return address.replace(/:\d+$/, "");
}

/** Returns an entry in the form in which clients get it. */
export function withRepeatsInText({ repeats, ...entry }: StoredAuditEntry): AuditEntry {
  return repeats === 0 ? entry : { ...entry, act: `${entry.act} (${repeats + 1} times)` };
}

/** Truncates the description of an operation to the length that the audit log stores. */
export function truncateAuditText(action: string): string {
  return action.length <= limits.auditCharacters
    ? action
    : `${action.slice(0, limits.auditCharacters - 3).toWellFormed()}...`;
}

/** Returns whether a grant is the permission to administer the cluster. */
export function isClusterAdmin({ right, topics }: Grant): boolean {
  return right === "admin" && topics === "*";
}

/** Returns a checksum of a user's password and permissions. Log entries contain it. */
export function accountChecksum({ verifiers, grants }: UserRecord): number {
  const keys = [verifiers["sha-256"].storedKey, verifiers["sha-512"].storedKey];
  return crc32c(concatBytes([...keys, utf8(grants.map(keyOf).join(" "))]));
}

/**
 * Throws a retryable error if a user's account has changed since a manager checked the permission
 * for its command. The retry is checked against the new account.
 */
export function requireUnchangedAccount(state: MetadataView, name: string, checksum: number): void {
  const user = state.users.get(name);
  if (user !== undefined && accountChecksum(user) === checksum) return;
  throw refusal("account_changed", { user: name });
}

function storeUser(state: MetadataState, user: UserRecord): void {
  state.users.set(user.name, detachedUser(user));
  state.nextNumber(USERS);
}

/**
 * Copies a user's verifiers. The decoded bytes are views into a log entry or a snapshot, which they
 * would otherwise keep in memory.
 */
export function detachedUser(user: UserRecord): UserRecord {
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

export function existingUser(state: MetadataView, action: ActionName, name: string): UserRecord {
  const user = state.users.get(name);
  if (user !== undefined) return user;
  throw refusal("user_missing", { action, subject: isValidName(name) ? name : null });
}

/**
 * Throws `last_admin` unless another user administers the cluster. Without an administrator, only
 * holders of the cluster token could add one.
 */
function requireOtherAdmin(state: MetadataView, action: Action): void {
  const others = [...state.users.values()].filter((user) => user.name !== action.subject);
  if (others.some(({ grants }) => grants.some(isClusterAdmin))) return;
  throw refusal("last_admin", action);
}

function refuseBadPattern(action: Action, grant: Grant, level: number = FIRST_LEVEL): void {
  const { right, topics } = grant;
  if (level >= STORE_LEVEL && isKeyGrant(grant)) {
    if (right === "inspect") {
      throw refusal("inspection_of_keys", action);
    }
    if (/^kv:(?=.)[!-)+-~]{0,245}\*?$/.test(topics)) return;
    throw refusal("invalid_key_pattern", action);
  }
  if (topics === "*" || isValidName(topics.endsWith("*") ? topics.slice(0, -1) : topics)) return;
  throw refusal("invalid_topic_pattern", action);
}

function keyOf({ right, topics }: Grant): string {
  return `${right} ${topics}`;
}

/** Returns the grants sorted and without duplicates. */
function sorted(grants: readonly Grant[]): Grant[] {
  return sortedValues(new Map(grants.map((grant) => [keyOf(grant), grant])));
}
