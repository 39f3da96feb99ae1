/**
 * This module provides virtual time on the simulator's scheduler. Time advances only when a test
 * advances it, so hours pass instantly and every run is identical.
 */

import type { Clock, Timer } from "../../lib/base/time/clock.ts";
import { Prng } from "../../lib/base/prng.ts";
import type { Sockets } from "../../lib/consensus/net/socket.ts";
import { SimClock } from "../../lib/verify/sim/clock.ts";
import { Links } from "../../lib/verify/sim/network/links.ts";
import { SimProcess } from "../../lib/verify/sim/process.ts";
import { SimStreams } from "../../lib/verify/sim/network/streams.ts";
import { Scheduler } from "../../lib/verify/sim/scheduler.ts";

/** Advances virtual time for tests whose simulated processes have their own clocks. */
export class VirtualTime {
  /** `defaultTimeoutMs` is the default time limit of `until` and `settle`. */
  constructor(private readonly defaultTimeoutMs: number, readonly scheduler = new Scheduler()) {}

  /** The milliseconds since the test began. */
  get nowMs(): number {
    return this.scheduler.nowMs;
  }

  /** Advances time and runs all events that become due. */
  async run(forMs: number): Promise<void> {
    await this.runTo(this.nowMs + forMs);
  }

  /**
   * Runs until the given time or until `done` returns true. Returns whether `done` was satisfied.
   */
  runTo(atMs: number, done?: () => boolean): Promise<boolean> {
    return this.scheduler.runUntil(atMs, done);
  }

  /** Runs until `done` returns true, and throws if that takes longer than `withinMs`. */
  async until(what: string, done: () => boolean, withinMs = this.defaultTimeoutMs): Promise<void> {
    if (await this.runTo(this.nowMs + withinMs, done)) return;
    throw new Error(`not within ${withinMs} ms of virtual time: ${what}`);
  }

  /** Advances time until a promise settles, and returns its result. */
  async settle<T>(promise: Promise<T>, withinMs = this.defaultTimeoutMs): Promise<T> {
    let settled = false;
    promise.then(() => settled = true, () => settled = true);
    await this.until("a promise settles", () => settled, withinMs);
    return await promise;
  }
}

/** The number of microtasks after which all promise chains in these tests have settled. */
const MICROTASK_ROUNDS = 60;
/** The initial time. It is not 0, because code may treat 0 as "never". */
const START_MS = 1_000;

/** An exact clock for a single program. */
export class VirtualClock extends VirtualTime implements Clock {
  private readonly timers = new Set<Timer>();

  constructor(defaultTimeoutMs = Infinity) {
    super(defaultTimeoutMs, new Scheduler(MICROTASK_ROUNDS));
  }

  monotonicMs(): number {
    return START_MS + this.nowMs;
  }

  wallMs(): number {
    return START_MS + Math.floor(this.nowMs);
  }

  after(delayMs: number, run: () => void): Timer {
    const timer = this.scheduler.after(delayMs, "timer", () => {
      this.timers.delete(timer);
      run();
    });
    this.timers.add(timer);
    return { cancel: () => this.timers.delete(timer) && timer.cancel() };
  }

  nextTurn(run: () => void): void {
    this.after(0, run);
  }

  get pendingTimers(): number {
    return this.timers.size;
  }

  override async runTo(atMs: number, done?: () => boolean): Promise<boolean> {
    // Let work that the test started outside an event run until it sets its first timer.
    for (let round = 0; round < MICROTASK_ROUNDS; round += 1) await undefined;
    return await super.runTo(atMs, done);
  }
}

/** The limit of virtual time. A test that is still waiting by then is stuck, which Deno reports. */
const MAX_VIRTUAL_MS = 300_000;

/**
 * The clock and sockets of one simulated process, whose time advances automatically until the test
 * ends. A test can await as it would on the real clock, but it must not await real I/O or timers,
 * because virtual time would run out first.
 */
export class FlowingTime implements Disposable {
  readonly clock: Clock;
  readonly sockets: Sockets;
  private ports = 9_000;
  private isOver = false;

  constructor() {
    const scheduler = new Scheduler(MICROTASK_ROUNDS);
    const process = new SimProcess(scheduler, "127.0.0.1");
    this.clock = new SimClock(process, { rate: 1, wallOffsetMs: 0, turnMs: 0.01 });
    this.sockets = new SimStreams(new Links(new Prng(1)), new Prng(2)).socketsOf(process);
    // Start only after the test first waits, because time would run out at once if no event were
    // pending.
    setTimeout(() => void scheduler.runUntil(MAX_VIRTUAL_MS, () => this.isOver));
  }

  newAddress(): string {
    return `127.0.0.1:${++this.ports}`;
  }

  [Symbol.dispose](): void {
    this.isOver = true;
  }
}
