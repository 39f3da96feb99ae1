/** What the nodes of `trilog atm` and `trilog kv` set up alike; their terminals never load it. */

import type { AnyApplication } from "../../apps/replicated_app/application.ts";
import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { clientToken } from "../../consensus/net/keys.ts";
import { LoginAttempts } from "../../consensus/net/login_attempts.ts";
import { LocalBackend } from "../../consensus/node/backends.ts";
import type { Node } from "../../consensus/node/node.ts";
import { serveRaftView } from "../../consensus/node/raft_view.ts";
import { Access } from "../../queue/access/access.ts";
import type { ManagerRequests } from "../../queue/access/delegation.ts";
import { Admission } from "../../queue/http/admission.ts";
import { HttpRouter } from "../../queue/http/router.ts";
import { askMethod } from "../../queue/protocol/calls.ts";
import { groupPageRoutes } from "../dashboard/group_page.ts";
import { hostOf } from "../../server/cluster_api.ts";
import { HttpService } from "../../server/http_service.ts";
import { describeEntry } from "../../server/stored_commands.ts";
import { refuseOtherKind } from "../launch/deno_directory_kind.ts";
import { checkOwnPeer, processOptions, sharesWithHttp } from "../launch/deno_server_setup.ts";
import type { AppCommand, AppContext } from "./app_command.ts";

/** What a node is made with; throws `usage` where a flag is missing. */
export function nodeOptions(
  app: AppCommand,
  { flags }: AppContext,
  { describeCommand, describeQuestion }: AnyApplication,
  logLevel: AppContext["flags"]["logLevel"],
  writeLog: (line: string) => void,
) {
  const { id, listen, peers, data, segmentBytes, takeoverAfter } = flags;
  const needed = { "--id": id, "--listen": listen, "--peers": peers, "--data": data };
  const missing = Object.entries(needed).filter(([, value]) => value === undefined);
  if (missing.length > 0) {
    const names = missing.map(([name]) => name).join(", ");
    throw app.usage(`${names} missing (or --connect HOST:PORT)`);
  }
  const serverFlags = { ...flags, id: id!, listen: listen!, data: data!, logLevel };
  checkOwnPeer(`trilog ${app.program}`, { ...serverFlags, peers: peers! });
  refuseOtherKind(app.program, serverFlags.data);
  const shares = sharesWithHttp(flags);
  return {
    ...processOptions(serverFlags, writeLog, shares),
    /** Address of the page; undefined: there is none. */
    http: flags.http,
    httpConnections: shares.httpConnections,
    group: app.program,
    peers: peers!,
    segmentBytes,
    takeoverMs: takeoverAfter,
    events: { command: describeCommand, question: describeQuestion },
  };
}

/** A bank and a store have no managers, and no route of the page asks for them. */
const noManagers: ManagerRequests = {
  request: ({ name }) =>
    Promise.reject(new TrilogError("unknown_method", `Cannot ask ${name}: there are no managers`)),
};

/** Describes the group to the pages of its nodes, and serves one where there is an address. */
export function serveGroup(
  node: Node,
  options: ReturnType<typeof nodeOptions> & { readonly onFatal: (error: unknown) => void },
): HttpService | null {
  // Each client of the group may read all that it holds.
  serveRaftView(node.process, describeEntry, () => true);
  const { http: listen, name, logger, group, openToClients, token } = options;
  if (listen === undefined) return null;
  const backend = new LocalBackend(node);
  const router = new HttpRouter({
    name,
    clock: systemClock,
    newIdentity: randomIdentity,
    logger,
    admission: new Admission({
      token: openToClients ? "" : clientToken(token),
      access: new Access(true),
      attempts: new LoginAttempts(systemClock),
    }),
    managers: noManagers,
    hostNames: new Set([listen, node.address].map(hostOf)),
    routes: [],
    pages: groupPageRoutes({
      group,
      status: () => node.status(),
      statusAt: backend.statusAt.bind(backend),
      ask: (address, method, request, deadlineMs) =>
        askMethod(node.process.caller, address, method, request, deadlineMs),
    }),
  });
  const service = { ...options, listen, maxConnections: options.httpConnections };
  return new HttpService(service, router.handle.bind(router));
}
