/**
 * PURE. This module declares the managers' methods for users, their permissions and the audit log.
 */

import { REPEATED_REFUSALS_LEVEL } from "../base/levels.ts";
import * as t from "../base/encoding/codec.ts";
import { CLOSED_CLUSTERS_LEVEL, INSPECT_PERMISSION_LEVEL } from "../base/stored_levels.ts";
import { queryMethod } from "./metadata.ts";
import { changed, commandMethod, method, readMethod } from "./method.ts";
import { harmlessBecause, MANAGERS_CHANGE, unprotected } from "../base/requests/effects.ts";

/**
 * A permission. `produce` allows appending messages. `inspect` allows reading work groups and the
 * state of their jobs, but no message. `consume` includes it, and allows reading messages,
 * committing offsets and joining groups. `admin` includes all of them, and allows creating, changing
 * and deleting topics. `admin` on `*` allows administering the cluster.
 */
export type Permission = "produce" | "inspect" | "consume" | "admin";
export const permissions: readonly Permission[] = ["produce", "inspect", "consume", "admin"];

const anyPermission = t.word(...permissions);
const firstPermissions = t.word<Permission>("produce", "consume", "admin");

/** A stored command from below its feature level was refused if it had `inspect`, and must be again. */
const permission: t.Codec<Permission> = {
  encode: anyPermission.encode,
  decode: (packed, valueName, level = Infinity) =>
    (level >= INSPECT_PERMISSION_LEVEL ? anyPermission : firstPermissions).decode(
      packed,
      valueName,
    ),
};

export const grant = t.record({
  /** The permission that is granted. */
  right: permission,
  /** A topic name, or a prefix followed by `*`. */
  topics: t.text,
});
export type Grant = t.Decoded<typeof grant>;

const grants = t.list(grant);

/** The beginning of a grant's `topics` that names keys of the store, such as `kv:app/*`. */
export const KEY_GRANT_PREFIX = "kv:";

export function isKeyGrant({ topics }: Pick<Grant, "topics">): boolean {
  return topics.startsWith(KEY_GRANT_PREFIX);
}

/** A password verifier. See `Verifier` in `lib/consensus/net/handshake/credentials.ts`. */
const verifier = t.record({
  salt: t.binary,
  iterations: t.whole,
  storedKey: t.binary,
  serverKey: t.binary,
});
const verifiers = t.record({ "sha-256": verifier, "sha-512": verifier });

/**
 * A user. This is also the stored format, so adding a field requires a new version of the stored
 * section.
 */
export const userRecord = t.record({
  name: t.name,
  verifiers,
  /** The grants, sorted by permission and then by topics. */
  grants,
  createdAtMs: t.whole,
});
export type UserRecord = t.Decoded<typeof userRecord>;

/**
 * Adds a user. The first user must be a cluster administrator, because callers without a login are
 * refused from then on.
 */
export const addUserMethod = commandMethod(
  "manager.add_user",
  MANAGERS_CHANGE,
  { user: t.text, verifiers, grants },
  changed,
);

export const setPasswordMethod = commandMethod("manager.set_password", MANAGERS_CHANGE, {
  user: t.text,
  verifiers,
}, changed);

export const removeUserMethod = commandMethod("manager.remove_user", MANAGERS_CHANGE, {
  user: t.text,
}, changed);

/** Grants a permission to a user, or revokes exactly that grant. */
export const grantMethod = commandMethod("manager.grant", MANAGERS_CHANGE, {
  user: t.text,
  grant,
  granted: t.flag,
}, changed);

const userSummary = t.record({ name: t.name, grants, createdAtMs: t.whole });

export const listUsersMethod = queryMethod("manager.list_users", {
  /** The users, sorted by name. */
  users: t.list(userSummary),
});

/** Returns the authenticated identity and the permissions of the calling connection. */
export const whoamiMethod = queryMethod("manager.whoami", {
  kind: t.word("peer", "client", "user", "anonymous"),
  /** The user name, or null for other kinds of callers. */
  user: t.nullable(t.name),
  grants,
  /**
   * Whether the cluster has users. Without users, every client that can reach it has all
   * permissions.
   */
  required: t.flag,
});

/** Returns the secret key with which a user signs SQS requests. It is derived and never stored. */
export const userKeyMethod = readMethod("manager.user_key", { user: t.text }, {
  secretKey: t.text,
});

/** Returns the key from which the leading manager derives users' secret keys. Only servers may call it. */
export const signingKeyMethod = readMethod("manager.signing_key", {}, { key: t.binary });

/** Returns all users with their password verifiers, for brokers and backups. */
export const userDirectoryMethod = readMethod("manager.user_directory", {
  /** The version that the caller already has, or 0 if it has none. */
  knownVersion: t.whole,
  /** How long the manager may wait for a newer version before it responds. */
  maxWaitMs: t.whole,
}, {
  /** The version, which starts at 1 and increases with each change. */
  version: t.whole,
  /** The users, or null if the caller already has the latest version. */
  users: t.nullable(t.list(userRecord)),
  /** Whether the cluster is closed, so that a restore may still bring a user who is missing. */
  isClosed: t.since(CLOSED_CLUSTERS_LEVEL, t.flag, false),
});

const userOffer = {
  /** The version of the sender's users. */
  version: t.whole,
  /** The users, or null if the sender only asks for the receiver's version. */
  users: t.nullable(t.list(userRecord)),
};

/**
 * Passes a broker's users to a server that may be cut off from the managers' leader. The response
 * has the receiver's version.
 */
export const offerUsersToBrokerMethod = method(
  "broker.offer_users",
  harmlessBecause("a copy changes nothing more"),
  userOffer,
  {
    version: t.whole,
  },
);
export const offerUsersToManagerMethod = method(
  "manager.offer_users",
  harmlessBecause("a copy changes nothing more"),
  userOffer,
  {
    version: t.whole,
  },
);

/** The outcome of an operation whose first step has succeeded, and whose later steps may still fail. */
export const STARTED = "started";

/** The fields of an administrative operation, whether it succeeded or was refused. */
const auditFields = {
  /** The user name, or the kind of connection (`peer`, `client` or `anonymous`). */
  who: t.text,
  /** The address of the caller. */
  from: t.text,
  /** The operation, such as `delete topic logs`. */
  act: t.text,
  /** The result, which is `done`, {@link STARTED} or an error code. */
  outcome: t.text,
};

export const auditEntry = t.record({
  /** The log append time, in milliseconds since the Unix epoch. */
  timeMs: t.whole,
  ...auditFields,
});
export type AuditEntry = t.Decoded<typeof auditEntry>;

export const storedAuditEntry = t.record({
  timeMs: t.whole,
  ...auditFields,
  /** The number of equal refusals that this entry has replaced. */
  repeats: t.since(REPEATED_REFUSALS_LEVEL, t.whole, 0),
});
export type StoredAuditEntry = t.Decoded<typeof storedAuditEntry>;

export const auditMethod = queryMethod("manager.audit", {
  /** The last `limits.auditEntries` entries, oldest first. */
  entries: t.list(auditEntry),
});

/**
 * Adds an audit entry for an operation that a broker performed or refused itself, such as deleting
 * messages. Only servers of the cluster may call it. The managers assign the time.
 */
export const recordAuditMethod = method(
  "manager.note_act",
  unprotected("a copy adds a second entry to the audit log"),
  { requestId: t.token, ...auditFields },
  {},
);
