/**
 * This module defines the secrets that connections use: the keys derived from a cluster's token,
 * the keys derived from passwords, and the credentials that an accepting process requires.
 */

import { createHmac } from "node:crypto";
import { hexOf, utf8 } from "../../../base/encoding/bytes.ts";
import { hmacSha256 } from "../../../base/encoding/sha256.ts";
import type { UserDirectory } from "./credentials.ts";
import type { LoginAttempts } from "./login_attempts.ts";
import { passwordForms, PasswordKeys } from "./scram.ts";

/** Computes HMAC-SHA-256 in the runtime. What every command needs uses `hmacSha256` instead. */
export function hmac(key: Uint8Array, message: Uint8Array): Uint8Array {
  return new Uint8Array(createHmac("sha256", key).update(message).digest());
}

/** The two keys of a cluster. Neither can be computed from the other. */
export interface ClusterKeys {
  readonly peer: Uint8Array;
  readonly client: Uint8Array;
}

/** The format of a client token: a prefix followed by the client key in hexadecimal. */
const CLIENT_TOKEN = /^trilog-client-([0-9a-f]{64})$/;

/** Derives the keys from the cluster's token. The keys of the empty token are public. */
export function clusterKeys(token: string): ClusterKeys {
  const keyFor = (label: string) => hmacSha256(utf8(token), utf8(label));
  return { peer: keyFor("trilog peer"), client: keyFor("trilog client") };
}

/**
 * Derives the token for clients of a cluster. It grants no access to server-only methods or to HTTP
 * secrets.
 */
export function clientToken(token: string): string {
  return isClientToken(token) ? token : clientTokenOf(clusterKeys(token));
}

/** Returns the client token for the given keys. */
export function clientTokenOf({ client }: ClusterKeys): string {
  return `trilog-client-${hexOf(client)}`;
}

/** Whether a token is a client token rather than a cluster token. */
export function isClientToken(token: string): boolean {
  return CLIENT_TOKEN.test(token);
}

/** The credential that a process presents when it dials. */
export type Credential =
  | { readonly kind: "peer"; readonly key: Uint8Array }
  /** If `requiresServerProof` is true, the server must also prove that it has the key. */
  | { readonly kind: "client"; readonly key: Uint8Array; readonly requiresServerProof: boolean }
  | { readonly kind: "user"; readonly name: string; readonly password: LoginPassword }
  | { readonly kind: "anonymous" };

/**
 * A user's password, shared by all connections of a process. The keys for the last salt are cached.
 */
export class LoginPassword {
  private cachedKeys: PasswordKeys | null = null;
  /**
   * The index of the password form that is currently tried. A "form" is one way of normalizing the
   * password's Unicode and whitespace (see `passwordForms`).
   */
  private formIndex = 0;

  constructor(private readonly text: string) {}

  keysFor(salt: Uint8Array, iterations: number): PasswordKeys {
    if (this.cachedKeys === null || !this.cachedKeys.matches(salt, iterations)) {
      const forms = passwordForms(this.text, iterations);
      this.formIndex %= forms.length;
      this.cachedKeys = new PasswordKeys("sha-256", forms[this.formIndex], salt, iterations);
    }
    return this.cachedKeys;
  }

  /**
   * Records that a server refused these keys, and switches all later connections to the next form
   * of the password. Returns whether that form is still untried.
   */
  onRefused(keys: PasswordKeys): boolean {
    // Another connection has already switched to the next form.
    if (keys !== this.cachedKeys) return true;
    const forms = passwordForms(this.text, keys.verifier.iterations);
    this.formIndex = (this.formIndex + 1) % forms.length;
    this.cachedKeys = null;
    return this.formIndex !== 0;
  }
}

/**
 * Returns a client's credential for a cluster token or a client token. The empty string gives an
 * anonymous credential.
 */
export function tokenCredential(token: string, requiresServerProof: boolean = true): Credential {
  if (token === "") return { kind: "anonymous" };
  const clientKeyHex = CLIENT_TOKEN.exec(token)?.[1];
  const key = clientKeyHex === undefined
    ? clusterKeys(token).client
    : Uint8Array.from(clientKeyHex.match(/../g)!, (digits) => parseInt(digits, 16));
  return { kind: "client", key, requiresServerProof };
}

export function userCredential(name: string, password: string): Credential {
  return { kind: "user", name, password: new LoginPassword(password) };
}

/** What an accepting process requires of the dialling side. */
export interface Admission {
  readonly keys: ClusterKeys;
  /** Whether clients without a credential are admitted while no user is required. */
  readonly anonymous: boolean;
  readonly users: UserDirectory;
  /** The rate limiter for user logins, shared by all protocols on the port. */
  readonly attempts: LoginAttempts;
}

/** A key that a server keeps in its data directory. It is stored once and never replaced. */
export interface StoredKey {
  readonly key: Uint8Array | null;
  store(key: Uint8Array): void;
}
