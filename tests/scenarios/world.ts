/**
 * Where a scenario happens: its clock, its randomness and its end. In a virtual world a minute
 * takes milliseconds and the seed decides everything; in the real one time passes as it does.
 */

import { assert } from "@std/assert";
import { type Clock, sleep } from "../../lib/base/clock.ts";
import { Prng } from "../../lib/base/prng.ts";
import { systemClock } from "../../lib/base/system_clock.ts";
import type { Recording } from "../../lib/tools/failure/recording.ts";
import { Scheduler } from "../../lib/tools/sim/scheduler.ts";
import { type Implementation, ours } from "./implementation.ts";
import { Recorder } from "./recorder.ts";
import { Rejections } from "../../lib/tools/sim/rejections.ts";

/** No scenario may take longer, by its own clock. */
export const LIMIT_MS = 120_000;
/** Events at one moment of virtual time. Servers that cause more never let it pass. */
const MOST_EVENTS_AT_ONCE = 100_000;
/** How often the real world is looked at; the virtual one after every event. */
const WATCH_MS = 5;

/** A program may throw anything, also null, and that is no success. */
function errorOf(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(`${String(thrown)} was thrown`);
}

export abstract class World {
  abstract readonly clock: Clock;
  /** Whether durations say something about the servers alone, and nothing about the machine. */
  abstract readonly isExact: boolean;
  readonly random: Prng;
  private readonly closers: (() => void)[] = [];
  private failure: Error | null = null;

  constructor(
    readonly seed: number,
    readonly implementation: Implementation,
    /** Takes what can be seen of the servers; null: nothing is recorded. */
    readonly recorder: Recorder | null,
  ) {
    this.random = new Prng(seed);
  }

  /** Calls `check` all the time; what it throws ends the scenario. */
  abstract watch(check: () => void): void;

  get nowMs(): number {
    return this.clock.monotonicMs();
  }

  async sleep(durationMs: number): Promise<void> {
    await sleep(this.clock, durationMs);
    if (this.failure !== null) throw this.failure;
  }

  /** Remembers a failure that no caller can be given at once: the next sleep throws it. */
  guard(run: () => void): void {
    try {
      run();
    } catch (thrown) {
      this.failure ??= errorOf(thrown);
    }
  }

  /** Something to stop when the scenario is over. */
  onClose(close: () => void): void {
    this.closers.push(close);
  }

  protected close(): void {
    for (const closer of this.closers.splice(0)) closer();
    if (this.failure !== null) throw this.failure;
  }
}

class VirtualWorld extends World {
  readonly clock: Clock;
  readonly isExact = true;
  private readonly scheduler: Scheduler;
  /** The latest moment, and the steps before it. */
  private moment = { atMs: 0, steps: 0 };

  constructor(seed: number, implementation: Implementation, isRecorded: boolean) {
    const scheduler = new Scheduler();
    super(seed, implementation, isRecorded ? new Recorder(() => scheduler.nowMs) : null);
    this.scheduler = scheduler;
    this.clock = {
      monotonicMs: () => scheduler.nowMs,
      wallMs: () => Math.floor(scheduler.nowMs),
      after: (delayMs, run) => scheduler.after(delayMs, "", run),
      nextTurn: (run) => void scheduler.after(0, "", run),
    };
  }

  watch(check: () => void): void {
    this.scheduler.afterEachStep(() => this.guard(check));
  }

  async run(scenario: (world: World) => Promise<void>): Promise<number> {
    this.scheduler.afterEachStep(() => this.checkProgress());
    let ended: { readonly thrown: Error | null } | null = null;
    scenario(this).then(
      () => ended = { thrown: null },
      (thrown) => ended = { thrown: errorOf(thrown) },
    );
    await this.scheduler.runUntil(LIMIT_MS, () => ended !== null);
    return this.finish(ended);
  }

  private checkProgress(): void {
    const { nowMs, steps } = this.scheduler;
    if (nowMs > this.moment.atMs) this.moment = { atMs: nowMs, steps };
    assert(
      steps - this.moment.steps < MOST_EVENTS_AT_ONCE,
      "time does not pass: a server repeats something without a pause",
    );
  }

  private finish(ended: { readonly thrown: Error | null } | null): number {
    const { nowMs } = this;
    this.close();
    assert(ended !== null, `the scenario has not ended after ${LIMIT_MS} ms`);
    if (ended.thrown !== null) throw ended.thrown;
    return nowMs;
  }
}

class RealWorld extends World {
  readonly clock = systemClock;
  readonly isExact = false;

  watch(check: () => void): void {
    const timer = setInterval(() => this.guard(check), WATCH_MS);
    this.onClose(() => clearInterval(timer));
  }

  async run(scenario: (world: World) => Promise<void>): Promise<number> {
    const startMs = this.nowMs;
    try {
      await scenario(this);
    } finally {
      this.close();
    }
    const tookMs = this.nowMs - startMs;
    assert(tookMs < LIMIT_MS, `the scenario took ${Math.round(tookMs)} ms`);
    return tookMs;
  }
}

export interface Scenario {
  readonly name: string;
  readonly run: (world: World) => Promise<void>;
}

/** Runs a scenario and returns how long it took by its own clock; what failed names the seed. */
export async function play(
  scenario: Scenario,
  seed: number,
  real: boolean,
  implementation: Implementation = ours,
): Promise<number> {
  const world = real
    ? new RealWorld(seed, implementation, null)
    : new VirtualWorld(seed, implementation, false);
  try {
    return await world.run(scenario.run);
  } catch (thrown) {
    const { message } = errorOf(thrown);
    throw new Error(`${scenario.name}, seed ${seed}: ${message}`, { cause: thrown });
  }
}

/**
 * Runs a scenario that fails once more on virtual time, and records it; null: it did not fail.
 * `onBegin` gets the recorder before the servers start. Unhandled rejections are ignored.
 */
export async function record(
  { name, run }: Scenario,
  seed: number,
  implementation: Implementation,
  onBegin: (recorder: Recorder) => void = () => {},
): Promise<Recording | null> {
  const world = new VirtualWorld(seed, implementation, true);
  onBegin(world.recorder!);
  const rejections = new Rejections();
  try {
    await world.run(run);
    return null;
  } catch (thrown) {
    return world.recorder!.recording(`${name}, seed ${seed}`, errorOf(thrown).message);
  } finally {
    await rejections.end();
  }
}
