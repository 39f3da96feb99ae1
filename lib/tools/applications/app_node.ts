/** What the nodes of `trilog atm` and `trilog kv` set up alike; their terminals never load it. */

import type { AnyApplication } from "../../apps/replicated_app/application.ts";
import type { NodeOptions } from "../../consensus/node/node.ts";
import type { AppCommand, AppContext } from "./app_command.ts";
import type { PageOptions } from "./group_http.ts";
import { checkOwnPeer, processOptions, sharesWithHttp } from "../launch/deno_server_setup.ts";

/** What a node is made with; throws `usage` where a flag is missing. */
export function nodeOptions(
  app: AppCommand,
  { flags }: AppContext,
  { describeCommand, describeQuestion }: AnyApplication,
  logLevel: AppContext["flags"]["logLevel"],
  writeLog: (line: string) => void,
): Omit<NodeOptions, "machine" | "onFatal"> & PageOptions {
  const { id, listen, peers, data, segmentBytes, takeoverAfter } = flags;
  const needed = { "--id": id, "--listen": listen, "--peers": peers, "--data": data };
  const missing = Object.entries(needed).filter(([, value]) => value === undefined);
  if (missing.length > 0) {
    const names = missing.map(([name]) => name).join(", ");
    throw app.usage(`${names} missing (or --connect HOST:PORT)`);
  }
  const serverFlags = { ...flags, id: id!, listen: listen!, data: data!, logLevel };
  checkOwnPeer(`trilog ${app.program}`, { ...serverFlags, peers: peers! });
  const shares = sharesWithHttp(flags);
  return {
    ...processOptions(serverFlags, writeLog, shares),
    http: flags.http,
    httpConnections: shares.httpConnections,
    group: app.program,
    peers: peers!,
    segmentBytes,
    takeoverMs: takeoverAfter,
    events: { command: describeCommand, question: describeQuestion },
  };
}
