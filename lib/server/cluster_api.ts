/**
 * This module builds the HTTP API and the dashboard of a queue cluster. They run inside a server as
 * a client of the whole cluster.
 */

import { clientToken, tokenCredential } from "../consensus/net/keys.ts";
import { LoginAttempts } from "../consensus/net/login_attempts.ts";
import type { ServerProcess } from "../consensus/multiraft/process.ts";
import type { Access } from "../queue/access/access.ts";
import { Client } from "../queue/client/client.ts";
import { Managers } from "../queue/client/managers.ts";
import { Admission } from "../queue/http/admission.ts";
import { HttpApi } from "../queue/http/api.ts";
import type { HttpRequest, HttpResponse } from "../queue/http/message.ts";
import { metadataMethod, metricsMethod } from "../queue/protocol/mod.ts";
import { dashboardRoutes } from "../monitor/dashboard/mod.ts";
import { MANAGERS_GROUP } from "./stored_commands.ts";

export interface ClusterApiOptions {
  readonly process: ServerProcess;
  /** The process's view of the users and their permissions. */
  readonly access: Access;
  /** The managers' addresses as known at startup. */
  readonly managers: readonly string[];
  /**
   * The readiness check (see `Observation`). The default checks that the managers answer a
   * linearizable read.
   */
  readonly ready?: (deadlineMs: number) => Promise<void>;
  /** Whether this server's broker has registered with the managers (see `Observation`). */
  readonly isRegistered?: () => boolean;
  /** A separate address for HTTP, in addition to the process's own. */
  readonly listen?: string | undefined;
  /** Additional host names under which browsers reach the server. */
  readonly hostNames: readonly string[];
  /** Whether the dashboard may change anything. */
  readonly operations: boolean;
}

/** The readiness probe. Any linearizable read would do, and this one has a short response. */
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

  /** Handles a request. Never rejects. */
  handle(request: HttpRequest): Promise<HttpResponse> {
    return this.api.handle(request);
  }

  close(): void {
    this.client.close();
  }
}

function newApi(client: Client, options: ClusterApiOptions, name: string): HttpApi {
  const { process, access, managers, listen, hostNames, operations } = options;
  const { token, logger, clock, random, openToClients = token === "" } = process.options;
  // This client authenticates as a server of the cluster and states on whose behalf it acts.
  const managersClient = new Managers(process.caller, clock, random, managers);
  const admission = new Admission({
    token: openToClients ? "" : clientToken(token),
    access,
    attempts: new LoginAttempts(clock),
  });
  const addresses = [process.address, process.bound, ...managers, ...listen ? [listen] : []];
  return new HttpApi({
    queue: client,
    managers: managersClient,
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
        await managersClient.request(metadataMethod, PROBE, deadlineMs);
      }),
      isRegistered: options.isRegistered,
      metrics: async (address, deadlineMs) => {
        const request = { asker: name };
        return (await client.askServer(address, metricsMethod, request, deadlineMs)).families;
      },
    },
  });
}

/** Returns the host of `host:port` in lower case. */
export function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(":")).toLowerCase();
}
