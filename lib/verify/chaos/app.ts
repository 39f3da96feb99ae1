/**
 * This module tests a user's program for `trilog chaos --app`. It kills the program right after the
 * program has processed a message, before the program can acknowledge that message. The program
 * reports its work by printing a line that contains the message, such as `charged order 17`. At the
 * end, each order must have been processed exactly once.
 */

import { limits } from "../../base/limits.ts";
import { TextLineStream } from "@std/streams";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { unlessAborted } from "../../base/async/abort.ts";
import { sleep } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { every } from "../../base/async/periodic.ts";
import { type ProcessTree, processTrees } from "../../base/platform/deno_process_trees.ts";
import { Prng } from "../../base/prng.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Client } from "../../client/client.ts";
import { groupProgress } from "../../client/consumer/group_offsets.ts";
import { describeWork } from "../../client/jobs/work_groups.ts";
import { describeGroupMethod } from "../../protocol/mod.ts";
import { readTail } from "../../terminal/lines.ts";
import { type AppVerdict, appVerdictOf } from "./app_verdict.ts";
import { Fleet } from "./fleet.ts";
import { QueueServers } from "./queue_servers.ts";
import { awaitedLater } from "../../base/async/awaited_later.ts";

export interface AppSettings {
  /** The shell command that starts the program. */
  readonly app: string;
  readonly seed: number;
  readonly orders: number;
  readonly basePort: number;
  /**
   * The time in milliseconds after the first kill at which the kills stop. Without this limit, a
   * program that rarely commits would never finish.
   */
  readonly duration: number;
}

const TOPIC = "orders";
const GROUP = "app";
const PARTITIONS = 3;
const BROKERS = 3;
/** The probability, in percent, that the program is killed after it has processed an order. */
const KILL_PERCENT = 20;
/**
 * The final fraction of the orders, during which the program is no longer killed, so that it can
 * finish.
 */
const SPARED_FRACTION = 0.1;
/**
 * The run ends if the program processes no order for this long. The timeout is long because a
 * consumer group waits for a killed member until its session expires, which takes 45 s by default
 * with Kafka's clients.
 */
const IDLE_TIMEOUT_MS = 90_000;
const CHECK_INTERVAL_MS = 1_000;
/**
 * A program that exits this many times in a row without processing an order is considered broken.
 */
const MAX_IDLE_STARTS = 5;
const POLL_INTERVAL_MS = 50;
const REQUEST_TIMEOUT_MS = 5_000;
const MAX_STDERR_CHARACTERS = 1_000;

/**
 * Runs the program under random kills and returns the verdict, or null if the signal aborted the
 * run.
 */
export async function runAppWithKills(
  settings: AppSettings,
  report: (line: string) => void,
  signal: AbortSignal,
): Promise<AppVerdict | null> {
  const fleet = await Fleet.prepare("app", settings.basePort, []);
  const appRun = new AppRun(settings, fleet, report);
  try {
    return await unlessAborted(appRun.run(), signal);
  } finally {
    await appRun.stop();
    await fleet.close();
    Deno.removeSync(fleet.root, { recursive: true });
  }
}

class AppRun {
  /**
   * The lines that the program printed for each order number, one for each time it processed the
   * order.
   */
  private readonly linesByOrder = new Map<number, string[]>();
  private readonly random: Prng;
  private readonly trees = processTrees(systemClock);
  private process: ProcessTree | null = null;
  private stopped = false;
  private lastProgressMs = 0;
  private kills = 0;
  private firstKillMs: number | null = null;
  /**
   * The process that was killed last. Its remaining output is still read, but must not cause
   * another kill.
   */
  private killed: ProcessTree | null = null;
  /** Whether the program's consumer group or work group has acknowledged all messages. */
  private finished = false;

  constructor(
    private readonly settings: AppSettings,
    private readonly fleet: Fleet,
    private readonly report: (line: string) => void,
  ) {
    this.random = new Prng(settings.seed);
  }

  async run(): Promise<AppVerdict> {
    const { fleet, random, settings: { orders } } = this;
    const servers = await QueueServers.start({
      fleet,
      random: random.fork(),
      nodes: BROKERS,
      replicas: limits.partitionReplicas,
    });
    try {
      await servers.createTopic(TOPIC, PARTITIONS);
      const producer = servers.client.producer();
      const send = (at: number) => producer.send(TOPIC, { value: `order ${at + 1}` });
      await Promise.all(Array.from({ length: orders }, (_, at) => send(at)));
      await producer.stop();
      this.report(`${orders} orders are in the topic ${TOPIC}`);
      void this.watchGroup(servers.client);
      await this.runUntilFinished();
    } finally {
      this.stopped = true;
      servers.client.close();
    }
    return appVerdictOf(orders, this.linesByOrder, this.kills, this.finished);
  }

  async stop(): Promise<void> {
    this.stopped = true;
    this.kill();
    await this.trees.close();
  }

  private async watchGroup(client: Client): Promise<void> {
    while (!this.stopped) {
      await sleep(systemClock, CHECK_INTERVAL_MS);
      this.finished = await hasFinished(client).catch(
        ignoreBecause("faults make requests fail", false),
      );
    }
  }

  /** Restarts the program until it has no more work. */
  private async runUntilFinished(): Promise<void> {
    this.lastProgressMs = systemClock.monotonicMs();
    let idleStarts = 0;
    while (!this.isOver()) {
      const before = this.processedCount;
      const { code, errors } = await this.runProcess();
      idleStarts = this.processedCount === before ? idleStarts + 1 : 0;
      if (idleStarts < MAX_IDLE_STARTS || this.isOver()) continue;
      const state =
        `it exited ${idleStarts} times without printing an order, most recently with exit code ` +
        `${code}`;
      throw new TrilogError("invalid_argument", `Cannot test the program: ${state}\n${errors}`);
    }
  }

  private get processedCount(): number {
    return [...this.linesByOrder.values()].reduce((sum, lines) => sum + lines.length, 0);
  }

  private isOver(): boolean {
    return this.stopped || this.finished ||
      systemClock.monotonicMs() - this.lastProgressMs >= IDLE_TIMEOUT_MS;
  }

  /** Starts one process of the program and waits until it exits. */
  private async runProcess(): Promise<{ readonly code: number; readonly errors: string }> {
    const options = { env: this.environment(), stdout: "piped", stderr: "piped" } as const;
    const tree = this.process = this.trees.startInShell(this.settings.app, options);
    const process = tree.child;
    const errors = awaitedLater(readTail(process.stderr, MAX_STDERR_CHARACTERS));
    const pollTimer = every(systemClock, POLL_INTERVAL_MS, () => {
      if (this.isOver()) this.kill();
    });
    const output = process.stdout.pipeThrough(new TextDecoderStream());
    for await (const line of output.pipeThrough(new TextLineStream())) this.handleOutputLine(line);
    const { code } = await process.status;
    tree.release();
    this.process = null;
    pollTimer.cancel();
    // Without this delay, a program that exits immediately would reach `MAX_IDLE_STARTS` before the
    // next check of whether its group has finished.
    await sleep(systemClock, POLL_INTERVAL_MS);
    return { code, errors: (await errors).trim() };
  }

  private handleOutputLine(line: string): void {
    const number = Number(/\border (\d+)\b/.exec(line)?.[1] ?? NaN);
    if (!(number >= 1 && number <= this.settings.orders)) return;
    this.linesByOrder.set(number, [...this.linesByOrder.get(number) ?? [], line.trim()]);
    this.lastProgressMs = systemClock.monotonicMs();
    const remainingFraction = 1 - this.linesByOrder.size / this.settings.orders;
    // A run without any kill would prove nothing, so the spared orders begin with one if necessary.
    const isDue = remainingFraction > SPARED_FRACTION
      ? this.random.chance(KILL_PERCENT / 100)
      : this.kills === 0;
    if (!isDue) return;
    this.firstKillMs ??= this.lastProgressMs;
    const isPastDuration = this.lastProgressMs - this.firstKillMs > this.settings.duration;
    if (isPastDuration || this.killed === this.process) return;
    this.killed = this.process;
    this.kills += 1;
    this.report(`kill -9 after "${line.trim()}"`);
    this.kill();
  }

  private kill(): void {
    this.process?.kill();
  }

  /**
   * Returns the environment variables from which the program reads the addresses, the topic and the
   * group.
   */
  private environment(): Record<string, string> {
    const addresses = (letter: string) =>
      this.fleet.servers.filter(({ name }) => name.startsWith(letter))
        .map(({ address }) => address).join();
    return {
      TRILOG_BOOTSTRAP: addresses("m"),
      KAFKA_BOOTSTRAP_SERVERS: addresses("b"),
      TRILOG_TOPIC: TOPIC,
      TRILOG_GROUP: GROUP,
    };
  }
}

/**
 * Returns whether the group has processed all messages. The group may be a work group or a consumer
 * group. The description of a work group lists its share partitions as `lanes`, each with its
 * number of `open` (unfinished) jobs.
 */
async function hasFinished(client: Client): Promise<boolean> {
  const workGroup = await describeWork(client, GROUP);
  if (workGroup !== null) {
    return workGroup.lanes.length === PARTITIONS &&
      workGroup.lanes.every(({ open }) => open === 0);
  }
  const request = { group: GROUP };
  const described = await client.managers.request(describeGroupMethod, request, REQUEST_TIMEOUT_MS);
  const offsets = await groupProgress(client, described);
  return offsets.length === PARTITIONS && offsets.every(({ lag }) => lag === 0);
}
