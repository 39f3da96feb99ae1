/**
 * This module authenticates HTTP callers. A caller sends either the cluster's client token as
 * `Bearer`, or a user name and password as `Basic`. The API's connection to the brokers may read
 * and write all messages, so this module also checks the caller's permission to read or write them.
 */

import { createHash } from "node:crypto";
import { charactersOf, equalBytes, textOf } from "../../../base/encoding/bytes.ts";
import { toTrilogError, type TrilogError } from "../../../base/errors.ts";
import type { LoginAttempts } from "../../../consensus/net/handshake/login_attempts.ts";
import { isPassword } from "../../../consensus/net/handshake/scram.ts";
import {
  type Access,
  CLUSTER,
  type Permission,
  type Principal,
} from "../../../protocol/access/access.ts";
import { requestError } from "../message.ts";
import type { Parameters } from "../schema/parameters.ts";
import {
  awaitsFirstUsers,
  USERS_NOT_LOADED,
} from "../../../consensus/net/handshake/credentials.ts";

export interface AdmissionOptions {
  /** The token that `Bearer` must carry, or "" if clients need no token. */
  readonly token: string;
  readonly access: Access;
  readonly attempts: LoginAttempts;
}

/** The permission that a user needs for each route that accesses partitions directly. */
const MESSAGE_PERMISSIONS: { readonly [route: string]: Permission } = {
  "POST /producer/produce": "produce",
  "POST /topics/{topic}/messages": "produce",
  "POST /consumer/consume": "consume",
  "GET /consumer/consume": "consume",
  "POST /topics/{topic}/groups/{group}/take": "consume",
  "POST /topics/{topic}/groups/{group}/renew": "consume",
  "POST /topics/{topic}/groups/{group}/done": "consume",
  "POST /topics/{topic}/groups/{group}/retry": "consume",
  "POST /topics/{topic}/groups/{group}/release": "consume",
  "POST /topics/{topic}/groups/{group}/reject": "consume",
  "GET /topics/{topic}/stream": "consume",
  "GET /topics/{topic}/partitions/{partition}/messages": "consume",
  "GET /topics/{topic}/partitions/{partition}/offset": "consume",
  "GET /size": "consume",
  "GET /dashboard/message": "consume",
  "GET /dashboard/messages": "consume",
  "GET /dashboard/search": "consume",
};

/**
 * The dashboard's routes can read with the server's own connection, so any that neither table lists
 * is for administrators only. These check permissions themselves, or show what every login may see.
 */
const DASHBOARD_ROUTES_FOR_ANY_LOGIN = new Set([
  "GET /dashboard/count",
  "GET /dashboard/events",
  "GET /dashboard/group",
  "GET /dashboard/group_state",
  "GET /dashboard/history",
  "GET /dashboard/keys",
  "GET /dashboard/locks",
  "GET /dashboard/queue",
  "GET /dashboard/raft",
  "GET /dashboard/topic",
  "GET /dashboard/work",
  "POST /dashboard/operation",
]);

export class Admission {
  constructor(private readonly options: AdmissionOptions) {}

  get access(): Access {
    return this.options.access;
  }

  /**
   * Returns the principal for an `Authorization` header that was sent from the address `from`.
   * Throws `unauthorized` or `too_many_attempts`, or `unavailable` if the users have not been
   * loaded yet.
   */
  principalOf(authorization: string, from: string): Principal {
    const { token, access } = this.options;
    const [, scheme = "", credentials = ""] = /^(\S+) +(\S+)$/.exec(authorization.trim()) ?? [];
    if (/^bearer$/i.test(scheme) && token !== "" && tokensMatch(credentials, token)) {
      return { kind: "client" };
    }
    const isLogin = /^basic$/i.test(scheme);
    if (!access.ready && (isLogin || token === "")) throw usersNotLoadedError();
    if (isLogin) return this.login(credentials, from);
    if (token === "" && !access.required) return { kind: "anonymous" };
    const acceptedSchemes = access.required
      ? "Basic (a user's name and password) or Bearer"
      : "Bearer";
    const reason = /^bearer$/i.test(scheme) && token !== ""
      ? "that is not the clients' token, which `trilog token client --token-file FILE` prints"
      : `Authorization: ${acceptedSchemes} is needed`;
    throw requestError("unauthorized", reason);
  }

  /**
   * Throws `not_authorized` if a user may not read or write the messages of the requested topic,
   * or may not use a route of the dashboard. All other requests go to the managers, which check
   * permissions themselves.
   */
  check(principal: Principal, method: string, path: string, parameters: Parameters): void {
    if (principal.kind !== "user") return;
    const route = `${method} ${path}`;
    const permission = MESSAGE_PERMISSIONS[route];
    if (permission !== undefined) {
      this.access.authorize(principal, permission, parameters.text("topic", "topic_name"));
    } else if (path.startsWith("/dashboard/") && !DASHBOARD_ROUTES_FOR_ANY_LOGIN.has(route)) {
      this.access.authorize(principal, "admin", CLUSTER);
    }
  }

  /**
   * Returns the stored form of the credential with which a principal logs in, or null if it has
   * none. Throws `unavailable` if the users have not been loaded yet.
   */
  secretOf(principal: Principal): string | null {
    const { token, access } = this.options;
    if (principal.kind !== "user") {
      return principal.kind === "client" && token !== "" ? token : null;
    }
    if (!access.ready) throw usersNotLoadedError();
    const verifiers = access.find(principal.name);
    // Kafka's tools change the password of one mechanism at a time.
    return verifiers &&
      verifiers["sha-256"].storedKey.toHex() + verifiers["sha-512"].storedKey.toHex();
  }

  private login(encoded: string, from: string): Principal {
    const { access, attempts } = this.options;
    const [, name = "", password = ""] = /^([^:]*):(.*)$/s.exec(decodeCredentials(encoded)) ?? [];
    if (awaitsFirstUsers(access)) throw usersNotLoadedError();
    const verifiers = access.find(name);
    const isCorrect = () => verifiers !== null && isPassword(verifiers["sha-256"], password);
    if (!attempts.checkerFor(from)(name, isCorrect) || verifiers === null) {
      if (!access.current) throw usersNotLoadedError();
      throw requestError("unauthorized", "wrong user or password");
    }
    return { kind: "user", name };
  }
}

export function usersNotLoadedError(): TrilogError {
  return requestError("unavailable", USERS_NOT_LOADED);
}

/**
 * Returns whether `authenticate` fails only because the users have not been loaded yet. It is
 * called only in that state, in which it checks no password and so counts no login attempt.
 */
export function lacksUsers({ ready }: Access, authenticate: () => unknown): boolean {
  try {
    if (!ready) authenticate();
    return false;
  } catch (thrown) {
    return toTrilogError(thrown).code === "unavailable";
  }
}

/** Decodes credentials as UTF-8, or as Latin-1, which some clients send (RFC 7617, appendix B). */
function decodeCredentials(base64: string): string {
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

/** Compares the hashes of two tokens, so that the timing reveals nothing about the token. */
function tokensMatch(credentials: string, token: string): boolean {
  const digest = (text: string) => createHash("sha256").update(text).digest();
  return equalBytes(digest(credentials), digest(token));
}
