/** This module answers the HTTP requests for the page of a cluster that is a single Raft group. */

import { TrilogError } from "../../base/errors.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { LoginAttempts } from "../../consensus/net/handshake/login_attempts.ts";
import { type GroupPageOptions, groupPageRoutes } from "../../monitor/dashboard/group_page.ts";
import { Access } from "../../protocol/access/access.ts";
import type { ManagerRequests } from "../../protocol/access/delegation.ts";
import { HttpRouter, type HttpRouterOptions } from "../../gateways/http/router.ts";
import { Admission } from "../../gateways/http/server/admission.ts";

export interface GroupRouterOptions
  extends Pick<HttpRouterOptions, "stalls" | "sessionKey" | "logger" | "hostNames" | "routes"> {
  /** The token with which callers log in, or "" if they need none. */
  readonly token: string;
  readonly page: GroupPageOptions;
}

/** The router requires managers, but such a cluster has none, and its page never calls one. */
const noManagers: ManagerRequests = {
  request: ({ name }) =>
    Promise.reject(
      new TrilogError("unknown_method", `Cannot call ${name}: this cluster has no managers`),
    ),
};

export function groupRouter({ token, page, ...options }: GroupRouterOptions): HttpRouter {
  const attempts = new LoginAttempts(systemClock);
  return new HttpRouter({
    ...options,
    clock: systemClock,
    newIdentity: randomIdentity,
    admission: new Admission({ token, access: new Access(true), attempts }),
    managers: noManagers,
    pages: groupPageRoutes(page),
  });
}
