/** Byte streams between processes, as everything above the operating system sees them. */

/** One established stream of bytes. */
export interface Socket {
  /** Address of the other side, `host:port`; "" where it is not known. */
  readonly remote: string;
  /** Address of this side; absent or "" where it is not known. */
  readonly local?: string | undefined;
  /** The stream is under TLS. */
  readonly encrypted: boolean;
  /** Bytes read into `into`, or null at the end of the stream. */
  read(into: Uint8Array): Promise<number | null>;
  /** Bytes written, possibly fewer than given. `bytes` must not change until it resolves. */
  write(bytes: Uint8Array): Promise<number>;
  /** Ends the written half of the stream. */
  closeWrite(): Promise<void>;
  close(): void;
  /** The open socket alone no longer keeps the process running. */
  unref(): void;
}

/** A socket that does what `socket` does, but for `changes`. */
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
  /** The address really bound: with the port that was picked for `:0`. */
  readonly address: string;
  accept(): Promise<Socket>;
  close(): void;
}

/** Where connections come from: {@link tcpSockets}, or the simulator's. */
export interface Sockets {
  /**
   * Connects to `host:port`. Rejects with what the system says; see {@link isRefusal}. An attempt at a
   * machine that does not answer holds a descriptor for minutes, unless `signal` gives it up. Under
   * TLS the certificate must name the host of `certifiedAs`, which is `address` by default.
   */
  connect(address: string, signal?: AbortSignal, certifiedAs?: string): Promise<Socket>;
  /** Binds `host:port`; throws `address_in_use` or `invalid_argument` where that cannot be had. */
  listen(address: string): Listener;
}
