/**
 * Breaks a program of the user's: kills it right after it has done something, before it can
 * acknowledge the message that asked for it. What it does is what it prints: a line with the message
 * in it, such as `charged order 17`. At the end each order must have been done once.
 */

import { unlessAborted } from "../../base/abort.ts";
import { sleep } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { every } from "../../base/periodic.ts";
import { Prng } from "../../base/prng.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Client } from "../../queue/client/client.ts";
import { groupPositions } from "../../queue/client/group_offsets.ts";
import { describeWork } from "../../queue/client/work_groups.ts";
import { describeGroupMethod } from "../../queue/protocol/mod.ts";
import { lastText } from "../cli/lines.ts";
import { type AppJudgement, judgeApp } from "./app_verdict.ts";
import { Fleet } from "./fleet.ts";
import { QueueServers } from "./queue_servers.ts";

export interface AppSettings {
  /** A command for the shell. */
  readonly app: string;
  readonly seed: number;
  readonly orders: number;
  readonly basePort: number;
  /** Kills end so many ms after the first: a program that commits seldom would never finish. */
  readonly duration: number;
}

const TOPIC = "orders";
const GROUP = "app";
const PARTITIONS = 3;
const BROKERS = 3;
/** So many of a hundred things that it does are its last. */
const KILLED_PERCENT = 20;
/** Without a kill for so many orders at the end it must come through. */
const SPARED_PART = 0.1;
/** A group waits for members that were killed: for 45 s as Kafka's clients have it. */
const SILENT_MS = 90_000;
const LOOK_MS = 1_000;
/** One that ends so often by itself, without having done anything, does not work. */
const MOST_VAIN_STARTS = 5;
const PAUSE_MS = 50;
const REQUEST_MS = 5_000;
const SHOWN_CHARACTERS = 1_000;

/** Null where the signal ended it. */
export async function breakApp(
  settings: AppSettings,
  report: (line: string) => void,
  signal: AbortSignal,
): Promise<AppJudgement | null> {
  const fleet = await Fleet.prepare("app", settings.basePort, []);
  const trial = new Trial(settings, fleet, report);
  try {
    return await unlessAborted(trial.run(), signal);
  } finally {
    trial.stop();
    await fleet.close();
    Deno.removeSync(fleet.root, { recursive: true });
  }
}

class Trial {
  /** How often each order was done, and in which words. */
  private readonly done = new Map<number, string[]>();
  private readonly random: Prng;
  private process: Deno.ChildProcess | null = null;
  private stopped = false;
  private lastMs = 0;
  private kills = 0;
  private firstKillMs: number | null = null;
  /** What it printed before it died is still read, and is no reason for another kill. */
  private killed: Deno.ChildProcess | null = null;
  /** Whether its group has acknowledged everything. */
  private finished = false;

  constructor(
    private readonly settings: AppSettings,
    private readonly fleet: Fleet,
    private readonly report: (line: string) => void,
  ) {
    this.random = new Prng(settings.seed);
  }

  async run(): Promise<AppJudgement> {
    const { fleet, random, settings: { orders } } = this;
    const servers = await QueueServers.start({ fleet, random: random.fork(), nodes: BROKERS });
    try {
      await servers.createTopic(TOPIC, PARTITIONS);
      const producer = servers.client.producer();
      const send = (at: number) => producer.send(TOPIC, { value: `order ${at + 1}` });
      await Promise.all(Array.from({ length: orders }, (_, at) => send(at)));
      await producer.stop();
      this.report(`${orders} orders are in the topic ${TOPIC}`);
      void this.watchGroup(servers.client);
      await this.work();
    } finally {
      this.stopped = true;
      servers.client.close();
    }
    return judgeApp(orders, this.done, this.kills);
  }

  stop(): void {
    this.stopped = true;
    this.kill();
  }

  private async watchGroup(client: Client): Promise<void> {
    while (!this.stopped) {
      await sleep(systemClock, LOOK_MS);
      this.finished = await hasFinished(client).catch(() => false);
    }
  }

  /** Starts the program again and again, until it has nothing more to do. */
  private async work(): Promise<void> {
    this.lastMs = systemClock.monotonicMs();
    let vain = 0;
    while (!this.isOver()) {
      const before = this.words;
      const { code, errors } = await this.once();
      vain = this.words === before ? vain + 1 : 0;
      if (vain < MOST_VAIN_STARTS || this.isOver()) continue;
      const state = `it ended ${vain} times without a word about an order, last with ${code}`;
      throw new TrilogError("invalid_argument", `Cannot test the program: ${state}\n${errors}`);
    }
  }

  private get words(): number {
    return [...this.done.values()].reduce((sum, lines) => sum + lines.length, 0);
  }

  private isOver(): boolean {
    return this.stopped || this.finished || systemClock.monotonicMs() - this.lastMs >= SILENT_MS;
  }

  /** One process of the program, to its end. */
  private async once(): Promise<{ readonly code: number; readonly errors: string }> {
    const process = this.process = new Deno.Command("sh", {
      args: ["-c", this.settings.app],
      env: this.environment(),
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
      // A group of its own: what it has started ends with it.
      detached: true,
    }).spawn();
    const errors = lastText(process.stderr, SHOWN_CHARACTERS);
    const watch = every(systemClock, PAUSE_MS, () => {
      if (this.isOver()) this.kill();
    });
    let rest = "";
    for await (const part of process.stdout.pipeThrough(new TextDecoderStream())) {
      const lines = (rest + part).split("\n");
      rest = lines.pop()!;
      for (const line of lines) this.said(line);
    }
    const { code } = await process.status;
    this.process = null;
    watch.cancel();
    // A program that ends at once must not use up its starts in a moment.
    await sleep(systemClock, PAUSE_MS);
    return { code, errors: (await errors).trim() };
  }

  private said(line: string): void {
    const number = Number(/\border (\d+)\b/.exec(line)?.[1] ?? NaN);
    if (!(number >= 1 && number <= this.settings.orders)) return;
    this.done.set(number, [...this.done.get(number) ?? [], line.trim()]);
    this.lastMs = systemClock.monotonicMs();
    const left = 1 - this.done.size / this.settings.orders;
    if (left <= SPARED_PART || !this.random.chance(KILLED_PERCENT / 100)) return;
    this.firstKillMs ??= this.lastMs;
    const isLate = this.lastMs - this.firstKillMs > this.settings.duration;
    if (isLate || this.killed === this.process) return;
    this.killed = this.process;
    this.kills += 1;
    this.report(`kill -9 after "${line.trim()}"`);
    this.kill();
  }

  private kill(): void {
    if (this.process === null) return;
    try {
      Deno.kill(-this.process.pid, "SIGKILL");
    } catch {
      // It has ended in this very moment.
    }
  }

  /** Where the program finds the queue. */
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

/** Whether nothing is left for the group, whichever kind it is. */
async function hasFinished(client: Client): Promise<boolean> {
  const work = await describeWork(client, GROUP);
  if (work !== null) {
    return work.lanes.length === PARTITIONS && work.lanes.every(({ open }) => open === 0);
  }
  const request = { group: GROUP };
  const described = await client.managers.request(describeGroupMethod, request, REQUEST_MS);
  const positions = await groupPositions(client, described);
  return positions.length === PARTITIONS && positions.every(({ lag }) => lag === 0);
}
