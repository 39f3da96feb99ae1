/** This module implements `trilog raft`. It serves the page so that the library needs no HTTP. */

import { APP_GROUP } from "../../apps/library/commands.ts";
import { unlessAborted } from "../../base/async/abort.ts";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { TrilogError } from "../../base/errors.ts";
import { silentLogger } from "../../base/logging/logger.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { clientToken } from "../../consensus/net/handshake/keys.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import { fetchStatus } from "../../consensus/node/backends.ts";
import type { NodeStatus } from "../../consensus/node/protocol.ts";
import { raftViewMethod } from "../../consensus/node/raft_view.ts";
import { HttpServer } from "../../gateways/http/server/system_server.ts";
import { stopHttp } from "../../server/http_service.ts";
import type { Context, Invocation } from "../../terminal/command.ts";
import { exitStatus } from "../../terminal/program.ts";
import { printError } from "../../terminal/terminal.ts";
import { newCaller } from "../credentials/caller.ts";
import { readToken, type SecretFlags } from "../credentials/secrets.ts";
import type { TlsFlags } from "../credentials/tls_files.ts";
import { serverCaller } from "../shared/managers_client.ts";
import { groupRouter } from "./group_router.ts";

type PageFlags = SecretFlags & TlsFlags & {
  readonly connect: readonly string[];
  readonly port: number;
};

const CONNECT_TIMEOUT_MS = 5_000;
const STATUS_TIMEOUT_MS = 1_000;
const MAX_CONNECTIONS = 64;

export async function serveRaftPage(
  { flags, terminal, signal }: Invocation<PageFlags> & Pick<Context, "signal">,
): Promise<number> {
  const caller = newCaller(flags, "trilog");
  try {
    const first = await firstAnswer(caller, flags.connect);
    await requireLibraryNode(caller, first);
    const router = groupRouter({
      // The page shows commands, which other users of this machine must not see.
      token: clientToken(readToken(flags)),
      logger: silentLogger,
      hostNames: new Set(),
      routes: [],
      page: {
        group: APP_GROUP,
        status: statusReader(caller, flags.connect, first),
        statusAt: (address, timeoutMs) => fetchStatus(caller, address, timeoutMs),
        callServer: serverCaller(caller),
      },
    });
    const server = await HttpServer.listen({
      host: "127.0.0.1",
      port: flags.port,
      maxConnections: MAX_CONNECTIONS,
      clock: systemClock,
      logger: silentLogger,
      handle: router.handle.bind(router),
    });
    printError(terminal, `the Raft page is at http://${server.address}/`);
    printError(
      terminal,
      `log in with the output of: trilog token client --token-file ${flags.tokenFile}`,
    );
    await unlessAborted(new Promise<never>(() => {}), signal);
    await stopHttp(server);
    return exitStatus.done;
  } finally {
    caller.close();
  }
}

interface Answer {
  readonly address: string;
  readonly status: NodeStatus;
}

/** Rejects with the error of the first address if no node answers. */
function firstAnswer(caller: Caller, addresses: readonly string[]): Promise<Answer> {
  const answers = addresses.map(async (address) => ({
    address,
    status: await fetchStatus(caller, address, CONNECT_TIMEOUT_MS),
  }));
  return Promise.any(answers).catch(({ errors }: AggregateError) => Promise.reject(errors[0]));
}

async function requireLibraryNode(caller: Caller, { address, status }: Answer): Promise<void> {
  const request = { group: APP_GROUP, after: 0 };
  const view = await serverCaller(caller)(address, raftViewMethod, request, CONNECT_TIMEOUT_MS);
  if (view !== null || status.role === "blank") return;
  const reason = "it is not a node of trilog/raft. Start it with --http, and open its own page";
  throw new TrilogError("invalid_argument", `Cannot show ${address}: ${reason}`);
}

/** Stays with one member while it answers, so that the page's point of view does not flicker. */
function statusReader(
  caller: Caller,
  given: readonly string[],
  first: Answer,
): () => Promise<NodeStatus> {
  let { address, status: { members } } = first;
  return async () => {
    let status = await fetchStatus(caller, address, STATUS_TIMEOUT_MS)
      .catch(ignoreBecause("the other members are asked", null));
    if (status === null) {
      const known = new Set([...given, ...members.map((member) => member.address)]);
      ({ address, status } = await firstAnswer(caller, [...known]));
    }
    if (status.members.length > 0) members = status.members;
    return status;
  };
}
