/** This module starts a program again whenever it has ended, as systemd's `Restart=always` does. */

import type { Harness } from "../../../tools/harness/harness.ts";

export class Service {
  readonly runs = [];
  private readonly timer;

  constructor(harness: Harness, words: readonly string[]) {
    const start = () => this.runs.push(harness.startCommand(...words));
    start();
    this.timer = setInterval(() => this.current.exited && start(), 1_000);
    harness.defer(() => clearInterval(this.timer));
  }

  get current() {
    return this.runs.at(-1);
  }

  printed(): string[] {
    return this.runs.flatMap((run) => [...run.lines("stdout"), ...run.lines("stderr")]);
  }

  async stop(): Promise<void> {
    clearInterval(this.timer);
    await this.current.terminate();
  }
}
