/**
 * This module simulates a process, which is running, paused (SIGSTOP) or dead. Every external
 * event, such as a timer, a frame or a disk completion, is delivered through the process. A paused
 * process therefore receives its events late, and a dead one receives none.
 */

import type { Timer } from "../../base/time/clock.ts";
import type { Scheduler } from "./scheduler.ts";

interface PendingEvent {
  readonly label: string;
  run: (() => void) | null;
}

export class SimProcess {
  private state: "running" | "paused" | "dead" = "running";
  private deferredEvents: PendingEvent[] = [];
  /** The time until which a synchronous call blocks the process. */
  private busyUntilMs = 0;
  /**
   * The events that have arrived while it was blocked. Only the first one is scheduled. An event that
   * is due just as the block ends does not queue, because it stands for the end of that same turn.
   */
  private readonly queue: PendingEvent[] = [];
  private readonly killHooks: (() => void)[] = [];
  private readonly runHooks: (() => void)[] = [];

  constructor(
    readonly scheduler: Scheduler,
    /** The name of the node. A restarted node is a new process with the same name. */
    readonly name: string,
    /** Handles an exception that the process's code throws. By default, it ends the simulation. */
    private readonly onThrow: (thrown: unknown) => void = rethrow,
  ) {}

  get alive(): boolean {
    return this.state !== "dead";
  }

  get paused(): boolean {
    return this.state === "paused";
  }

  /**
   * Runs `run` inside the process after `delayMs`. It runs later if the process is paused, and
   * never if the process has died.
   */
  after(delayMs: number, label: string, run: () => void): Timer {
    const event: PendingEvent = { label: `${label} ${this.name}`, run };
    const atMs = this.nowMs + delayMs;
    const timer = this.scheduler.at(atMs, event.label, () => this.arrive(event));
    return {
      cancel: () => {
        event.run = null;
        timer.cancel();
      },
    };
  }

  /**
   * Runs `run` inside the process during the current event, with the same rules as `after`. It is
   * used for events that reach the machine before they reach the process.
   */
  deliver(label: string, run: () => void): void {
    this.arrive({ label: `${label} ${this.name}`, run });
  }

  /**
   * The virtual time as the process sees it, which includes the duration of its synchronous calls.
   */
  get nowMs(): number {
    return Math.max(this.scheduler.nowMs, this.busyUntilMs);
  }

  /** Blocks the process in a synchronous call, which delays its next actions by `forMs`. */
  block(forMs: number): void {
    // The time is rounded to the scheduler's microseconds, so that an event scheduled for it finds
    // the process unblocked.
    this.busyUntilMs = Math.ceil((this.nowMs + forMs) * 1000) / 1000;
  }

  /** Pauses the process like SIGSTOP. It keeps its memory and its connections. */
  pause(): void {
    if (this.state === "running") this.state = "paused";
  }

  /**
   * Resumes the process like SIGCONT. The events that arrived during the pause run now, in the
   * order of their arrival.
   */
  resume(): void {
    if (this.state !== "paused") return;
    this.state = "running";
    for (const deferred of this.deferredEvents.splice(0)) {
      this.scheduler.after(0, `late ${deferred.label}`, () => this.arrive(deferred));
    }
  }

  /** Kills the process, as SIGKILL or a power loss does. None of its events run afterwards. */
  kill(): void {
    if (this.state === "dead") return;
    this.state = "dead";
    this.deferredEvents = [];
    for (const hook of this.killHooks) hook();
  }

  /** Calls `hook` when the process dies. */
  onKill(hook: () => void): void {
    this.killHooks.push(hook);
  }

  /** Calls `hook` after each event that runs in the process. */
  onRun(hook: () => void): void {
    this.runHooks.push(hook);
  }

  private arrive(event: PendingEvent): void {
    if (this.state === "paused") this.deferredEvents.push(event);
    if (this.state !== "running" || event.run === null) return;
    if (this.busyUntilMs > this.scheduler.nowMs) {
      if (this.queue.push(event) === 1) this.scheduleQueue();
      return;
    }
    try {
      event.run();
    } catch (thrown) {
      this.onThrow(thrown);
    }
    for (const hook of this.runHooks) hook();
  }

  private scheduleQueue(): void {
    this.scheduler.at(this.nowMs, `busy ${this.queue[0].label}`, () => {
      const event = this.busyUntilMs > this.scheduler.nowMs ? undefined : this.queue.shift();
      if (this.queue.length > 0) this.scheduleQueue();
      if (event !== undefined) this.arrive(event);
    });
  }
}

function rethrow(thrown: unknown): never {
  throw thrown;
}
