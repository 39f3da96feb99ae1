/**
 * Logs in to a Kafka cluster elsewhere: by SCRAM (RFC 5802), which never sends the password, or
 * with the password itself (PLAIN) where the connection cannot be read on the way.
 */

import { textOf, utf8 } from "../../../base/bytes.ts";
import { TrilogError } from "../../../base/errors.ts";
import { LEAST_ITERATIONS } from "../../../consensus/net/credentials.ts";
import { MOST_ITERATIONS, PasswordKeys } from "../../../consensus/net/scram.ts";
import { kafkaError } from "../error_codes.ts";
import type { Asked, KafkaResponseRead } from "../messages/mod.ts";

export interface RemoteUser {
  readonly name: string;
  readonly password: string;
}

/** What a login needs of its connection. */
export interface LoginPath {
  /** Whether the connection is encrypted. */
  readonly isPrivate: boolean;
  ask<Name extends "SaslHandshake" | "SaslAuthenticate">(
    name: Name,
    version: number,
    request: Asked<Name>,
  ): Promise<KafkaResponseRead<Name>>;
}

const VERSION = 1;
const HASHES = { "SCRAM-SHA-512": "sha-512", "SCRAM-SHA-256": "sha-256" } as const;
type ScramMechanism = keyof typeof HASHES;

/** Resolves when the connection is the user's; rejects with `unauthorized`. */
export async function logIn(path: LoginPath, user: RemoteUser, nonce: string): Promise<void> {
  const preferred = path.isPrivate ? ["PLAIN"] : [];
  const wanted = [...Object.keys(HASHES), ...preferred];
  let mechanism = wanted[0];
  let handshake = await path.ask("SaslHandshake", VERSION, { mechanism });
  if (handshake.errorCode === kafkaError.unsupportedSaslMechanism) {
    const offered = handshake.mechanisms;
    const shared = wanted.find((name) => offered.includes(name));
    if (shared === undefined) {
      const names = offered.join(", ") || "none";
      throw refused(`it offers ${names}, and ${wanted.join(", ")} can be used here`);
    }
    mechanism = shared;
    handshake = await path.ask("SaslHandshake", VERSION, { mechanism });
  }
  if (handshake.errorCode !== kafkaError.none) throw refused(`error ${handshake.errorCode}`);
  const send = async (message: string): Promise<string> => {
    const answer = await path.ask("SaslAuthenticate", VERSION, { authBytes: utf8(message) });
    const { errorCode, errorMessage, authBytes } = answer;
    if (errorCode === kafkaError.none) return textOf(authBytes);
    throw refused(errorMessage ?? `error ${errorCode}`);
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
  const first = `n=${name.replaceAll("=", "=3D").replaceAll(",", "=2C")},r=${nonce}`;
  const challenge = await send(`n,,${first}`);
  const [, both, salt, rounds] = SERVER_FIRST.exec(challenge) ?? [];
  // Fewer rounds would give the password away, more would keep this process busy.
  const fit = Number(rounds) >= LEAST_ITERATIONS && Number(rounds) <= MOST_ITERATIONS;
  if (both === undefined || !both.startsWith(nonce) || !fit) {
    throw refused("its challenge is malformed");
  }
  const keys = new PasswordKeys(hash, password, Uint8Array.fromBase64(salt), Number(rounds));
  const final = `c=biws,r=${both}`;
  const signed = utf8(`${first},${challenge},${final}`);
  const answer = await send(`${final},p=${keys.proof(signed).toBase64()}`);
  const signature = /^v=([^,]+)/.exec(answer)?.[1] ?? "";
  // Only a server that has the user's verifier can sign; any other would collect the messages.
  if (keys.isSignature(signed, Uint8Array.fromBase64(signature))) return;
  throw refused("it does not know the user's password either");
}

function refused(state: string): TrilogError {
  return new TrilogError("unauthorized", `Cannot log in to the target: ${state}`);
}
