/**
 * This module defines the socket interfaces, which hide the operating system from the rest of the
 * network code.
 */

/** An established byte stream. */
export interface Socket {
  /** The `host:port` of the other side, or "" if it is unknown. */
  readonly remote: string;
  /** The address of this side. It is absent or "" if it is unknown. */
  readonly local?: string | undefined;
  /** Whether the stream uses TLS. */
  readonly encrypted: boolean;
  /** Reads into `into`. Resolves with the number of bytes, or null at the end of the stream. */
  read(into: Uint8Array): Promise<number | null>;
  /**
   * Writes bytes and resolves with the number written, which may be fewer than given. `bytes` must
   * not change until then.
   */
  write(bytes: Uint8Array): Promise<number>;
  /** Closes the sending half of the stream. */
  closeWrite(): Promise<void>;
  close(): void;
  /** Lets the process exit even though the socket is open. */
  unref(): void;
}

/** Returns a socket that delegates to `socket`, except for the members in `changes`. */
export function wrappedSocket(socket: Socket, changes: Partial<Socket>): Socket {
  return {
    remote: socket.remote,
    local: socket.local,
    encrypted: socket.encrypted,
    read: (into) => socket.read(into),
    write: (bytes) => socket.write(bytes),
    closeWrite: () => socket.closeWrite(),
    close: () => socket.close(),
    unref: () => socket.unref(),
    ...changes,
  };
}

export interface Listener {
  /** The bound address, including the port that was selected for `:0`. */
  readonly address: string;
  accept(): Promise<Socket>;
  close(): void;
}

/** A source of connections: {@link tcpSockets}, or the simulator's network. */
export interface Sockets {
  /**
   * Connects to `host:port`, or rejects with the system's error (see {@link isRefusal}). An attempt
   * to reach an unresponsive machine holds a descriptor for minutes unless `signal` aborts it. With
   * TLS, the certificate must name the host of `certifiedAs`, which defaults to `address`.
   */
  connect(address: string, signal?: AbortSignal, certifiedAs?: string): Promise<Socket>;
  /** Binds `host:port`. Throws `address_in_use` or `invalid_argument` if that fails. */
  listen(address: string): Listener;
}
