/**
 * This module serves the HTTP API and the dashboard on a separate address, on the server's shared
 * port, or on both.
 */

import { systemClock } from "../base/time/system_clock.ts";
import { HttpServer, type HttpServerOptions } from "../gateways/http/server/system_server.ts";
import { HttpAdapter } from "../gateways/http/server/system_stream.ts";
import { ClusterApi, type ClusterApiOptions } from "./cluster_api.ts";
import { HttpService, type ServedCertificate, stopHttp } from "./http_service.ts";

export interface HttpSettings
  extends
    Pick<ClusterApiOptions, "listen" | "hostNames" | "operations">,
    Pick<HttpServerOptions, "makeRoomForBody"> {
  /** Whether HTTP is also served on the process's main port. */
  readonly isShared: boolean;
  /** The maximum number of open connections. */
  readonly maxConnections: number;
  /** The TLS certificate, or null for plain TCP. */
  readonly tls: ServedCertificate | null;
}

export class ClusterHttp {
  private readonly api: ClusterApi;
  private readonly service: HttpService | null;
  private readonly shared: HttpServer | null;

  constructor(options: HttpSettings & ClusterApiOptions) {
    const { process, listen, isShared, maxConnections, makeRoomForBody } = options;
    const { logger, onFatal, maxClientBufferBytes: maxBodiesBytes } = process.options;
    const api = this.api = new ClusterApi(options);
    const handle = api.handle.bind(api);
    const bodyRules = api.bodyRules.bind(api);
    const refuseAtEntry = api.refuseAtEntry.bind(api);
    const entry = { bodyRules, refuseAtEntry, maxBodiesBytes };
    this.service = listen === undefined
      ? null
      : new HttpService({ ...options, ...entry, listen, logger, onFatal }, handle);
    this.shared = isShared
      ? HttpServer.withoutListener({
        clock: systemClock,
        handle,
        ...entry,
        maxConnections,
        makeRoomForBody,
      })
      : null;
    if (this.shared !== null) process.mux.register(new HttpAdapter(this.shared));
  }

  async stop(): Promise<void> {
    await Promise.all([this.service?.stop(), this.shared && stopHttp(this.shared)]);
    this.api.close();
  }
}
