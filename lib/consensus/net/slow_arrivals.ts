/**
 * This module keeps a request from expiring only because it took long to arrive. Its age cannot simply
 * be discounted, because the caller may have given it up and stored a retry that is forgotten by now.
 * The server therefore asks the caller. A first attempt that is still awaited has no other copy, so
 * its age then counts from the question.
 */

import type { Packable } from "../../base/encoding/msgpack.ts";
import { limits } from "../../base/limits.ts";
import { MAX_AGE_MS } from "../../base/requests/received_request.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import { Channel } from "./channels.ts";
import type { Connection } from "./connection.ts";
import type { Receipts } from "./receipts.ts";
import type { LargeRequest, RpcSession } from "./rpc.ts";

/** An older request has expired, or would expire while it is being served. */
const OLD_MS = MAX_AGE_MS - 5_000;
/** A request that is not confirmed within this time is served with its real age. */
const CONFIRMATION_MS = 5_000;

interface HeldRequest {
  readonly frame: readonly Packable[];
  readonly bytes: number;
  readonly large: LargeRequest | undefined;
  readonly askedAtMs: number;
  readonly timer: Timer;
}

export class SlowArrivals {
  heldBytes = 0;
  private readonly held = new Map<Packable, HeldRequest>();

  constructor(
    private readonly connection: Connection,
    private readonly session: RpcSession,
    private readonly receipts: Receipts,
    private readonly clock: Clock,
  ) {}

  /** Holds a request and asks its caller, or returns false if the request must be served now. */
  hold(frame: readonly Packable[], bytes: number, large: LargeRequest | undefined): boolean {
    const { 1: id, 5: attempt } = frame;
    if (!Array.isArray(attempt) || attempt[1] !== false || typeof id !== "number") return false;
    // After a stall or a drift of the clocks, a request is old although no bytes have been moving.
    if (this.receipts.movingMs < OLD_MS / 2) return false;
    const askedAtMs = this.session.connectionTimeMs;
    if (!(askedAtMs - Number(attempt[2]) > OLD_MS) || this.held.has(id)) return false;
    const hasRoom = this.held.size < limits.connectionCalls &&
      this.heldBytes + bytes <= limits.connectionQueueBytes;
    if (!hasRoom || !this.connection.send([Channel.awaited, id])) return false;
    const timer = this.clock.after(CONFIRMATION_MS, () => this.release(id));
    this.held.set(id, { frame, bytes, large, askedAtMs, timer });
    this.heldBytes += bytes;
    return true;
  }

  /** Serves a held request, if there is one with this id. */
  release(id: Packable, isConfirmed = false): void {
    const request = this.held.get(id);
    if (request === undefined) return;
    const { frame, bytes, large, askedAtMs, timer } = request;
    this.held.delete(id);
    this.heldBytes -= bytes;
    timer.cancel();
    const [requestId] = frame[5] as readonly Packable[];
    const renewed = [...frame.slice(0, 5), [requestId, false, askedAtMs], ...frame.slice(6)];
    try {
      this.session.request(isConfirmed ? renewed : frame, large);
    } catch (thrown) {
      this.connection.fail(thrown);
    }
  }

  releaseAll(): void {
    for (const id of [...this.held.keys()]) this.release(id);
  }
}
