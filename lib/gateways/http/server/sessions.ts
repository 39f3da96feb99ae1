/**
 * This module issues and checks the session cookies of signed-in browsers, so that pages need not
 * store a token or password. A cookie is signed rather than stored, because a load balancer may send
 * each request to another server.
 */

import { equalBytes, utf8 } from "../../../base/encoding/bytes.ts";
import type { Clock } from "../../../base/time/clock.ts";
import { limits } from "../../../base/limits.ts";
import { hmac } from "../../../consensus/net/handshake/keys.ts";
import type { Principal } from "../../../protocol/access/access.ts";
import type { Admission } from "./admission.ts";

/** A cookie's value: the expiry time, the user's name (empty for the client token), and the MAC. */
const COOKIE_VALUE = /^(\d{1,16})\.((?:[0-9a-f]{2})*)\.[0-9a-f]{64}$/;

/** Derives the key that signs a cluster's sessions. Clients cannot derive it from their token. */
export function sessionKeyOf(clusterToken: string, clusterId: string | null): Uint8Array {
  return hmac(utf8(clusterToken), utf8(`trilog session ${clusterId}`));
}

export class Sessions {
  constructor(
    private readonly key: () => Uint8Array,
    private readonly admission: Pick<Admission, "secretOf">,
    private readonly clock: Clock,
  ) {}

  /**
   * Returns the `Set-Cookie` header of a new session, or null for a caller without credentials. If
   * `encrypted` is true, the browser sends the cookie only over TLS.
   */
  begin(principal: Principal, encrypted: boolean): string | null {
    const value = this.valueFor(principal, Math.floor(this.clock.wallMs()) + limits.sessionMs);
    if (value === null) return null;
    // Without `Path`, the cookie applies to the path under which a proxy serves the API, and the
    // other applications of that host do not receive it.
    return `${this.cookieName()}=${value}; HttpOnly; SameSite=Strict${encrypted ? "; Secure" : ""}`;
  }

  /** Returns the `Set-Cookie` header that makes a browser delete its session. */
  end(): string {
    return `${this.cookieName()}=; Max-Age=0; HttpOnly; SameSite=Strict`;
  }

  /**
   * Returns the principal of the session in a `Cookie` header. Returns undefined if there is no
   * such session, if it has expired, or if the user was removed or has changed password.
   */
  principalOf(cookies: string): Principal | undefined {
    return this.find(cookies)?.principal;
  }

  /** Returns when the session in a `Cookie` header expires, or undefined as {@link principalOf} does. */
  expiryOf(cookies: string): number | undefined {
    return this.find(cookies)?.expiresAtMs;
  }

  private find(cookies: string): { principal: Principal; expiresAtMs: number } | undefined {
    if (cookies === "") return undefined;
    const prefix = `${this.cookieName()}=`;
    for (const cookie of cookies.split(/; */).filter((cookie) => cookie.startsWith(prefix))) {
      const value = cookie.slice(prefix.length);
      const [, expiresAtMs = "0", nameHex = ""] = COOKIE_VALUE.exec(value) ?? [];
      if (Number(expiresAtMs) <= this.clock.wallMs()) continue;
      const name = new TextDecoder().decode(Uint8Array.fromHex(nameHex));
      const principal: Principal = name === "" ? { kind: "client" } : { kind: "user", name };
      const expected = this.valueFor(principal, Number(expiresAtMs));
      if (expected !== null && equalBytes(this.mac(expected), this.mac(value))) {
        return { principal, expiresAtMs: Number(expiresAtMs) };
      }
    }
    return undefined;
  }

  /** The name differs between clusters, because a browser sends cookies to all ports of a host. */
  private cookieName(): string {
    return `trilog_${this.mac("cookie name").toHex().slice(0, 8)}`;
  }

  /** The MAC covers the principal's secret, so that a new password ends the user's sessions. */
  private valueFor(principal: Principal, expiresAtMs: number): string | null {
    const secret = this.admission.secretOf(principal);
    if (secret === null) return null;
    const claims = `${expiresAtMs}.${
      utf8(principal.kind === "user" ? principal.name : "").toHex()
    }`;
    return `${claims}.${this.mac(`${claims}.${secret}`).toHex()}`;
  }

  /** Values are also compared by their MACs, so that the timing reveals nothing about them. */
  private mac(text: string): Uint8Array {
    return hmac(this.key(), utf8(text));
  }
}
