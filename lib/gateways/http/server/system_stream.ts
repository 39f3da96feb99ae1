/**
 * This module serves HTTP on a port that is shared with other protocols. The listener that accepted
 * a connection also closes it.
 */

import {
  type OtherConnection,
  type OtherProtocol,
  startsWithLetter,
} from "../../../consensus/net/other_protocols.ts";
import { SocketStream } from "../../../consensus/net/socket_stream.ts";
import type { HttpServer } from "./system_server.ts";

/**
 * The protocol adapter for HTTP. It accepts every connection that begins with a word, such as
 * `GET`.
 */
export class HttpAdapter implements OtherProtocol {
  /** `server` must not have a listener of its own. */
  constructor(private readonly server: HttpServer) {}

  accepts(firstBytes: Uint8Array): boolean {
    return startsWithLetter(firstBytes);
  }

  async serve(connection: OtherConnection): Promise<void> {
    // Each request carries its own credentials, and the HTTP server enforces its own timeouts.
    connection.admit({ kind: "anonymous" });
    const stream = new SocketStream(connection.socket, connection.firstBytes);
    connection.setIdleCheck(() => this.server.isIdle(stream));
    await this.server.adopt(stream);
  }
}
