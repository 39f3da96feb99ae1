/** This module starts and stops a server's separate HTTP listener. */

import { toTrilogError } from "../base/errors.ts";
import type { Logger } from "../base/logging/logger.ts";
import { systemClock } from "../base/time/system_clock.ts";
import type { Sockets } from "../consensus/net/socket.ts";
import type { Certificate } from "../consensus/net/tls/tls.ts";
import type { HttpRequest, HttpResponse } from "../gateways/http/message.ts";
import { HttpServer, type HttpServerOptions } from "../gateways/http/server/system_server.ts";
import { hostOf } from "./cluster_api.ts";
import { MixedHttpServer } from "./mixed_http.ts";

/** A server's certificate, which can be reloaded while the server runs. */
export interface ServedCertificate {
  readonly certificate: Certificate;
  /** The sockets that also accept plain connections, or null if only TLS is accepted. */
  readonly mixed: Sockets | null;
  /** Calls `use` with each replacement certificate. */
  onRenewal(use: (certificate: Certificate) => void): void;
}

export interface HttpServiceOptions
  extends Pick<HttpServerOptions, "bodyRules" | "refuseAtEntry" | "makeRoomForBody"> {
  /** The `host:port` to bind. Port 0 selects a free port. */
  readonly listen: string;
  /** The TLS certificate, or null for plain HTTP. */
  readonly tls: ServedCertificate | null;
  /** The maximum number of open connections. */
  readonly maxConnections: number;
  /** Lowers the total size of the bodies that are being received or handled. */
  readonly maxBodiesBytes?: number | undefined;
  readonly logger: Logger;
  /** Called if the port cannot be bound. */
  readonly onFatal: (error: unknown) => void;
}

/** The time that requests in flight get to finish when the server stops. */
const STOP_GRACE_MS = 2_000;

export class HttpService {
  private readonly listening: Promise<HttpServer | MixedHttpServer | null>;

  /** `handle` handles a request and must never reject. */
  constructor(
    private readonly options: HttpServiceOptions,
    handle: (request: HttpRequest) => Promise<HttpResponse>,
  ) {
    this.listening = this.listen(handle);
  }

  async stop(): Promise<void> {
    const server = await this.listening;
    if (server !== null) await stopHttp(server);
  }

  private async listen(
    handle: (request: HttpRequest) => Promise<HttpResponse>,
  ): Promise<HttpServer | MixedHttpServer | null> {
    const { listen, logger, tls, onFatal } = this.options;
    try {
      const host = hostOf(listen).replace(/^\[(.*)\]$/, "$1");
      const port = Number(listen.slice(listen.lastIndexOf(":") + 1));
      const options = { ...this.options, clock: systemClock, handle };
      const server = tls?.mixed
        ? new MixedHttpServer(tls.mixed, listen, options)
        : await HttpServer.listen({ ...options, host, port, certificate: tls?.certificate });
      if (server instanceof HttpServer) {
        tls?.onRenewal((certificate) => server.renewCertificate(certificate));
      }
      logger.info("serving HTTP", { address: server.address });
      return server;
    } catch (thrown) {
      onFatal(toTrilogError(thrown));
      return null;
    }
  }
}

/** Stops an HTTP server after a short grace period for requests in flight. */
export async function stopHttp(server: Pick<HttpServer, "close" | "closeNow">): Promise<void> {
  const timer = systemClock.after(STOP_GRACE_MS, () => server.closeNow());
  await server.close();
  timer.cancel();
}
