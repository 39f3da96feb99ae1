/**
 * Logins of Kafka clients: SASL with the mechanisms PLAIN (RFC 4616) and SCRAM (RFC 5802), against
 * the users of the cluster. An exchange takes the client's messages one by one; it ends in the name
 * of the user, or throws {@link KafkaRefusal}.
 */

import { textOf, utf8 } from "../../base/bytes.ts";
import { isPresent, type UserDirectory } from "../../consensus/net/credentials.ts";
import type { LoginJudge } from "../../consensus/net/login_attempts.ts";
import {
  inventedChallenge,
  isClientProof,
  isPassword,
  type ScramHash,
  serverSignature,
} from "../../consensus/net/scram.ts";
import { kafkaError, KafkaRefusal } from "./error_codes.ts";

/** The server's answer to one message, and the principal after the last one: null before. */
export interface SaslStep {
  readonly answer: Uint8Array;
  readonly user: string | null;
}

export type SaslExchange = (message: Uint8Array) => SaslStep;

export interface SaslOptions {
  readonly users: Pick<UserDirectory, "find" | "olderShare">;
  readonly judge: LoginJudge;
  /** An unpredictable text that was never used before. */
  readonly newNonce: () => string;
  /** Bytes that depend on a name alone, and that a client cannot compute: salts of no user. */
  readonly saltOf: (name: string) => Uint8Array;
}

export const mechanisms: Readonly<Record<string, (options: SaslOptions) => SaslExchange>> = {
  "PLAIN": plain,
  "SCRAM-SHA-256": (options) => scram("sha-256", options),
  "SCRAM-SHA-512": (options) => scram("sha-512", options),
};

function refusal(state = "the user or password is wrong"): KafkaRefusal {
  return new KafkaRefusal(kafkaError.saslAuthenticationFailed, `Cannot log in: ${state}`);
}

function malformed(): KafkaRefusal {
  return refusal("a message of the client is malformed");
}

function read(message: Uint8Array): string {
  try {
    return textOf(message);
  } catch {
    throw malformed();
  }
}

/** One message: the user to act as (not used), name and password, with a zero byte between. */
function plain({ users, judge }: SaslOptions): SaslExchange {
  return (message) => {
    const [actAs, name, password, ...rest] = read(message).split("\0");
    if (password === undefined || rest.length > 0) throw malformed();
    if (actAs !== "" && actAs !== name) throw refusal();
    const verifiers = users.find(name);
    const isRight = () => verifiers !== null && isPassword(verifiers["sha-256"], password);
    if (!judge(name, isRight)) throw refusal();
    return { answer: new Uint8Array(0), user: name };
  };
}

/** The header of the first message (no channel binding), and the message itself. */
const CLIENT_FIRST = /^([ny],(?:a=[^,]*)?,)(n=([^,]+),r=([^,]+)(?:,.*)?)$/;
const CLIENT_FINAL = /^(c=([^,]*),r=([^,]*)(?:,.*)?),p=([^,]*)$/;

function scram(hash: ScramHash, options: SaslOptions): SaslExchange {
  let judge: SaslExchange | null = null;
  return (message) => {
    if (judge !== null) return judge(message);
    const [, header, first, encodedName, clientNonce] = CLIENT_FIRST.exec(read(message)) ?? [];
    if (first === undefined) throw malformed();
    const user = encodedName.replaceAll("=2C", ",").replaceAll("=3D", "=");
    const verifier = options.users.find(user)?.[hash] ?? null;
    // An unknown user gets a salt that stays the same: the answer does not show which users exist.
    const { salt, iterations } = verifier ??
      inventedChallenge(options.saltOf(user), options.users);
    const nonce = clientNonce + options.newNonce();
    const answer = `r=${nonce},s=${salt.toBase64()},i=${iterations}`;
    judge = (final) => {
      const [, unsigned, binding, repeated, proof] = CLIENT_FINAL.exec(read(final)) ?? [];
      // librdkafka 2.0 puts its own nonce before both once more; Kafka accepts that, too.
      const isExpected = binding === utf8(header).toBase64() && repeated?.endsWith(nonce);
      if (proof === undefined || !isExpected) throw malformed();
      const signed = utf8(`${first},${answer},${unsigned}`);
      const sent = bytesOf(proof);
      const isRight = () =>
        verifier !== null && isPresent(options.users, user, hash, verifier) &&
        isClientProof(hash, verifier, signed, sent);
      if (!options.judge(user, isRight) || verifier === null) throw refusal();
      const signature = serverSignature(hash, verifier, signed).toBase64();
      return { answer: utf8(`v=${signature}`), user };
    };
    return { answer: utf8(answer), user: null };
  };
}

function bytesOf(base64: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(base64);
  } catch {
    throw malformed();
  }
}
