/** PURE. Methods of managers about users and their rights, and about the audit log. */

import * as t from "../../base/codec.ts";
import { questionMethod } from "./metadata.ts";
import { changed, commandMethod, type Form, method, readMethod } from "./method.ts";

/**
 * `produce`: append messages. `consume`: read messages, keep offsets, join groups. `admin`: both,
 * and create, change and delete topics. `admin` of `*` is the right to administer the cluster.
 */
export type Right = "produce" | "consume" | "admin";
export const rights: readonly Right[] = ["produce", "consume", "admin"];

export const grant = t.record({
  right: t.word<Right>("produce", "consume", "admin"),
  /** Name of a topic, or the beginning of names and `*`. */
  topics: t.text,
});
export type Grant = t.Decoded<typeof grant>;

/** See `Verifier` of `lib/consensus/net/credentials.ts`. */
const verifier = t.record({
  salt: t.binary,
  iterations: t.whole,
  storedKey: t.binary,
  serverKey: t.binary,
});
const verifiers = t.record({ "sha-256": verifier, "sha-512": verifier });

/** Also the stored form: a field that is added needs a section of a new version. */
export const userRecord = t.record({
  name: t.name,
  verifiers,
  /** Sorted by right, then by topics. */
  grants: t.list(grant),
  createdAtMs: t.whole,
});
export type UserRecord = t.Decoded<typeof userRecord>;

function changeOfUsers<Fields extends Form>(methodName: string, fields: Fields) {
  return { ...commandMethod(methodName, fields, changed), changesUsers: true as const };
}

/** Adds a user. The first one must administer the cluster: others are refused from then on. */
export const addUserMethod = changeOfUsers(
  "manager.add_user",
  { user: t.text, verifiers, grants: t.list(grant) },
);

export const setPasswordMethod = changeOfUsers("manager.set_password", { user: t.text, verifiers });

export const removeUserMethod = changeOfUsers("manager.remove_user", { user: t.text });

/** Gives a user a right, or takes exactly that right away. */
export const grantMethod = changeOfUsers("manager.grant", { user: t.text, grant, granted: t.flag });

const userSummary = t.record({ name: t.name, grants: t.list(grant), createdAtMs: t.whole });

export const listUsersMethod = questionMethod("manager.list_users", {
  /** Sorted by name. */
  users: t.list(userSummary),
});

/** What the asking connection has proved to be, and its rights. */
export const whoamiMethod = questionMethod("manager.whoami", {
  kind: t.word("peer", "client", "user", "anonymous"),
  /** Name of the user; null for the others. */
  user: t.nullable(t.name),
  grants: t.list(grant),
  /** Whether the cluster has users. Without any, every client that reaches it may do all. */
  required: t.flag,
});

/** All users with their verifiers: for brokers, and for backups. */
export const userDirectoryMethod = readMethod("manager.user_directory", {
  /** Version that the caller has; 0: none. */
  knownVersion: t.whole,
  /** The answer may be held back this long while nothing is newer. */
  maxWaitMs: t.whole,
}, {
  /** From 1; rises with each change. */
  version: t.whole,
  /** Null where the caller has the newest. */
  users: t.nullable(t.list(userRecord)),
});

/** An administrative act, carried out or refused. */
const actFields = {
  /** Name of a user, or the kind of the connection: `peer`, `client`, `anonymous`. */
  who: t.text,
  /** Address of the caller. */
  from: t.text,
  /** Such as `delete topic logs`. */
  act: t.text,
  /** `done`, or the code of the refusal. */
  outcome: t.text,
};

export const auditEntry = t.record({
  /** Stamp of the leader, milliseconds since 1970. */
  timeMs: t.whole,
  ...actFields,
});
export type AuditEntry = t.Decoded<typeof auditEntry>;

export const auditMethod = questionMethod("manager.audit", {
  /** Oldest first; the last `limits.auditEntries` are kept. */
  entries: t.list(auditEntry),
});

/**
 * Notes what a broker did for a client by itself, or refused: such as to delete messages. For servers
 * of the cluster only. `timeMs` is that of the managers.
 */
export const noteActMethod = method("manager.note_act", { requestId: t.token, ...actFields }, {});
