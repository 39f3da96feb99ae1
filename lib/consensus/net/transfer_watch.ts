/**
 * This module tells the calls of one connection whether their bytes are still moving. A write shows
 * nothing, because the kernel and proxies accept megabytes that have not arrived. All evidence
 * therefore comes from the server.
 *
 * - A **receipt** states how many bytes the server has read. Servers send them from feature level 9.
 * - A **marker** is a call of a method that does not exist. Every release refuses it at once, so its
 *   response follows all earlier requests and all responses that were queued by then.
 * - An older server sends nothing during a long request. It gets a marker after each such request,
 *   and until that returns, a **probe** on a second connection shows whether it is still alive.
 */

import type { Clock, Timer } from "../../base/time/clock.ts";
import { Channel, MARKER_ID, MARKER_METHOD } from "./channels.ts";
import type { Connection } from "./connection.ts";

/** Fewer bytes than this cross even a slow link within the timeout of an attempt. */
export const BULK_BYTES = 32 * 1024;
/** The bytes for a live server without receipts are assumed to move at this rate, 128 kbit/s. */
const SLOWEST_BYTES_PER_MS = 16;
const PROBE_INTERVAL_MS = 200;

export interface Marker {
  hasReturned: boolean;
}

interface SentMarker extends Marker {
  readonly position: number;
  /** The position at which the last request before it begins. */
  readonly requestPosition: number;
}

/** A second connection to the same server. */
export interface Probe {
  /** Resolves with whether the server has answered. */
  send(): Promise<boolean>;
  close(): void;
}

export interface TransferListener {
  /** The requests that end after this stream position are still on their way, and have just moved. */
  onMoved(position: number): void;
  onMarkerReturned(): void;
  /** `onHandshakeStep` is called whenever the new connection makes progress before its first answer. */
  openProbe(onHandshakeStep: () => void): Probe;
}

export class TransferWatch {
  /** The stream position up to which the server is known to have read. */
  arrivedPosition: number;
  /** The monotonic time of the last read that ended in the middle of a response. */
  partialReadAtMs = -Infinity;
  private readonly markers: SentMarker[] = [];
  private markedPosition: number;
  private requestPosition = 0;
  /** The time since which the oldest marker has been the oldest. */
  private awaitedSinceMs = 0;
  private probe: Probe | null = null;
  private probeTimer: Timer | null = null;

  constructor(
    private readonly connection: Connection,
    private readonly clock: Clock,
    private readonly hasReceipts: boolean,
    private readonly listener: TransferListener,
  ) {
    this.arrivedPosition = this.markedPosition = connection.sentPosition;
    if (hasReceipts) connection.send([Channel.receipt]);
  }

  /** Call it after a request has been queued at a stream position. */
  recordRequest(position: number): void {
    this.requestPosition = position;
    if (this.hasReceipts) return;
    if (this.connection.sentPosition - this.markedPosition >= BULK_BYTES) this.sendMarker();
  }

  recordReceipt(position: number): void {
    if (position <= this.arrivedPosition) return;
    this.arrivedPosition = position;
    this.listener.onMoved(position);
  }

  /** Calls that ask at the same stream position share a marker. */
  sendMarker(): Marker {
    const { connection, markers, requestPosition } = this;
    const last = markers.at(-1);
    if (last?.position === connection.sentPosition) return last;
    const isSent = connection.send([Channel.request, MARKER_ID, MARKER_METHOD, 0, null]);
    if (!isSent) return { hasReturned: true };
    const position = this.markedPosition = connection.sentPosition;
    const marker = { hasReturned: false, position, requestPosition };
    if (markers.push(marker) === 1) this.awaitOldestMarker();
    return marker;
  }

  recordMarkerResponse(): void {
    const marker = this.markers.shift();
    if (marker === undefined) return;
    marker.hasReturned = true;
    this.recordReceipt(marker.position);
    if (this.markers.length > 0) this.awaitOldestMarker();
    else this.close();
    this.listener.onMarkerReturned();
  }

  /** Stops probing. */
  close(): void {
    this.probeTimer?.cancel();
    this.probe?.close();
    this.probe = this.probeTimer = null;
  }

  private awaitOldestMarker(): void {
    this.awaitedSinceMs = this.clock.monotonicMs();
    if (!this.hasReceipts && this.probeTimer === null) this.scheduleProbe();
  }

  private scheduleProbe(): void {
    this.probeTimer = this.clock.after(PROBE_INTERVAL_MS, async () => {
      // A live server does not prove that this connection works, so the assumption has an end.
      const allowedMs = (this.markers[0].position - this.arrivedPosition) / SLOWEST_BYTES_PER_MS;
      if (this.clock.monotonicMs() - this.awaitedSinceMs > allowedMs) return this.close();
      const probe: Probe = this.probe ??= this.listener.openProbe(() => this.recordLife(probe));
      const isAlive = await probe.send();
      if (isAlive) this.recordLife(probe);
      if (this.probe === probe) this.scheduleProbe();
    });
  }

  private recordLife(probe: Probe): void {
    if (this.probe === probe) this.listener.onMoved(this.markers[0].requestPosition);
  }
}
