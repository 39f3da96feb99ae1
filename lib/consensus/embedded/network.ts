/**
 * This module simulates a network between servers in one process. A test can make it delay, lose
 * and reorder messages, and can disable individual links. It works with any {@link Clock}, so a
 * test can use real or simulated time.
 */

import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Random } from "../../base/prng.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { systemRandom } from "../../base/system_random.ts";
import type { Peer } from "./types.ts";

/** Handles one request. If it throws `shutting_down`, the server is treated as unreachable. */
export type Handler = (request: Uint8Array) => Uint8Array | Promise<Uint8Array>;

/** The options of a {@link Network}. */
export interface NetworkOptions {
  /** The clock that times the delays. The default is the system clock. */
  readonly clock?: Clock;
  /** Decides the delays and losses. The default is the system's random source. */
  readonly random?: Random;
}

/** On an unreliable network, a request is delayed by 0 to 26 milliseconds. */
const UNRELIABLE_DELAY_MS = 27;
/** On an unreliable network, this fraction of requests and of responses is lost. */
const LOSS_RATIO = 0.1;
/** With long reordering, the fraction of responses that are delayed and the range of the delay. */
const REORDERED = { ratio: 2 / 3, minMs: 200, spreadMs: 2_000 } as const;
/** A call over a disabled link, or to a missing server, fails within this time. */
const FAILURE_MS = 100;
const LONG_FAILURE_MS = 7000;

interface Service {
  readonly handler: Handler;
  calls: number;
}

/** A network within one process, for tests. It can delay, lose and reorder requests and responses. */
export class Network {
  /** If false, requests are delayed, and requests and responses may be lost. */
  reliable = true;
  /** If true, calls that cannot succeed fail after 0 to 6,999 milliseconds instead of 0 to 99. */
  longDelays = false;
  /**
   * If true, two in three responses are delayed by 200 to 2,200 milliseconds, which reorders them.
   */
  longReordering = false;
  /** The total size of the requests and responses sent, in bytes. */
  bytes = 0;
  /** The number of requests sent. */
  calls = 0;

  private readonly clock: Clock;
  private readonly random: Random;
  private readonly services = new Map<string, Service>();
  private readonly disabledLinks = new Set<string>();

  /** Creates a reliable network without servers. */
  constructor({ clock = systemClock, random = systemRandom }: NetworkOptions = {}) {
    this.clock = clock;
    this.random = random;
  }

  /** Registers `handler` as the server with this name, replacing any previous one. */
  serve(name: string, handler: Handler): void {
    this.services.set(name, { handler, calls: 0 });
  }

  /** Removes a server. Calls to it fail, and its responses in flight are lost. */
  remove(name: string): void {
    this.services.delete(name);
  }

  /** Returns the number of requests that the current server with this name has received. */
  callsTo(name: string): number {
    return this.services.get(name)?.calls ?? 0;
  }

  /** Returns the endpoint through which `from` calls `to`. Neither server needs to exist yet. */
  end(from: string, to: string): Peer {
    return { call: (request) => this.call(from, to, request) };
  }

  /** Enables or disables the link from `from` to `to`, in that direction only. */
  enable(from: string, to: string, enabled: boolean): void {
    if (enabled) this.disabledLinks.delete(linkOf(from, to));
    else this.disabledLinks.add(linkOf(from, to));
  }

  private async call(from: string, to: string, request: Uint8Array): Promise<Uint8Array | null> {
    this.calls += 1;
    this.bytes += request.length;
    const link = linkOf(from, to);
    const service = this.services.get(to);
    if (service === undefined || this.disabledLinks.has(link)) return this.fail();
    await this.wait(this.reliable ? 0 : this.random.below(UNRELIABLE_DELAY_MS));
    if (this.shouldDrop()) return null;
    // A server that was replaced meanwhile never gets the request.
    if (this.services.get(to) !== service) return this.fail();
    service.calls += 1;
    const response = await responseOf(service.handler, request);
    if (response === null) return this.fail();
    if (this.services.get(to) !== service || this.disabledLinks.has(link)) return this.fail();
    if (this.shouldDrop()) return null;
    if (this.longReordering && this.random.next() < REORDERED.ratio) {
      const spreadMs = 1 + this.random.below(REORDERED.spreadMs);
      await this.wait(REORDERED.minMs + this.random.below(spreadMs));
    }
    this.bytes += response.length;
    return response;
  }

  private shouldDrop(): boolean {
    return !this.reliable && this.random.next() < LOSS_RATIO;
  }

  private async fail(): Promise<null> {
    await this.wait(this.random.below(this.longDelays ? LONG_FAILURE_MS : FAILURE_MS));
    return null;
  }

  private wait(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      if (delayMs > 0) this.clock.after(delayMs, resolve);
      else this.clock.nextTurn(resolve);
    });
  }
}

async function responseOf(handler: Handler, request: Uint8Array): Promise<Uint8Array | null> {
  try {
    return await handler(request);
  } catch (thrown) {
    if (thrown instanceof TrilogError && thrown.code === "shutting_down") return null;
    throw thrown;
  }
}

function linkOf(from: string, to: string): string {
  return `${from}>${to}`;
}
