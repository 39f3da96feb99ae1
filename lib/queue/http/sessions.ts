/**
 * This module keeps the sessions of signed-in browsers, so that pages need not store a token or
 * password.
 */

import { AuthenticatedLogin, type UserDirectory } from "../../consensus/net/credentials.ts";
import { fairEvictionIndex } from "../../base/fair_share.ts";
import { type Principal, principalName } from "../access/access.ts";

/**
 * The maximum number of sessions. If the limit is exceeded, the user with the most sessions loses
 * the oldest of them.
 */
const MAX_SESSIONS = 256;

export class Sessions {
  private readonly open = new Map<string, AuthenticatedLogin>();
  private readonly cookieName: string;

  /**
   * `manager` is part of the cookie name, because a browser sends cookies to all ports of a host.
   * `newIdentity` returns 64 random bits in hexadecimal.
   */
  constructor(
    manager: string,
    private readonly newIdentity: () => string,
    private readonly users: UserDirectory,
  ) {
    this.cookieName = `trilog_${manager}`;
  }

  /**
   * Opens a session and returns its `Set-Cookie` header. The session ends when the browser or this
   * process exits. If `encrypted` is true, the browser sends the cookie only over TLS.
   */
  begin(principal: Principal, encrypted: boolean): string {
    const id = this.newIdentity() + this.newIdentity();
    this.open.set(id, new AuthenticatedLogin(this.users, principal));
    if (this.open.size > MAX_SESSIONS) {
      const owners = [...this.open.values()].map(({ principal }) => principalName(principal));
      this.open.delete([...this.open.keys()][fairEvictionIndex(owners)]);
    }
    const attributes = `Path=/; HttpOnly; SameSite=Strict${encrypted ? "; Secure" : ""}`;
    return `${this.cookieName}=${id}; ${attributes}`;
  }

  /**
   * Returns the principal of the session in a `Cookie` header. Returns undefined if there is no
   * such session, or if the user was removed or has changed password.
   */
  principalOf(cookies: string): Principal | undefined {
    for (const part of cookies.split(/; */)) {
      const at = part.indexOf("=");
      const login = this.open.get(part.slice(at + 1));
      if (part.slice(0, at) !== this.cookieName || login === undefined) continue;
      return login.isValid ? login.principal : undefined;
    }
    return undefined;
  }
}
