/**
 * This module authenticates Kafka clients against the cluster's users, with the SASL mechanisms
 * PLAIN (RFC 4616) and SCRAM (RFC 5802). An exchange is a function that receives the client's
 * messages one at a time. It ends by returning the user's name or by throwing {@link KafkaRefusal}.
 */

import { textOf, utf8 } from "../../../base/encoding/bytes.ts";
import {
  isCurrentVerifier,
  type UserDirectory,
} from "../../../consensus/net/handshake/credentials.ts";
import type { LoginChecker } from "../../../consensus/net/handshake/login_attempts.ts";
import {
  fakeChallenge,
  isClientProof,
  isPassword,
  type ScramHash,
  serverSignature,
} from "../../../consensus/net/handshake/scram.ts";
import { kafkaError, KafkaRefusal } from "../wire/error_codes.ts";

/**
 * The server's response to one message. `user` is null until the last message has been verified.
 */
export interface SaslStep {
  readonly response: Uint8Array;
  readonly user: string | null;
}

export type SaslExchange = (message: Uint8Array) => SaslStep;

export interface SaslOptions {
  readonly users: Pick<UserDirectory, "find" | "legacyFraction">;
  readonly checkAttempt: LoginChecker;
  /** Returns a unique and unpredictable string. */
  readonly newNonce: () => string;
  /**
   * Returns the salt to present for a user that does not exist. The same name always gets the same
   * salt, and a client cannot compute that salt.
   */
  readonly saltOf: (name: string) => Uint8Array;
}

export const mechanisms: Readonly<Record<string, (options: SaslOptions) => SaslExchange>> = {
  "PLAIN": plain,
  "SCRAM-SHA-256": (options) => scram("sha-256", options),
  "SCRAM-SHA-512": (options) => scram("sha-512", options),
};

function authenticationError(reason = "the user or password is wrong"): KafkaRefusal {
  return new KafkaRefusal(kafkaError.saslAuthenticationFailed, `Cannot log in: ${reason}`);
}

function malformed(): KafkaRefusal {
  return authenticationError("the client's SASL message is malformed");
}

function decodeText(message: Uint8Array): string {
  try {
    return textOf(message);
  } catch {
    throw malformed();
  }
}

/**
 * Returns a PLAIN exchange. Its only message contains the authorization identity (unused), the user
 * name and the password, separated by zero bytes.
 */
function plain({ users, checkAttempt }: SaslOptions): SaslExchange {
  return (message) => {
    const [authorizationId, name, password, ...extraFields] = decodeText(message).split("\0");
    if (password === undefined || extraFields.length > 0) throw malformed();
    if (authorizationId !== "" && authorizationId !== name) throw authenticationError();
    const verifiers = users.find(name);
    const isCorrect = () => verifiers !== null && isPassword(verifiers["sha-256"], password);
    if (!checkAttempt(name, isCorrect)) throw authenticationError();
    return { response: new Uint8Array(0), user: name };
  };
}

/**
 * Matches the client's first SCRAM message, which is a header without channel binding followed by
 * the message itself.
 */
const CLIENT_FIRST = /^([ny],(?:a=[^,]*)?,)(n=([^,]+),r=([^,]+)(?:,.*)?)$/;
const CLIENT_FINAL = /^(c=([^,]*),r=([^,]*)(?:,.*)?),p=([^,]*)$/;

function scram(hash: ScramHash, options: SaslOptions): SaslExchange {
  let verifyFinal: SaslExchange | null = null;
  return (message) => {
    if (verifyFinal !== null) return verifyFinal(message);
    const [, header, clientFirstBare, encodedName, clientNonce] =
      CLIENT_FIRST.exec(decodeText(message)) ??
        [];
    if (clientFirstBare === undefined) throw malformed();
    const user = encodedName.replaceAll("=2C", ",").replaceAll("=3D", "=");
    const verifier = options.users.find(user)?.[hash] ?? null;
    // An unknown user gets a stable fake salt, so that the response does not reveal which users
    // exist.
    const { salt, iterations } = verifier ??
      fakeChallenge(options.saltOf(user), options.users);
    const nonce = clientNonce + options.newNonce();
    const response = `r=${nonce},s=${salt.toBase64()},i=${iterations}`;
    verifyFinal = (finalMessage) => {
      const [, finalWithoutProof, binding, echoedNonce, proof] =
        CLIENT_FINAL.exec(decodeText(finalMessage)) ?? [];
      // librdkafka 2.0 repeats its own nonce before the combined nonce. Kafka accepts that too.
      const isExpected = binding === utf8(header).toBase64() && echoedNonce?.endsWith(nonce);
      if (proof === undefined || !isExpected) throw malformed();
      const authMessage = utf8(`${clientFirstBare},${response},${finalWithoutProof}`);
      const clientProof = bytesOf(proof);
      const isCorrect = () =>
        verifier !== null && isCurrentVerifier(options.users, user, hash, verifier) &&
        isClientProof(hash, verifier, authMessage, clientProof);
      if (!options.checkAttempt(user, isCorrect) || verifier === null) throw authenticationError();
      const signature = serverSignature(hash, verifier, authMessage).toBase64();
      return { response: utf8(`v=${signature}`), user };
    };
    return { response: utf8(response), user: null };
  };
}

function bytesOf(base64: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(base64);
  } catch {
    throw malformed();
  }
}
