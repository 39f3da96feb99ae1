/**
 * This module defines the network metrics of a process. All are monotonic counters except
 * `connections`.
 */
export function newCounters() {
  return {
    framesIn: 0,
    framesOut: 0,
    bytesIn: 0,
    bytesOut: 0,
    /** The number of socket writes. `framesOut / writes` shows how well frames are batched. */
    writes: 0,
    /** The number of accepted connections that are currently open. */
    connections: 0,
    /** The number of connections refused during the handshake or because no slot was free. */
    refused: 0,
    /** The number of connections closed because of malformed data. */
    malformed: 0,
    /**
     * The number of peer frames dropped because their sender or receiver did not match the
     * connection.
     */
    misaddressed: 0,
    /** The number of peer frames dropped because there was no connection or its queue was full. */
    dropped: 0,
  };
}

export type NetCounters = ReturnType<typeof newCounters>;
