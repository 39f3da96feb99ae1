/**
 * This module chooses and injects the faults of a run, like the nemesis in Jepsen. Faults are drawn
 * from a shuffled list that is refilled whenever it is empty, so that every kind is used. Some
 * faults overlap. The seed determines the kind, the server and the duration of each fault, but the
 * exact timing depends on the machine.
 */

import { sleep } from "../../base/time/clock.ts";
import type { Prng } from "../../base/prng.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { WaitMeter } from "../waits/wait_meter.ts";
import { CLUSTER_FAULTS, isClusterFault } from "./cluster_faults.ts";
import { FAULTS } from "./faults.ts";
import type { Fleet, Server } from "./fleet.ts";
import type { FaultSpan } from "./report.ts";
import type { FaultName } from "./settings.ts";
import type { Workload } from "./workload.ts";

/**
 * The network faults. Only one of them can be active at a time, because all links are restored
 * together.
 */
const NETWORK_FAULTS: readonly FaultName[] = ["partition", "one-way"];
/** The probability that a second fault overlaps an active one. */
const OVERLAP_PROBABILITY = 0.35;
/** The probability that a fault targets a leader. */
const TARGET_LEADER_PROBABILITY = 0.5;

/** The minimum and maximum duration of a fault. */
const FAULT_MS = [300, 4_000] as const;
/** The maximum delay between faults. */
const MAX_GAP_MS = 1_500;
/**
 * The delay between the end of a fault that may have destroyed a replica and the health check. The
 * servers need this time to report the loss to each other.
 */
const REPORT_MS = 2_000;
/**
 * If a kind of fault has had no effect by the end of the run, the run is extended until that fault
 * has an effect or has been attempted this many times. The limit is a count instead of a time,
 * because on a busy machine one restart may take longer than the whole run.
 */
const MAX_ATTEMPTS = 6;

export interface NemesisOptions {
  readonly fleet: Fleet;
  readonly random: Prng;
  readonly durationMs: number;
  /** Returns the names of the servers that currently lead a Raft group. */
  readonly leaders: () => readonly string[];
  readonly workload: Pick<Workload, "waitUntilHealthy" | "check" | "cluster">;
  /** Receives a line whenever a fault begins or ends. */
  readonly report: (line: string) => void;
}

interface StartedFault {
  readonly mayLoseReplica: boolean;
  end(): Promise<void>;
}

export class Nemesis {
  private upcomingFaults: FaultName[] = [];
  private readonly startMs = systemClock.monotonicMs();
  /**
   * The maximum duration of a fault. It is lower in a short run, so that every kind of fault is
   * used.
   */
  private readonly maxFaultMs: number;
  /** The completed faults, in the order in which they ended. */
  readonly completedFaults: FaultSpan[] = [];
  readonly waits = new WaitMeter(systemClock);

  constructor(private readonly options: NemesisOptions) {
    const { fleet, durationMs } = options;
    const msPerFaultKind = Math.floor(durationMs / (1 + fleet.available.length));
    const [minFaultMs, maxFaultMs] = FAULT_MS;
    this.maxFaultMs = Math.max(minFaultMs, Math.min(maxFaultMs, msPerFaultKind));
  }

  /** Injects faults for the duration of the run. All faults have ended when it resolves. */
  async run(): Promise<void> {
    while (this.shouldContinue()) {
      await this.runRound();
      const pauseMs = this.options.random.between(0, Math.min(MAX_GAP_MS, this.maxFaultMs));
      await sleep(systemClock, pauseMs);
    }
  }

  private get elapsedMs(): number {
    return systemClock.monotonicMs() - this.startMs;
  }

  private shouldContinue(): boolean {
    const { fleet, durationMs } = this.options;
    if (this.elapsedMs < durationMs) return fleet.available.length > 0;
    return this.pendingFaults().length > 0;
  }

  /** Returns the faults that have had no effect yet and have attempts left. */
  private pendingFaults(): FaultName[] {
    const { fleet } = this.options;
    const attemptsOf = (fault: FaultName) =>
      this.completedFaults.filter((one) => one.fault === fault).length;
    return fleet.available.filter((fault) =>
      !fleet.effectiveFaults.has(fault) && attemptsOf(fault) < MAX_ATTEMPTS
    );
  }

  /** Runs one fault, or two overlapping faults, from beginning to end. */
  private async runRound(): Promise<void> {
    const { fleet, random } = this.options;
    const [pendingFault] = this.elapsedMs < this.options.durationMs ? [] : this.pendingFaults();
    const first = pendingFault ?? this.draw([])!;
    if (isClusterFault(first)) return await this.runAlone(first);
    const firstFault = await this.begin(first);
    await this.waitDuringFault();
    const excludedFaults = [
      ...NETWORK_FAULTS.includes(first) ? NETWORK_FAULTS : [first],
      ...fleet.available.filter(isClusterFault),
    ];
    const overlaps = fleet.unreserved.length > 0 && random.chance(OVERLAP_PROBABILITY);
    const second = overlaps ? this.draw(excludedFaults) : null;
    const secondFault = second === null ? null : await this.begin(second);
    if (secondFault !== null) await this.waitDuringFault();
    await firstFault.end();
    if (secondFault !== null) {
      await sleep(systemClock, random.between(0, 1_000));
      await secondFault.end();
    }
    if (!firstFault.mayLoseReplica && secondFault?.mayLoseReplica !== true) return;
    await sleep(systemClock, REPORT_MS);
    await this.options.workload.waitUntilHealthy();
  }

  private async runAlone(fault: FaultName): Promise<void> {
    const { workload } = this.options;
    await workload.waitUntilHealthy();
    const started = await this.begin(fault);
    await this.waitDuringFault();
    await started.end();
    await workload.waitUntilHealthy();
  }

  /** Draws the next fault that is not in `except`. Returns null if there is none. */
  private draw(except: readonly FaultName[]): FaultName | null {
    const { fleet, random } = this.options;
    const isAllowed = (fault: FaultName) => !except.includes(fault);
    if (!this.upcomingFaults.some(isAllowed)) {
      this.upcomingFaults = [...this.upcomingFaults, ...random.shuffled(fleet.available)];
    }
    const at = this.upcomingFaults.findIndex(isAllowed);
    return at < 0 ? null : this.upcomingFaults.splice(at, 1)[0];
  }

  private async begin(fault: FaultName): Promise<StartedFault> {
    const { fleet, random, workload: { cluster } } = this.options;
    const fromMs = this.elapsedMs;
    const victim = this.victim();
    const active = isClusterFault(fault)
      ? await CLUSTER_FAULTS[fault]({ fleet, cluster: cluster!, random, victim, waits: this.waits })
      : await FAULTS[fault](fleet, random, victim);
    const { description, servers, cutOff } = active;
    for (const server of servers) server.isReserved = true;
    this.report(`${fault}: ${description}`);
    const end = async () => {
      const hadEffect = await active.end();
      for (const server of servers) server.isReserved = false;
      if (hadEffect) fleet.effectiveFaults.set(fault, (fleet.effectiveFaults.get(fault) ?? 0) + 1);
      const names = cutOff ?? servers.map(({ name }) => name);
      this.completedFaults.push({
        fault,
        description,
        servers: names,
        fromMs,
        untilMs: this.elapsedMs,
        hadEffect,
      });
      this.report(`${fault} ends${hadEffect ? "" : " without effect"}`);
    };
    return { mayLoseReplica: active.mayLoseReplica === true, end };
  }

  private victim(): Server {
    const { fleet: { unreserved }, random, leaders } = this.options;
    const leading = unreserved.filter(({ name }) => leaders().includes(name));
    return random.pick(
      random.chance(TARGET_LEADER_PROBABILITY) && leading.length > 0 ? leading : unreserved,
    );
  }

  /** Waits while a fault is active, and checks that no server has exited unexpectedly. */
  private async waitDuringFault(): Promise<void> {
    const untilMs = this.elapsedMs + this.options.random.between(FAULT_MS[0], this.maxFaultMs);
    while (this.elapsedMs < untilMs) {
      await sleep(systemClock, 50);
      this.options.fleet.checkRunning();
      this.options.workload.check();
    }
  }

  private report(line: string): void {
    this.options.report(`${(this.elapsedMs / 1_000).toFixed(1).padStart(6)} s  ${line}`);
  }
}
