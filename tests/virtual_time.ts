/**
 * Time that moves only when a test says so, on the simulator's scheduler: hours pass in no time, the
 * same way each run.
 */

import type { Clock, Timer } from "../lib/base/clock.ts";
import { Prng } from "../lib/base/prng.ts";
import type { Sockets } from "../lib/consensus/net/socket.ts";
import { SimClock } from "../lib/tools/sim/clock.ts";
import { Links } from "../lib/tools/sim/links.ts";
import { SimProcess } from "../lib/tools/sim/process.ts";
import { SimStreams } from "../lib/tools/sim/streams.ts";
import { Scheduler } from "../lib/tools/sim/scheduler.ts";

/** The verbs of time, for worlds whose simulated processes have clocks of their own. */
export class VirtualTime {
  /** `patienceMs`: how long `until` and `settle` wait where they are not told. */
  constructor(private readonly patienceMs: number, readonly scheduler = new Scheduler()) {}

  /** Milliseconds since the test began. */
  get nowMs(): number {
    return this.scheduler.nowMs;
  }

  /** Lets time pass, and with it everything that is due. */
  async run(forMs: number): Promise<void> {
    await this.runTo(this.nowMs + forMs);
  }

  /** Runs up to a moment, or until `done` holds; says whether it does. */
  runTo(atMs: number, done?: () => boolean): Promise<boolean> {
    return this.scheduler.runUntil(atMs, done);
  }

  /** Runs until `done` holds; throws where that takes longer than `withinMs`. */
  async until(what: string, done: () => boolean, withinMs = this.patienceMs): Promise<void> {
    if (await this.runTo(this.nowMs + withinMs, done)) return;
    throw new Error(`not within ${withinMs} ms of virtual time: ${what}`);
  }

  /** What a promise comes to, after the time that it needs. */
  async settle<T>(promise: Promise<T>, withinMs = this.patienceMs): Promise<T> {
    let settled = false;
    promise.then(() => settled = true, () => settled = true);
    await this.until("a promise settles", () => settled, withinMs);
    return await promise;
  }
}

/** Turns of the microtask queue after which all promise chains of these tests have settled. */
const MICROTASK_TURNS = 60;
/** Not 0, which code may take for "never". */
const START_MS = 1_000;

/** The exact clock of a single program. */
export class VirtualClock extends VirtualTime implements Clock {
  private readonly timers = new Set<Timer>();

  constructor(patienceMs = Infinity) {
    super(patienceMs, new Scheduler(MICROTASK_TURNS));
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
    // What the test began outside of an event comes to its first timer.
    for (let turn = 0; turn < MICROTASK_TURNS; turn += 1) await undefined;
    return await super.runTo(atMs, done);
  }
}

/** A test that still waits then waits for something that never comes, and deno says so. */
const LONGEST_FLOW_MS = 300_000;

/**
 * Clock and sockets of one simulated process, whose time passes by itself until the test ends. A
 * test awaits as it would on the machine's clock, but nothing of the machine: that never comes.
 */
export class FlowingTime implements Disposable {
  readonly clock: Clock;
  readonly sockets: Sockets;
  private ports = 9_000;
  private isOver = false;

  constructor() {
    const scheduler = new Scheduler(MICROTASK_TURNS);
    const process = new SimProcess(scheduler, "127.0.0.1");
    this.clock = new SimClock(process, { rate: 1, wallOffsetMs: 0, turnMs: 0.01 });
    this.sockets = new SimStreams(new Links(new Prng(1)), new Prng(2)).socketsOf(process);
    // Not before the test first waits: without any event, time would run out at once.
    setTimeout(() => void scheduler.runUntil(LONGEST_FLOW_MS, () => this.isOver));
  }

  newAddress(): string {
    return `127.0.0.1:${++this.ports}`;
  }

  [Symbol.dispose](): void {
    this.isOver = true;
  }
}
