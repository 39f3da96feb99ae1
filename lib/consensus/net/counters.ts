/** What the network part of a process counts, for metrics. All only ever grow, but `connections`. */
export function newCounters() {
  return {
    framesIn: 0,
    framesOut: 0,
    bytesIn: 0,
    bytesOut: 0,
    /** Socket writes: `framesOut / writes` says how well frames share them. */
    writes: 0,
    /** Accepted connections that are open now. */
    connections: 0,
    /** Connections refused in the handshake, or for lack of room. */
    refused: 0,
    /** Connections closed because of bytes that make no sense. */
    malformed: 0,
    /** Peer frames dropped because their sender or receiver was not that of the connection. */
    misaddressed: 0,
    /** Peer frames dropped for lack of a connection or of room in its queue. */
    dropped: 0,
  };
}

export type NetCounters = ReturnType<typeof newCounters>;
