/**
 * This module runs a framework's jobs while servers are killed, and checks that none is lost.
 *
 * A sender reads lines `NAME SECONDS`, sends each job to the queue `jobs` with this delay, and
 * prints `sent NAME`. A worker prints `done NAME MILLISECONDS` with the time of day. The first
 * attempt of a job named `flaky-...` prints `failed NAME` and throws, so the framework retries it.
 */

import { assert, assertEquals } from "@std/assert";
import {
  eventually,
  type Harness,
  type RunningProcess,
  sleep,
} from "../../../tools/harness/harness.ts";
import type { SqsCluster } from "./cluster.ts";
import type { Command, Framework } from "./programs.ts";

const QUEUE = "jobs";
const KINDS = ["plain", "flaky", "delayed"];
const DELAY_SECONDS = 3;
/** The time limit for one step, which allows for the start of a JVM on a busy machine. */
const STEP_MS = 120_000;
/** A framework that exits more often than this does not work. */
const MAX_RESTARTS = 6;

/** A program that is restarted when it exits, as by systemd. */
class Supervised {
  private readonly runs: RunningProcess[] = [];

  constructor(private readonly harness: Harness, private readonly command: Command) {
    this.current();
  }

  get restarts(): number {
    return this.runs.length - 1;
  }

  get hasGivenUp(): boolean {
    return this.restarts === MAX_RESTARTS && this.runs.at(-1)!.exited;
  }

  current(): RunningProcess {
    if ((this.runs.at(-1)?.exited ?? true) && this.restarts < MAX_RESTARTS) {
      this.runs.push(this.harness.startCommand(...this.command));
    }
    return this.runs.at(-1)!;
  }

  /** Returns the remaining words of each printed line that starts with `word`. */
  reports(word: string): string[][] {
    return this.runs.flatMap((run) => run.lines("stdout")).map((line) => line.split(" "))
      .filter(([first]) => first === word).map((words) => words.slice(1));
  }

  get output(): string {
    return this.runs.map((run) => run.text("stdout") + run.text("stderr")).join("\n");
  }
}

class JobRun {
  readonly sender: Supervised;
  readonly worker: Supervised;
  /** The earliest time at which each job may run, by name. */
  private readonly dueMs = new Map<string, number>();

  constructor(harness: Harness, { sender, worker }: Framework) {
    this.sender = new Supervised(harness, sender);
    this.worker = worker === undefined ? this.sender : new Supervised(harness, worker);
  }

  /** Waits for a condition, and meanwhile keeps the worker running. */
  async until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const hasGivenUp = () => this.sender.hasGivenUp || this.worker.hasGivenUp;
    await eventually(what, () => {
      this.worker.current();
      return hasGivenUp() || condition();
    }, STEP_MS);
    assert(!hasGivenUp(), "the program keeps exiting");
  }

  async send(count: number): Promise<void> {
    for (let left = count; left > 0; left -= 1) {
      const kind = KINDS[this.dueMs.size % KINDS.length];
      const name = `${kind}-${this.dueMs.size}`;
      const delay = kind === "delayed" ? DELAY_SECONDS : 0;
      this.dueMs.set(name, Date.now() + delay * 1_000);
      let asked: RunningProcess | null = null;
      await this.until(`the sending of ${name}`, async () => {
        if (this.sender.reports("sent").some(([sent]) => sent === name)) return true;
        const process = this.sender.current();
        if (process !== asked) await (asked = process).write(`${name} ${delay}\n`);
        return false;
      });
      await sleep(40);
    }
  }

  async waitForWorker(): Promise<void> {
    await this.until("the first job", () => this.worker.reports("done").length > 0);
  }

  async waitForAll(): Promise<void> {
    await this.until("the last job", () => {
      const done = new Set(this.worker.reports("done").map(([name]) => name));
      assertEquals([...this.dueMs.keys()].filter((name) => !done.has(name)), [], "lost jobs");
      return true;
    });
  }

  /** Checks the delays and retries, and returns the text of the table's row. */
  verdict(): string {
    const done = this.worker.reports("done");
    assertEquals(done.filter(([name, time]) => Number(time) < this.dueMs.get(name)!), [], "early");
    // A job skips its failure if the response with its first attempt is lost.
    const retried = new Set(this.worker.reports("failed").map(([name]) => name)).size;
    assert(retried > 0, "no job was retried");
    const restarts = [...new Set([this.sender, this.worker])]
      .reduce((sum, { restarts }) => sum + restarts, 0);
    return `${this.dueMs.size} jobs, none lost or early; ${retried} retried, ` +
      `${done.length - this.dueMs.size} repeated, ${restarts} restarts of the program`;
  }
}

/**
 * Kills each server in turn while jobs are sent and run. That reaches the server to which the
 * program is connected, and the leaders of the queue's partition and of its coordinator.
 */
export async function runJobs(
  harness: Harness,
  cluster: SqsCluster,
  framework: Framework,
): Promise<string> {
  const run = new JobRun(harness, framework);
  try {
    await run.send(3);
    await run.waitForWorker();
    for (const server of [0, 1, 2]) {
      await cluster.whole();
      await run.send(7);
      await Promise.all([run.send(12), sleep(200).then(() => cluster.kill(server))]);
      // The jobs must finish without the killed server.
      await run.waitForAll();
      if (server < 2) cluster.start(server);
    }
    await run.until("an empty queue", async () => await cluster.countMessages(QUEUE) === 0);
    return run.verdict();
  } catch (thrown) {
    for (const { output } of new Set([run.sender, run.worker])) console.error(output.slice(-4_000));
    throw thrown;
  }
}
