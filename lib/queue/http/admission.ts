/**
 * The identity of a caller over HTTP: the cluster's token for clients as `Bearer`, or a user's name and password as
 * `Basic`. The API itself may read and write all messages, so the rights for them are checked here.
 */

import { createHash } from "node:crypto";
import { charactersOf, equalBytes, textOf } from "../../base/bytes.ts";
import type { TrilogError } from "../../base/errors.ts";
import type { LoginAttempts } from "../../consensus/net/login_attempts.ts";
import { isPassword } from "../../consensus/net/scram.ts";
import type { Access, Principal, Right } from "../access/access.ts";
import { unserved } from "./message.ts";
import type { Parameters } from "./parameters.ts";

export interface AdmissionOptions {
  /** What `Bearer` must carry; "" where clients need no token. */
  readonly token: string;
  readonly access: Access;
  readonly attempts: LoginAttempts;
}

/** What users need for the routes that reach partitions themselves. */
const MESSAGE_RIGHTS: { readonly [route: string]: Right } = {
  "POST /producer/produce": "produce",
  "POST /consumer/consume": "consume",
  "GET /consumer/consume": "consume",
  "POST /topics/{topic}/groups/{group}/take": "consume",
  "POST /topics/{topic}/groups/{group}/renew": "consume",
  "POST /topics/{topic}/groups/{group}/done": "consume",
  "POST /topics/{topic}/groups/{group}/retry": "consume",
  "POST /topics/{topic}/groups/{group}/release": "consume",
  "POST /topics/{topic}/groups/{group}/reject": "consume",
  "GET /topics/{topic}/stream": "consume",
  "GET /size": "consume",
  "GET /dashboard/messages": "consume",
  "GET /dashboard/search": "consume",
};

export class Admission {
  constructor(private readonly options: AdmissionOptions) {}

  get access(): Access {
    return this.options.access;
  }

  /**
   * What an `Authorization` header proves that comes from the address `from`; throws `unauthorized`,
   * `too_many_attempts`, or `unavailable` while it is not known which users there are.
   */
  principalOf(authorization: string, from: string): Principal {
    const { token, access } = this.options;
    const [, scheme = "", given = ""] = /^(\S+) +(\S+)$/.exec(authorization.trim()) ?? [];
    if (/^bearer$/i.test(scheme) && token !== "" && isSame(given, token)) return { kind: "client" };
    const isLogin = /^basic$/i.test(scheme);
    if (!access.ready && (isLogin || token === "")) throw unready();
    if (isLogin) return this.login(given, from);
    if (token === "" && !access.required) return { kind: "anonymous" };
    const needed = access.required ? "Basic (a user's name and password) or Bearer" : "Bearer";
    const state = /^bearer$/i.test(scheme) && token !== ""
      ? "that is not the clients' token, which `trilog token client --token-file FILE` prints"
      : `Authorization: ${needed} is needed`;
    throw unserved("unauthorized", state);
  }

  /**
   * Throws `not_authorized` where a user may not read or write the messages that a request is about.
   * All other requests go to the managers, which check the rights.
   */
  check(principal: Principal, method: string, path: string, parameters: Parameters): void {
    const right = MESSAGE_RIGHTS[`${method} ${path}`];
    if (right === undefined || principal.kind !== "user") return;
    this.options.access.authorize(principal, right, parameters.text("topic", "topic_name"));
  }

  private login(encoded: string, from: string): Principal {
    const { access, attempts } = this.options;
    const [, name = "", password = ""] = /^([^:]*):(.*)$/s.exec(decoded(encoded)) ?? [];
    const verifiers = access.find(name);
    const isRight = () => verifiers !== null && isPassword(verifiers["sha-256"], password);
    if (!attempts.from(from)(name, isRight) || verifiers === null) {
      if (!access.current) throw unready();
      throw unserved("unauthorized", "wrong user or password");
    }
    return { kind: "user", name };
  }
}

function unready(): TrilogError {
  return unserved("unavailable", "this manager has not heard yet which users there are");
}

/** In UTF-8, or in Latin-1, as some clients write it (RFC 7617, appendix B). */
function decoded(base64: string): string {
  let bytes: Uint8Array;
  try {
    bytes = Uint8Array.fromBase64(base64);
  } catch {
    return "";
  }
  try {
    return textOf(bytes);
  } catch {
    return charactersOf(bytes);
  }
}

/** Hashes are compared, so that the time taken says nothing of the token. */
function isSame(given: string, token: string): boolean {
  const digest = (text: string) => createHash("sha256").update(text).digest();
  return equalBytes(digest(given), digest(token));
}
