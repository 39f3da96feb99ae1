/**
 * This module holds the timers and outgoing sockets of a node, so that none outlives it and keeps the
 * application's process alive.
 */

import { type Clock, yieldToEventLoop } from "../../base/time/clock.ts";
import { TimerScope } from "../../base/time/timer_scope.ts";
import { type Socket, type Sockets, wrappedSocket } from "../net/socket.ts";
import { tcpSockets } from "../net/tcp.ts";

export class NodeResources {
  /** The clock and the sockets for the node's background work. */
  readonly environment: { readonly clock: Clock; readonly sockets: Sockets };
  /** The clock for the sleeps and timeouts of calls, which must wake up in order to fail. */
  readonly callClock: Clock;
  isClosed = false;
  private readonly scopes: readonly TimerScope[];
  private readonly dialled = new Set<Socket>();

  constructor(clock: Clock, sockets: Sockets = tcpSockets) {
    const [background, calls] = this.scopes = [
      new TimerScope(clock, "cancel"),
      new TimerScope(clock, "expire"),
    ];
    this.callClock = calls.clock;
    this.environment = {
      clock: background.clock,
      sockets: {
        listen: (address) => sockets.listen(address),
        connect: async (...target) => this.track(await sockets.connect(...target)),
      },
    };
  }

  /** A closed connection may still wait for its peer, and the timer that limits the wait ends here. */
  close(): void {
    this.isClosed = true;
    for (const scope of this.scopes) scope.close();
    for (const socket of this.dialled) socket.close();
  }

  /** Also waits for the turns in which calls wake up and the runtime releases closed sockets. */
  async closeAndSettle(): Promise<void> {
    this.close();
    await yieldToEventLoop(this.callClock);
  }

  private track(socket: Socket): Socket {
    const tracked: Socket = wrappedSocket(socket, {
      close: () => {
        if (this.dialled.delete(tracked)) socket.close();
      },
    });
    this.dialled.add(tracked);
    return tracked;
  }
}
