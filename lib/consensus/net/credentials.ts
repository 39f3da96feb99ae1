/**
 * What connections prove, and what they are proved against. A server judges every call by the
 * {@link Principal} of its connection.
 */

import { equalBytes } from "../../base/bytes.ts";

/** What the other side of a connection has proved to be. */
export type Principal =
  /** A server of the cluster: it holds the cluster's secret. */
  | { readonly kind: "peer" }
  /** A client that holds the cluster's client credential: an administrator's tool. */
  | { readonly kind: "client" }
  /** A user of the {@link UserDirectory}, by password. */
  | { readonly kind: "user"; readonly name: string }
  /** A client that proved nothing; admitted only where no credential is required. */
  | { readonly kind: "anonymous" };

/**
 * Rounds of a verifier: RFC 7677 allows no fewer. Verifiers with so few are of passwords that were
 * set by older releases, or of secrets that are too long to be guessed.
 */
export const LEAST_ITERATIONS = 4_096;

/**
 * What is stored of a password for one hash function: enough to verify its owner, and not enough to
 * log in with (SCRAM, RFC 5802, section 3).
 */
export interface Verifier {
  /** Random, at least 16 bytes. */
  readonly salt: Uint8Array;
  /** Rounds of PBKDF2, from 4,096 (RFC 7677) to 100,000. */
  readonly iterations: number;
  readonly storedKey: Uint8Array;
  readonly serverKey: Uint8Array;
}

/** The same password for both hash functions that clients may choose. */
export interface UserVerifiers {
  readonly "sha-256": Verifier;
  readonly "sha-512": Verifier;
}

/** The users of a cluster, as this server has them now. Each handshake reads it. */
export interface UserDirectory {
  /** False: the server has not got the users yet, so it cannot check a client without a token. */
  readonly ready: boolean;
  /**
   * False: this server is cut off from those that may have newer users and passwords. A login that
   * fails here may be right there, so it is not refused for good. Left out: true.
   */
  readonly current?: boolean;
  /** False: clients without a user are admitted, too. */
  readonly required: boolean;
  /**
   * Share of the users, from 0 to 1, whose password was set by an older release: what unknown names
   * are answered must not differ. Left out: 0.
   */
  readonly olderShare?: number;
  /** Null: there is no such user. */
  find(name: string): UserVerifiers | null;
}

/** A cluster without users: every client is admitted that the cluster's token admits. */
export const noUsers: UserDirectory = { ready: true, required: false, find: () => null };

/** Whether a verifier is still that of a user: the password may have changed during a login. */
export function isPresent(
  users: Pick<UserDirectory, "find">,
  name: string,
  hash: keyof UserVerifiers,
  { storedKey }: Verifier,
): boolean {
  const present = users.find(name)?.[hash];
  return present !== undefined && equalBytes(present.storedKey, storedKey);
}

/**
 * What a connection has proved, for as long as that is true: a user may be removed or get another
 * password, and with the first user of a cluster all clients have to log in.
 */
export class ProvenLogin {
  private verifiers: UserVerifiers | null = null;

  /** Created in the moment of the proof. */
  constructor(private readonly users: UserDirectory, readonly principal: Principal) {
    if (principal.kind === "user") this.verifiers = users.find(principal.name);
  }

  get isValid(): boolean {
    const { users, principal, verifiers } = this;
    if (principal.kind === "anonymous") return !users.required;
    if (principal.kind !== "user") return true;
    const { name } = principal;
    const present = users.find(name);
    if (verifiers === null || present === null) return false;
    if (present === verifiers) return true;
    // Kafka's tools change the password of one mechanism at a time.
    const hashes = ["sha-256", "sha-512"] as const;
    if (!hashes.every((hash) => isPresent(users, name, hash, verifiers[hash]))) return false;
    // The same password, in a newer copy of the users.
    this.verifiers = present;
    return true;
  }
}
