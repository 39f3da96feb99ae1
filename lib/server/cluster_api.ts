/** The HTTP API and the pages of a queue cluster: a client of the whole cluster in one of its servers. */

import { clientToken, tokenCredential } from "../consensus/net/keys.ts";
import { LoginAttempts } from "../consensus/net/login_attempts.ts";
import type { ServerProcess } from "../consensus/multiraft/process.ts";
import type { Access } from "../queue/access/access.ts";
import { Client } from "../queue/client/client.ts";
import { Managers } from "../queue/client/managers.ts";
import { Admission } from "../queue/http/admission.ts";
import { HttpApi } from "../queue/http/api.ts";
import type { HttpAnswer, HttpRequest } from "../queue/http/message.ts";
import { metadataMethod, metricsMethod } from "../queue/protocol/mod.ts";
import { dashboardRoutes } from "../tools/dashboard/mod.ts";
import { MANAGERS_GROUP } from "./stored_commands.ts";

export interface ClusterApiOptions {
  readonly process: ServerProcess;
  /** The users, as the process has them. */
  readonly access: Access;
  /** Addresses of managers, as they are known at the start. */
  readonly managers: readonly string[];
  /** See `Observation`; by default whether any manager answers. */
  readonly ready?: (deadlineMs: number) => Promise<void>;
  /** See `Observation`. */
  readonly isRegistered?: () => boolean;
  /** An address of its own, beside that of the process. */
  readonly listen?: string | undefined;
  /** Names under which browsers reach it, beside those of the managers. */
  readonly hostNames: readonly string[];
  /** Whether the dashboard may change anything. */
  readonly operations: boolean;
}

/** Any linearizable read serves as a probe; this one has a short answer. */
const PROBE = { topics: [], consistency: "linearizable" } as const;

export class ClusterApi {
  private readonly client: Client;
  private readonly api: HttpApi;

  constructor(options: ClusterApiOptions) {
    const { process, managers } = options;
    const { name, token, clock, random, newIdentity } = process.options;
    this.client = Client.unconnected({
      bootstrap: managers,
      credential: tokenCredential(token),
      name: "http",
      clock,
      random,
      newRequestId: newIdentity,
      sockets: process.sockets,
    });
    this.api = newApi(this.client, options, name);
  }

  /** Answers a request; never rejects. */
  handle(request: HttpRequest): Promise<HttpAnswer> {
    return this.api.handle(request);
  }

  close(): void {
    this.client.close();
  }
}

function newApi(client: Client, options: ClusterApiOptions, name: string): HttpApi {
  const { process, access, managers, listen, hostNames, operations } = options;
  const { token, logger, clock, random, openToClients = token === "" } = process.options;
  // It asks as a server of the cluster: it says for whom.
  const asServer = new Managers(process.caller, clock, random, managers);
  const admission = new Admission({
    token: openToClients ? "" : clientToken(token),
    access,
    attempts: new LoginAttempts(clock),
  });
  const addresses = [process.address, process.bound, ...managers, ...listen ? [listen] : []];
  return new HttpApi({
    queue: client,
    managers: asServer,
    logger,
    admission,
    hostNames: new Set([...addresses.map(hostOf), ...hostNames.map((name) => name.toLowerCase())]),
    pages: dashboardRoutes({
      client,
      clock,
      logger,
      name,
      operations,
      managersGroup: MANAGERS_GROUP,
    }),
    observation: {
      name,
      ready: options.ready ?? (async (deadlineMs) => {
        await asServer.request(metadataMethod, PROBE, deadlineMs);
      }),
      isRegistered: options.isRegistered,
      metrics: async (address, deadlineMs) => {
        const request = { asker: name };
        return (await client.askServer(address, metricsMethod, request, deadlineMs)).families;
      },
    },
  });
}

/** Name or address in `host:port`, in lower case. */
export function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(":")).toLowerCase();
}
