/**
 * Passwords by SCRAM (RFC 5802; SHA-256: RFC 7677): a server stores a {@link Verifier}, and neither
 * side ever sends what the other could log in with elsewhere. The functions take the message that
 * both sides sign (`AuthMessage`) as bytes: our handshake and Kafka's SASL put it together
 * differently.
 */

import { createHash, createHmac, pbkdf2Sync, timingSafeEqual } from "node:crypto";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import {
  LEAST_ITERATIONS,
  type UserDirectory,
  type UserVerifiers,
  type Verifier,
} from "./credentials.ts";

export type ScramHash = keyof UserVerifiers;

/** Rounds for new passwords: the most that Kafka's own tools take. */
const USUAL_ITERATIONS = 16_384;
/** A client takes no more. */
export const MOST_ITERATIONS = 100_000;
/** Bytes of a salt. */
export const SALT_BYTES = 16;

const NODE_NAMES = { "sha-256": "sha256", "sha-512": "sha512" } as const;
const HASH_BYTES = { "sha-256": 32, "sha-512": 64 } as const;

/** HMAC of a text or of bytes. */
function hmac(hash: ScramHash, key: Uint8Array, message: string | Uint8Array): Uint8Array {
  return new Uint8Array(createHmac(NODE_NAMES[hash], key).update(message).digest());
}

function digest(hash: ScramHash, bytes: Uint8Array): Uint8Array {
  return new Uint8Array(createHash(NODE_NAMES[hash]).update(bytes).digest());
}

/** Whether two values are equal, in a time that does not depend on where they differ. */
export function equalInConstantTime(left: Uint8Array, right: Uint8Array): boolean {
  return left.length === right.length && timingSafeEqual(left, right);
}

function xor(left: Uint8Array, right: Uint8Array): Uint8Array {
  return left.map((byte, at) => byte ^ right[at]);
}

/**
 * What a verifier may have been made of, where `password` is what its owner types or has in a file;
 * the likeliest comes first, and there is rarely another. Blanks at the end are dropped, and letters
 * are taken as keyboards make them, which is what Kafka's clients send. Older releases changed more
 * of them (NFKC), kept blanks where a password was set, and dropped them where it was used.
 */
export function passwordForms(password: string, iterations: number): readonly string[] {
  const forms = iterations === LEAST_ITERATIONS
    ? [password.trim(), password].map((form) => form.normalize("NFKC"))
    : [password.trimEnd(), password.trimEnd().normalize("NFC")];
  return [...new Set(forms)];
}

/**
 * What the owner of a password computes from it, for one salt. It takes milliseconds: keep it for
 * further connections.
 */
export class PasswordKeys {
  private readonly clientKey: Uint8Array;
  /** What a server stores. */
  readonly verifier: Verifier;

  constructor(
    private readonly hash: ScramHash,
    password: string,
    salt: Uint8Array,
    iterations: number,
  ) {
    const salted = pbkdf2Sync(password, salt, iterations, HASH_BYTES[hash], NODE_NAMES[hash]);
    this.clientKey = hmac(hash, salted, "Client Key");
    this.verifier = saltedVerifier(hash, salted, salt, iterations);
  }

  /** Whether these keys are for that salt. */
  fit(salt: Uint8Array, iterations: number): boolean {
    return iterations === this.verifier.iterations && equalInConstantTime(salt, this.verifier.salt);
  }

  /** `ClientProof` over a message. */
  proof(message: Uint8Array): Uint8Array {
    return xor(this.clientKey, hmac(this.hash, this.verifier.storedKey, message));
  }

  /** Whether a `ServerSignature` over a message is of a server that has the verifier. */
  isSignature(message: Uint8Array, signature: Uint8Array): boolean {
    return equalInConstantTime(serverSignature(this.hash, this.verifier, message), signature);
  }
}

/** The verifier of a password that came salted, as Kafka's tools send it. */
export function saltedVerifier(
  hash: ScramHash,
  salted: Uint8Array,
  salt: Uint8Array,
  iterations: number,
): Verifier {
  const storedKey = digest(hash, hmac(hash, salted, "Client Key"));
  return { salt, iterations, storedKey, serverKey: hmac(hash, salted, "Server Key") };
}

/** A verifier that no password has: its user cannot log in by that hash function. */
export function closedVerifier(hash: ScramHash, salt: Uint8Array): Verifier {
  const key = new Uint8Array(HASH_BYTES[hash]);
  return { salt, iterations: USUAL_ITERATIONS, storedKey: key, serverKey: key };
}

export function isClosed({ storedKey }: Verifier): boolean {
  return storedKey.every((byte) => byte === 0);
}

/**
 * Verifiers of a new password. `newSalt` gives {@link SALT_BYTES} unpredictable bytes. A secret that
 * cannot be guessed needs no more than the least rounds.
 */
export function verifiersOf(
  password: string,
  newSalt: () => Uint8Array,
  iterations: number = USUAL_ITERATIONS,
): UserVerifiers {
  const [text] = passwordForms(password, iterations);
  const verifier = (hash: ScramHash) =>
    new PasswordKeys(hash, text, newSalt(), iterations).verifier;
  return { "sha-256": verifier("sha-256"), "sha-512": verifier("sha-512") };
}

/**
 * The salt and the rounds that a stranger is told for a name that no user has, made from 32 secret
 * bytes for this name. They stay the same, and as many names get few rounds as users have them.
 */
export function inventedChallenge(
  secret: Uint8Array,
  { olderShare = 0 }: Pick<UserDirectory, "olderShare">,
): Pick<Verifier, "salt" | "iterations"> {
  const isOlder = secret[SALT_BYTES] < olderShare * 256;
  return {
    salt: secret.slice(0, SALT_BYTES),
    iterations: isOlder ? LEAST_ITERATIONS : USUAL_ITERATIONS,
  };
}

/** Whether a `ClientProof` over a message is of the verifier's password. */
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

/** `ServerSignature` over a message. */
export function serverSignature(
  hash: ScramHash,
  { serverKey }: Verifier,
  message: Uint8Array,
): Uint8Array {
  return hmac(hash, serverKey, message);
}

/** Digests of the passwords that were found to be right: the next check takes no time. */
const known = new WeakMap<Verifier, Uint8Array>();

/** Whether a password itself, as PLAIN and HTTP send it, is the verifier's. It takes milliseconds. */
export function isPassword(verifier: Verifier, password: string): boolean {
  const { salt, iterations, storedKey } = verifier;
  const own = hmac("sha-256", storedKey, password);
  if (equalInConstantTime(known.get(verifier) ?? EMPTY_BYTES, own)) return true;
  const isRight = passwordForms(password, iterations).some((form) => {
    const keys = new PasswordKeys("sha-256", form, salt, iterations);
    return equalInConstantTime(keys.verifier.storedKey, storedKey);
  });
  if (isRight) known.set(verifier, own);
  return isRight;
}
