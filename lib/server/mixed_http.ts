/** This module serves both HTTP and HTTPS at the separate address of a server with `--allow-plaintext`. */

import { logFailure } from "../base/logging/failure_log.ts";
import type { Logger } from "../base/logging/logger.ts";
import { sleep } from "../base/time/clock.ts";
import type { Listener, Socket, Sockets } from "../consensus/net/socket.ts";
import { SocketStream } from "../consensus/net/socket_stream.ts";
import { HttpServer, type HttpServerOptions } from "../gateways/http/server/system_server.ts";

/** The delay after a failed accept, which usually means that no file descriptors are left. */
const ACCEPT_RETRY_MS = 50;

export class MixedHttpServer {
  readonly address: string;
  private readonly listener: Listener;
  private readonly server: HttpServer;
  private isClosed = false;

  /** Throws if the address cannot be bound. */
  constructor(
    sockets: Sockets,
    listen: string,
    private readonly options: Omit<HttpServerOptions, "certificate"> & { readonly logger: Logger },
  ) {
    this.listener = sockets.listen(listen);
    this.address = this.listener.address;
    this.server = HttpServer.withoutListener(options);
    void this.acceptAll();
  }

  close(): Promise<void> {
    this.isClosed = true;
    this.listener.close();
    return this.server.close();
  }

  closeNow(): void {
    this.server.closeNow();
  }

  private async acceptAll(): Promise<void> {
    while (!this.isClosed) {
      try {
        void this.serve(await this.listener.accept());
      } catch (thrown) {
        if (this.isClosed) return;
        const { clock, logger } = this.options;
        logFailure(logger, "cannot accept an HTTP connection", {}, "warn")(thrown);
        await sleep(clock, ACCEPT_RETRY_MS);
      }
    }
  }

  private async serve(socket: Socket): Promise<void> {
    await this.server.adopt(new SocketStream(socket, null));
    socket.close();
  }
}
