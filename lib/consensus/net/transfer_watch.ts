/**
 * This module tells the calls of one connection whether their bytes are still moving. A write shows
 * nothing, because the kernel and proxies accept megabytes that have not arrived. All evidence
 * therefore comes from the server.
 *
 * - A **receipt** states how many bytes the server has read.
 * - A **marker** is a call of a method that does not exist. The server refuses it at once, so its
 *   response follows all earlier requests and all responses that were queued by then.
 */

import { Channel, MARKER_ID, MARKER_METHOD } from "./channels.ts";
import type { Connection } from "./connection.ts";

/** Fewer bytes than this cross even a slow link within the timeout of an attempt. */
export const BULK_BYTES = 32 * 1024;

export interface Marker {
  hasReturned: boolean;
}

interface SentMarker extends Marker {
  readonly position: number;
}

export interface TransferListener {
  /** The requests that end after this stream position are still on their way, and have just moved. */
  onMoved(position: number): void;
  onMarkerReturned(): void;
}

export class TransferWatch {
  /** The stream position up to which the server is known to have read. */
  arrivedPosition: number;
  /** The monotonic time of the last read that ended in the middle of a response. */
  partialReadAtMs = -Infinity;
  private readonly markers: SentMarker[] = [];

  constructor(
    private readonly connection: Connection,
    private readonly listener: TransferListener,
  ) {
    this.arrivedPosition = connection.sentPosition;
    connection.send([Channel.receipt]);
  }

  recordReceipt(position: number): void {
    if (position <= this.arrivedPosition) return;
    this.arrivedPosition = position;
    this.listener.onMoved(position);
  }

  /** Calls that ask at the same stream position share a marker. */
  sendMarker(): Marker {
    const { connection, markers } = this;
    const last = markers.at(-1);
    if (last?.position === connection.sentPosition) return last;
    const isSent = connection.send([Channel.request, MARKER_ID, MARKER_METHOD, 0, null]);
    if (!isSent) return { hasReturned: true };
    const marker = { hasReturned: false, position: connection.sentPosition };
    markers.push(marker);
    return marker;
  }

  recordMarkerResponse(): void {
    const marker = this.markers.shift();
    if (marker === undefined) return;
    marker.hasReturned = true;
    this.recordReceipt(marker.position);
    this.listener.onMarkerReturned();
  }
}
