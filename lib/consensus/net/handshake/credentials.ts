/**
 * This module defines the identities that connections authenticate as, and the stored data against
 * which passwords are verified. A server authorizes every call by the {@link Principal} of its
 * connection.
 */

import { equalBytes, hexOf } from "../../../base/encoding/bytes.ts";

/** The authenticated identity of the other side of a connection. */
export type Principal =
  /** A server of the cluster, which holds the cluster's secret. */
  | { readonly kind: "peer" }
  /** A client that holds the cluster's client token, such as an administrator's tool. */
  | { readonly kind: "client" }
  /** A user of the {@link UserDirectory} who logged in with a password. */
  | { readonly kind: "user"; readonly name: string }
  /** An unauthenticated client. It is admitted only if no credential is required. */
  | { readonly kind: "anonymous" };

/**
 * The minimum number of PBKDF2 iterations that RFC 7677 allows. It is used only for passwords set
 * by older releases and for secrets that are too long to guess.
 */
export const MIN_ITERATIONS = 4_096;

/**
 * The stored form of a password for one hash function. It is enough to verify a login but not to
 * perform one (SCRAM, RFC 5802, section 3).
 */
export interface Verifier {
  /** A random salt of at least 16 bytes. */
  readonly salt: Uint8Array;
  /** The number of PBKDF2 iterations, from 4,096 (RFC 7677) to 100,000. */
  readonly iterations: number;
  readonly storedKey: Uint8Array;
  readonly serverKey: Uint8Array;
}

/** The verifiers of one password for both hash functions that clients may choose. */
export interface UserVerifiers {
  readonly "sha-256": Verifier;
  readonly "sha-512": Verifier;
}

/** This server's current view of the cluster's users. Every handshake reads it. */
export interface UserDirectory {
  /**
   * Whether the server has received the users. Until then it cannot authenticate a client that has
   * no token.
   */
  readonly ready: boolean;
  /**
   * Whether this view is known to be up to date. It is false if the server is cut off from the
   * servers that may have newer users and passwords, and a failed login is then reported as
   * temporary. The default is true.
   */
  readonly current?: boolean;
  /** Whether clients must log in as a user. */
  readonly required: boolean;
  /**
   * The fraction of users, from 0 to 1, whose password was set by an older release. Such passwords
   * have a lower iteration count. The fake challenges for unknown user names use that count equally
   * often, so that it does not reveal whether a user exists. The default is 0.
   */
  readonly legacyFraction?: number;
  /** Returns a user's verifiers, or null if there is no such user. */
  find(name: string): UserVerifiers | null;
}

/**
 * The user directory of a cluster without users, in which only the cluster's token decides who is
 * admitted.
 */
export const noUsers: UserDirectory = { ready: true, required: false, find: () => null };

/** Whether a failed login proves that the user or the password is wrong. */
export function isUpToDate({ ready, current }: Pick<UserDirectory, "ready" | "current">): boolean {
  return ready && current !== false;
}

/**
 * Whether a verifier is still the user's current one. The password may have changed during a login.
 */
export function isCurrentVerifier(
  users: Pick<UserDirectory, "find">,
  name: string,
  hash: keyof UserVerifiers,
  { storedKey }: Verifier,
): boolean {
  const current = users.find(name)?.[hash];
  return current !== undefined && equalBytes(current.storedKey, storedKey);
}

/** Returns a short text that changes with the password, and does not suffice for a login. */
export function passwordFingerprint(verifiers: UserVerifiers): string {
  const prefixOf = (hash: keyof UserVerifiers) => hexOf(verifiers[hash].storedKey.subarray(0, 6));
  return prefixOf("sha-256") + prefixOf("sha-512");
}

/**
 * The login of a connection, which can become invalid. A user may be removed or get a new password,
 * and once a cluster has its first user, all clients must log in.
 */
export class AuthenticatedLogin {
  private verifiers: UserVerifiers | null = null;

  /**
   * Call this at the moment of authentication, because it captures the user's current verifiers.
   */
  constructor(private readonly users: UserDirectory, readonly principal: Principal) {
    if (principal.kind === "user") this.verifiers = users.find(principal.name);
  }

  /** The {@link passwordFingerprint} at the time of the login, or "" if this is not a user. */
  get fingerprint(): string {
    return this.verifiers === null ? "" : passwordFingerprint(this.verifiers);
  }

  get isValid(): boolean {
    const { users, principal, verifiers } = this;
    if (principal.kind === "anonymous") return !users.required;
    if (principal.kind !== "user") return true;
    const { name } = principal;
    const current = users.find(name);
    if (verifiers === null || current === null) return false;
    if (current === verifiers) return true;
    // Kafka's tools change the password of one mechanism at a time.
    const hashes = ["sha-256", "sha-512"] as const;
    if (!hashes.every((hash) => isCurrentVerifier(users, name, hash, verifiers[hash]))) {
      return false;
    }
    // The password is unchanged, but the user directory was reloaded.
    this.verifiers = current;
    return true;
  }
}

/**
 * Returns whether there are no users yet, although some may come, as in a cluster that awaits its
 * restore. No password can be guessed then, so a login must not count as a failed attempt.
 */
export function awaitsFirstUsers(users: UserDirectory): boolean {
  return !users.required && !isUpToDate(users);
}

/** A closed cluster has no users yet, so this is also what their programs hear after a lost disk. */
export const USERS_NOT_LOADED: string = "this server has not received the list of users yet. " +
  "If its cluster is new and still closed, use the token to restore or open it";
