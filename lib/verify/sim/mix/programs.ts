/**
 * This module supervises the long-running programs of workloads, such as workers and consumers.
 * When a program's process dies or stops, a new process replaces it.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import type { Scheduler } from "../scheduler.ts";
import type { Session } from "./session.ts";

/** Each role has a fault of the same name, which kills, stops or pauses such a program. */
export const PROGRAM_ROLES = ["worker", "consumer", "holder", "producer"] as const;
export type ProgramRole = typeof PROGRAM_ROLES[number];

/** On SIGTERM, a process exits when the result of `stop` settles. Without one, it exits at once. */
export interface Stoppable {
  stop(): Promise<unknown>;
}

export interface ProgramDefinition {
  /** The name of its machine, which is unique in the run. */
  readonly name: string;
  readonly user: string;
  readonly role: ProgramRole;
  /** Runs in each new process. `exit` kills it, and the supervisor replaces it after `forMs`. */
  launch(session: Session, exit: (forMs: number) => void): Stoppable | void;
}

export class Program {
  /** The current process, or null while there is none. */
  session: Session | null = null;
  private running: Stoppable | null = null;

  constructor(
    readonly definition: ProgramDefinition,
    private readonly scheduler: Scheduler,
    /** Returns null while no program may run. The world starts the program when that has ended. */
    private readonly newSession: () => Session | null,
  ) {}

  start(): void {
    if (this.session !== null) return;
    const session = this.session = this.newSession();
    if (session === null) return;
    const exit = (forMs: number) => this.session === session && this.kill(forMs);
    this.running = this.definition.launch(session, exit) ?? { stop: () => Promise.resolve() };
  }

  /** Kills the process, and starts another one after `forMs`. */
  kill(forMs: number): void {
    this.session?.process.kill();
    this.session = this.running = null;
    this.scheduler.after(forMs, `start ${this.definition.name}`, () => this.start());
  }

  /** Stops the process as on SIGTERM, and starts another one `forMs` after it has exited. */
  async stop(forMs: number): Promise<void> {
    const { session, running } = this;
    if (session === null || running === null) return;
    this.running = null;
    const killed = new Promise<void>((resolve) => session.process.onKill(resolve));
    await Promise.race([running.stop().catch(ignoreBecause("the process is killed next")), killed]);
    if (this.session === session) this.kill(forMs);
  }
}
