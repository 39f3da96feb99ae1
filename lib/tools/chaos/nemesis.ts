/**
 * Chooses and makes the faults of a run. They come from a bag that is shuffled again whenever it is
 * empty, so that each has its turn; some of them overlap. The seed decides which, on which server
 * and for how long; when exactly they meet the servers is up to the machine.
 */

import { sleep } from "../../base/clock.ts";
import type { Prng } from "../../base/prng.ts";
import { systemClock } from "../../base/system_clock.ts";
import { FAULTS } from "./faults.ts";
import type { Fleet, Server } from "./fleet.ts";
import type { FaultSpan } from "./report.ts";
import type { FaultName } from "./settings.ts";
import type { Workload } from "./workload.ts";

/** Links are healed all at once, so one fault at a time has them. */
const NETWORK: readonly FaultName[] = ["partition", "one-way"];
/** How often a fault joins one that lasts, and how often it is aimed at a leader. */
const OVERLAP = 0.35;
const AIM = 0.5;

/** How long a fault lasts at least and at most. */
const FAULT_MS = [300, 4_000] as const;
/** The longest pause after it. */
const PAUSE_MS = 1_500;
/** Time in which the servers exchange their states. */
const REPORT_MS = 2_000;
/**
 * A run goes on for a fault that was not felt yet, until it has had so many turns. No time says that:
 * on a busy machine one restart may outlast the run.
 */
const MOST_TRIES = 6;

export interface NemesisOptions {
  readonly fleet: Fleet;
  readonly random: Prng;
  readonly durationMs: number;
  /** Names of the servers that lead something now. */
  readonly leaders: () => readonly string[];
  readonly workload: Pick<Workload, "whole" | "check">;
  /** Gets a line for each fault that begins or ends. */
  readonly report: (line: string) => void;
}

interface Begun {
  readonly costsCopy: boolean;
  end(): Promise<void>;
}

export class Nemesis {
  private bag: FaultName[] = [];
  private readonly startMs = systemClock.monotonicMs();
  /** Shorter in a short run, so that every fault has its turn. */
  private readonly mostMs: number;
  /** What was done, in the order of the ends. */
  readonly done: FaultSpan[] = [];

  constructor(private readonly options: NemesisOptions) {
    const { fleet, durationMs } = options;
    const shareMs = Math.floor(durationMs / (1 + fleet.available.length));
    const [leastMs, mostMs] = FAULT_MS;
    this.mostMs = Math.max(leastMs, Math.min(mostMs, shareMs));
  }

  /** Makes faults for the duration of the run; at the end everything is whole again. */
  async run(): Promise<void> {
    while (this.goesOn()) {
      await this.turn();
      const pauseMs = this.options.random.between(0, Math.min(PAUSE_MS, this.mostMs));
      await sleep(systemClock, pauseMs);
    }
  }

  private get ranMs(): number {
    return systemClock.monotonicMs() - this.startMs;
  }

  private goesOn(): boolean {
    const { fleet, durationMs } = this.options;
    if (this.ranMs < durationMs) return fleet.available.length > 0;
    return this.owed().length > 0;
  }

  /** Faults that were not felt yet, and have turns left. */
  private owed(): FaultName[] {
    const { fleet } = this.options;
    const triesOf = (fault: FaultName) => this.done.filter((one) => one.fault === fault).length;
    return fleet.available.filter((fault) =>
      !fleet.fired.has(fault) && triesOf(fault) < MOST_TRIES
    );
  }

  /** One fault from its begin to its end, or two that overlap. */
  private async turn(): Promise<void> {
    const { fleet, random } = this.options;
    const [owed] = this.ranMs < this.options.durationMs ? [] : this.owed();
    const first = owed ?? this.draw([])!;
    const one = await this.begin(first);
    await this.last();
    const taken = NETWORK.includes(first) ? NETWORK : [first];
    const mayJoin = fleet.idle.length > 0 && random.chance(OVERLAP);
    const second = mayJoin ? this.draw(taken) : null;
    const two = second === null ? null : await this.begin(second);
    if (two !== null) await this.last();
    await one.end();
    if (two !== null) {
      await sleep(systemClock, random.between(0, 1_000));
      await two.end();
    }
    if (!one.costsCopy && two?.costsCopy !== true) return;
    await sleep(systemClock, REPORT_MS);
    await this.options.workload.whole();
  }

  /** The next fault of the bag that is none of `except`; null where there is no other. */
  private draw(except: readonly FaultName[]): FaultName | null {
    const { fleet, random } = this.options;
    const fits = (fault: FaultName) => !except.includes(fault);
    if (!this.bag.some(fits)) this.bag = [...this.bag, ...random.shuffled(fleet.available)];
    const at = this.bag.findIndex(fits);
    return at < 0 ? null : this.bag.splice(at, 1)[0];
  }

  private async begin(fault: FaultName): Promise<Begun> {
    const { fleet, random } = this.options;
    const fromMs = this.ranMs;
    const lasting = await FAULTS[fault](fleet, random, this.victim());
    const { what, servers, cutOff } = lasting;
    for (const server of servers) server.busy = true;
    this.report(`${fault}: ${what}`);
    const end = async () => {
      const felt = await lasting.end();
      for (const server of servers) server.busy = false;
      if (felt) fleet.fired.set(fault, (fleet.fired.get(fault) ?? 0) + 1);
      const names = cutOff ?? servers.map(({ name }) => name);
      this.done.push({ fault, what, servers: names, fromMs, untilMs: this.ranMs, felt });
      this.report(`${fault} ends${felt ? "" : ", not felt"}`);
    };
    return { costsCopy: lasting.costsCopy === true, end };
  }

  private victim(): Server {
    const { fleet: { idle }, random, leaders } = this.options;
    const leading = idle.filter(({ name }) => leaders().includes(name));
    return random.pick(random.chance(AIM) && leading.length > 0 ? leading : idle);
  }

  /** Lets a fault last, and checks that all servers run that should. */
  private async last(): Promise<void> {
    const untilMs = this.ranMs + this.options.random.between(FAULT_MS[0], this.mostMs);
    while (this.ranMs < untilMs) {
      await sleep(systemClock, 50);
      this.options.fleet.checkRunning();
      this.options.workload.check();
    }
  }

  private report(line: string): void {
    this.options.report(`${(this.ranMs / 1_000).toFixed(1).padStart(6)} s  ${line}`);
  }
}
