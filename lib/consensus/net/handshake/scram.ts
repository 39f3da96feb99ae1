/**
 * This module implements password authentication with SCRAM (RFC 5802, and RFC 7677 for SHA-256). A
 * server stores a {@link Verifier}, and neither side sends anything that the other could use to log
 * in elsewhere. The functions take the signed `AuthMessage` as bytes, because trilog's handshake
 * and Kafka's SASL build it differently.
 */

import { createHash, createHmac, pbkdf2Sync, timingSafeEqual } from "node:crypto";
import { EMPTY_BYTES } from "../../../base/encoding/bytes.ts";
import {
  MIN_ITERATIONS,
  type UserDirectory,
  type UserVerifiers,
  type Verifier,
} from "./credentials.ts";

export type ScramHash = keyof UserVerifiers;

/** The number of iterations for new passwords. It is the maximum that Kafka's tools accept. */
const DEFAULT_ITERATIONS = 16_384;
/** The maximum number of iterations that a client accepts. */
export const MAX_ITERATIONS = 100_000;
export const SALT_BYTES = 16;

const NODE_CRYPTO_NAMES = { "sha-256": "sha256", "sha-512": "sha512" } as const;
const HASH_BYTES = { "sha-256": 32, "sha-512": 64 } as const;

/** Computes the HMAC of a string or of bytes. */
function hmac(hash: ScramHash, key: Uint8Array, message: string | Uint8Array): Uint8Array {
  return new Uint8Array(createHmac(NODE_CRYPTO_NAMES[hash], key).update(message).digest());
}

function digest(hash: ScramHash, bytes: Uint8Array): Uint8Array {
  return new Uint8Array(createHash(NODE_CRYPTO_NAMES[hash]).update(bytes).digest());
}

/** Whether two values are equal, in a time that does not depend on where they differ. */
export function equalInConstantTime(left: Uint8Array, right: Uint8Array): boolean {
  return left.length === right.length && timingSafeEqual(left, right);
}

function xor(left: Uint8Array, right: Uint8Array): Uint8Array {
  return left.map((byte, at) => byte ^ right[at]);
}

/**
 * Returns the normalized forms of `password` from which a verifier may have been made, most likely
 * first. There is rarely more than one. This release removes trailing whitespace and otherwise uses
 * the characters as typed, as Kafka's clients do. Older releases, which are recognized by their
 * iteration count, applied NFKC normalization. They kept surrounding whitespace when a password was
 * set, but removed it at login.
 */
export function passwordForms(password: string, iterations: number): readonly string[] {
  const forms = iterations === MIN_ITERATIONS
    ? [password.trim(), password].map((form) => form.normalize("NFKC"))
    : [password.trimEnd(), password.trimEnd().normalize("NFC")];
  return [...new Set(forms)];
}

/**
 * The keys that a client derives from a password and one salt. Deriving them takes milliseconds, so
 * reuse them for later connections.
 */
export class PasswordKeys {
  private readonly clientKey: Uint8Array;
  /** The verifier that a server stores. */
  readonly verifier: Verifier;

  constructor(
    private readonly hash: ScramHash,
    password: string,
    salt: Uint8Array,
    iterations: number,
  ) {
    const salted = pbkdf2Sync(
      password,
      salt,
      iterations,
      HASH_BYTES[hash],
      NODE_CRYPTO_NAMES[hash],
    );
    this.clientKey = hmac(hash, salted, "Client Key");
    this.verifier = saltedVerifier(hash, salted, salt, iterations);
  }

  /** Whether these keys were derived with the given salt and iterations. */
  matches(salt: Uint8Array, iterations: number): boolean {
    return iterations === this.verifier.iterations && equalInConstantTime(salt, this.verifier.salt);
  }

  /** Computes the `ClientProof` of a message. */
  proof(message: Uint8Array): Uint8Array {
    return xor(this.clientKey, hmac(this.hash, this.verifier.storedKey, message));
  }

  /** Whether a `ServerSignature` of a message comes from a server that has the verifier. */
  isSignature(message: Uint8Array, signature: Uint8Array): boolean {
    return equalInConstantTime(serverSignature(this.hash, this.verifier, message), signature);
  }
}

/** Returns the verifier of an already salted password, as Kafka's tools send it. */
export function saltedVerifier(
  hash: ScramHash,
  salted: Uint8Array,
  salt: Uint8Array,
  iterations: number,
): Verifier {
  const storedKey = digest(hash, hmac(hash, salted, "Client Key"));
  return { salt, iterations, storedKey, serverKey: hmac(hash, salted, "Server Key") };
}

/** Returns a verifier that matches no password, which disables logins with that hash function. */
export function disabledVerifier(hash: ScramHash, salt: Uint8Array): Verifier {
  const key = new Uint8Array(HASH_BYTES[hash]);
  return { salt, iterations: DEFAULT_ITERATIONS, storedKey: key, serverKey: key };
}

export function isDisabledVerifier({ storedKey }: Verifier): boolean {
  return storedKey.every((byte) => byte === 0);
}

/**
 * Returns the verifiers of a new password. `newSalt` must return {@link SALT_BYTES} unpredictable
 * bytes. An unguessable secret needs only the minimum number of iterations.
 */
export function verifiersOf(
  password: string,
  newSalt: () => Uint8Array,
  iterations: number = DEFAULT_ITERATIONS,
): UserVerifiers {
  const [text] = passwordForms(password, iterations);
  const verifier = (hash: ScramHash) =>
    new PasswordKeys(hash, text, newSalt(), iterations).verifier;
  return { "sha-256": verifier("sha-256"), "sha-512": verifier("sha-512") };
}

/**
 * Returns a fake salt and iteration count for an unknown user, derived from 32 secret bytes for
 * that name. The same name always gets the same result. The lower iteration count of older releases
 * occurs as often among unknown names as among real users.
 */
export function fakeChallenge(
  secret: Uint8Array,
  { legacyFraction = 0 }: Pick<UserDirectory, "legacyFraction">,
): Pick<Verifier, "salt" | "iterations"> {
  const isLegacy = secret[SALT_BYTES] < legacyFraction * 256;
  return {
    salt: secret.slice(0, SALT_BYTES),
    iterations: isLegacy ? MIN_ITERATIONS : DEFAULT_ITERATIONS,
  };
}

/** Whether a `ClientProof` of a message was made with the verifier's password. */
export function isClientProof(
  hash: ScramHash,
  { storedKey }: Verifier,
  message: Uint8Array,
  proof: Uint8Array,
): boolean {
  if (proof.length !== HASH_BYTES[hash]) return false;
  const clientKey = xor(proof, hmac(hash, storedKey, message));
  return equalInConstantTime(digest(hash, clientKey), storedKey);
}

/** Computes the `ServerSignature` of a message. */
export function serverSignature(
  hash: ScramHash,
  { serverKey }: Verifier,
  message: Uint8Array,
): Uint8Array {
  return hmac(hash, serverKey, message);
}

/** Digests of passwords that were already verified, so that later checks are fast. */
const verifiedDigests = new WeakMap<Verifier, Uint8Array>();

/**
 * Whether a plain-text password, as PLAIN and HTTP send it, matches the verifier. The first check
 * takes milliseconds.
 */
export function isPassword(verifier: Verifier, password: string): boolean {
  const { salt, iterations, storedKey } = verifier;
  const passwordDigest = hmac("sha-256", storedKey, password);
  if (equalInConstantTime(verifiedDigests.get(verifier) ?? EMPTY_BYTES, passwordDigest)) {
    return true;
  }
  const isCorrect = passwordForms(password, iterations).some((form) => {
    const keys = new PasswordKeys("sha-256", form, salt, iterations);
    return equalInConstantTime(keys.verifier.storedKey, storedKey);
  });
  if (isCorrect) verifiedDigests.set(verifier, passwordDigest);
  return isCorrect;
}
