/**
 * This module logs in to an external Kafka cluster. It prefers SCRAM (RFC 5802), which never sends
 * the password, and uses PLAIN only on an encrypted connection.
 */

import { textOf, utf8 } from "../../../base/encoding/bytes.ts";
import { TrilogError } from "../../../base/errors.ts";
import { MIN_ITERATIONS } from "../../../consensus/net/handshake/credentials.ts";
import { MAX_ITERATIONS, PasswordKeys } from "../../../consensus/net/handshake/scram.ts";
import { kafkaError } from "../wire/error_codes.ts";
import type { DecodedKafkaResponse, KafkaRequestInput } from "../messages/mod.ts";

export interface RemoteUser {
  readonly name: string;
  readonly password: string;
}

/** The part of a connection that a login needs. */
export interface LoginConnection {
  /** Whether the connection is encrypted. */
  readonly isPrivate: boolean;
  call<Name extends "SaslHandshake" | "SaslAuthenticate">(
    name: Name,
    version: number,
    request: KafkaRequestInput<Name>,
  ): Promise<DecodedKafkaResponse<Name>>;
}

const VERSION = 1;
const HASHES = { "SCRAM-SHA-512": "sha-512", "SCRAM-SHA-256": "sha-256" } as const;
type ScramMechanism = keyof typeof HASHES;

/** Logs in on a connection. Rejects with `unauthorized` if the login fails. */
export async function logIn(
  connection: LoginConnection,
  user: RemoteUser,
  nonce: string,
): Promise<void> {
  const plainIfEncrypted = connection.isPrivate ? ["PLAIN"] : [];
  const supported = [...Object.keys(HASHES), ...plainIfEncrypted];
  let mechanism = supported[0];
  let handshake = await connection.call("SaslHandshake", VERSION, { mechanism });
  if (handshake.errorCode === kafkaError.unsupportedSaslMechanism) {
    const offered = handshake.mechanisms;
    const commonMechanism = supported.find((name) => offered.includes(name));
    if (commonMechanism === undefined) {
      const names = offered.join(", ") || "none";
      throw loginError(
        `the broker offers the SASL mechanisms ${names}, but this connection supports only ` +
          `${supported.join(", ")}`,
      );
    }
    mechanism = commonMechanism;
    handshake = await connection.call("SaslHandshake", VERSION, { mechanism });
  }
  if (handshake.errorCode !== kafkaError.none) throw loginError(`error ${handshake.errorCode}`);
  const send = async (message: string): Promise<string> => {
    const response = await connection.call("SaslAuthenticate", VERSION, {
      authBytes: utf8(message),
    });
    const { errorCode, errorMessage, authBytes } = response;
    if (errorCode === kafkaError.none) return textOf(authBytes);
    throw loginError(errorMessage ?? `error ${errorCode}`);
  };
  if (mechanism === "PLAIN") await send(`\0${user.name}\0${user.password}`);
  else await scram(HASHES[mechanism as ScramMechanism], user, nonce, send);
}

const SERVER_FIRST = /^r=([^,]+),s=([^,]+),i=(\d+)/;

async function scram(
  hash: (typeof HASHES)[ScramMechanism],
  { name, password }: RemoteUser,
  nonce: string,
  send: (message: string) => Promise<string>,
): Promise<void> {
  const clientFirst = `n=${name.replaceAll("=", "=3D").replaceAll(",", "=2C")},r=${nonce}`;
  const challenge = await send(`n,,${clientFirst}`);
  const [, combinedNonce, salt, iterations] = SERVER_FIRST.exec(challenge) ?? [];
  // Too few iterations would make the password easy to guess, and too many would block this
  // process.
  const hasValidIterations = Number(iterations) >= MIN_ITERATIONS &&
    Number(iterations) <= MAX_ITERATIONS;
  if (combinedNonce === undefined || !combinedNonce.startsWith(nonce) || !hasValidIterations) {
    throw loginError("the broker's SCRAM challenge is malformed");
  }
  const keys = new PasswordKeys(hash, password, Uint8Array.fromBase64(salt), Number(iterations));
  const clientFinal = `c=biws,r=${combinedNonce}`;
  const signed = utf8(`${clientFirst},${challenge},${clientFinal}`);
  const response = await send(`${clientFinal},p=${keys.proof(signed).toBase64()}`);
  const signature = /^v=([^,]+)/.exec(response)?.[1] ?? "";
  // Only a server that has the user's verifier (the keys derived from the password) can produce
  // this signature. Without this check, an impostor could accept the login and then receive the
  // records that this client produces.
  if (keys.isSignature(signed, Uint8Array.fromBase64(signature))) return;
  throw loginError("the broker's SCRAM signature is wrong, so the broker may be an impostor");
}

function loginError(reason: string): TrilogError {
  return new TrilogError("unauthorized", `Cannot log in to the target: ${reason}`);
}
