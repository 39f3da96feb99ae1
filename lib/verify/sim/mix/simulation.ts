/**
 * This module runs a plan of the mix. The workloads are set up, the events happen, and the faults
 * heal. Work must then progress, first under the lasting fault if there is one, and the audits must
 * pass.
 */

import { limits } from "../../../base/limits.ts";
import { Counts } from "../counts.ts";
import { describe, healthPoll } from "../deployment/health.ts";
import type { Scheduler } from "../scheduler.ts";
import { NoProgress, PROGRESS_MS, Simulation } from "../simulation.ts";
import type { Operations } from "../groups/system.ts";
import { ACTIONS, workloadNamed } from "./catalog.ts";
import type { Reach } from "./coverage.ts";
import { featuresOf } from "./features.ts";
import { readFindings } from "./findings.ts";
import { excuseOfFullTables } from "./limits.ts";
import { completeUpgrade } from "./operator/servers.ts";
import { createTopic, useShortTopic } from "./operator/topics.ts";
import type { Plan, PlannedEvent } from "./plan.ts";
import type { Effect, RunningWorkload } from "./workload.ts";
import { type LastingFault, MixWorld } from "./world.ts";
import { exceededShares } from "./budgets.ts";

/** The time within which work must continue under a lasting fault, and `explain` must name it. */
const LASTING_FAULT_MS = 30_000;
/** A slow disk that is still unnamed after this time has had too little to do. */
const IDLE_DISK_MS = 5_000;
/** The time within which a server gives up its leaderships once it knows of its fault. */
const TRANSFERS_MS = 5_000;
/** The time within which a leader has learned of a budget, and all replicas have evicted. */
const EVICTION_MS = 3_000;
/** Conditions are polled, because a check after every step would take longer than the steps. */
const POLL_MS = 100;
/** The time within which the requests that were held until the faults healed arrive. */
const SETTLE_MS = 500;

/** The keys of `operations` that are present even if nothing was counted, because scripts read them. */
const OPTIONAL_COUNTS = ["aborted", "fenced", "jobs", "letters", "locks", "transactions", "usedUp"];

export class MixSimulation extends Simulation<Plan, PlannedEvent> {
  readonly world: MixWorld;
  readonly injector = { report: () => this.report() };
  /** What each event has done, for those that say so. */
  private readonly effectTexts = new Map<PlannedEvent, string>();
  /** The number of events of each kind that found something to act on. */
  private readonly performed = new Counts();
  private readonly workloads: ReadonlyMap<string, RunningWorkload>;
  /**
   * The events whose actions have not ended, each with a function that says whether its session may
   * have been killed since.
   * An action never ends if its session is killed.
   */
  private readonly unfinished = new Map<PlannedEvent, () => boolean>();

  constructor(plan: Plan, scheduler: Scheduler) {
    super(plan, plan.events, scheduler);
    const world = this.world = new MixWorld(plan, scheduler);
    this.workloads = new Map(
      plan.workloads.map((one) => [one.name, workloadNamed(one.name)!.start(world, one)]),
    );
    scheduler.afterEachStep(() => {
      if (world.judge.failure !== null) throw world.judge.failure;
    });
  }

  override async run(): Promise<void> {
    const { world, options: { events, loadMs } } = this;
    world.deployment.start();
    for (const event of events.filter(({ isEarly }) => isEarly)) {
      this.scheduler.at(event.atMs, `event ${event.kind}`, () => this.perform(event));
    }
    await this.finish("The cluster can be set up", this.setUp());
    await this.play(events.filter(({ isEarly }) => !isEarly), loadMs);
    world.heal();
    // Such a fault ends first, because some commands are repeated until they succeed.
    if (world.lastingFault?.probe) {
      await this.pass(SETTLE_MS);
      await this.outlast(world.lastingFault);
    }
    await this.awaitCalls();
    if (world.lastingFault !== null) await this.outlast(world.lastingFault);
    await this.finish("An upgrade completes", completeUpgrade(world));
    await this.pass(SETTLE_MS);
    await this.poll("The cluster recovers", healthPoll(world.deployment));
    world.settle();
    await this.finish("A deleted topic can be created again", this.createTopics());
    await this.requireProgress("after the faults have healed", PROGRESS_MS);
    await this.poll(
      "The tables stay within the smallest budget of their replicas",
      () => exceededShares(world.deployment),
      EVICTION_MS,
    );
    for (const [name, workload] of this.workloads) {
      await this.finish(`The audit of ${name} ends`, Promise.resolve(workload.audit?.()));
    }
    for (const check of world.finalChecks) check();
    await this.finish("Every topic can be read", world.messages.audit(world.operator));
  }

  override get operations(): Operations {
    const { history, messages, operations } = this.world;
    const byOthers =
      history.calls.filter(({ kind, via, outcome }) =>
        kind === "send" && via !== "library" && outcome === "done"
      ).length;
    const zeros = Object.fromEntries(OPTIONAL_COUNTS.map((name) => [name, 0]));
    const common = { acknowledged: 0, reads: 0, byOthers, scanned: messages.scanned };
    return { ...common, ...zeros, ...Object.fromEntries(operations) };
  }

  /** The kinds of the plan's faults and commands. */
  get kinds(): string[] {
    return [...new Set(this.faults.map(({ kind }) => kind))].filter(isFaultOrCommand).sort();
  }

  get reach(): Reach {
    return {
      features: featuresOf(this.options),
      actions: [...this.performed.keys()].sort(),
      marks: [...this.world.deployment.marks.counts.keys()].sort(),
      excuses: Object.fromEntries(this.world.judge.excuses),
    };
  }

  /** What each event has done, in the order of the plan. */
  get effects(): string[] {
    return this.faults.map((event) => this.effectTexts.get(event) ?? "");
  }

  protected override describe(): string {
    return describe(this.world.deployment);
  }

  private report(): Record<string, number> {
    const fired = [...this.performed].filter(([kind]) => isFaultOrCommand(kind));
    const all = Object.entries({ ...this.world.injector.report(), ...Object.fromEntries(fired) });
    return Object.fromEntries(all.sort(([left], [right]) => left < right ? -1 : 1));
  }

  private async setUp(): Promise<void> {
    const { world, options: { cluster: { token }, users } } = this;
    await world.awaitBrokers();
    if (users.length > 0) {
      const installer = world.newSession("", "installer", { token: token! });
      await world.users.create(installer);
      installer.process.kill();
      await world.awaitUsers();
    }
    await this.createTopics();
    for (const event of this.faults) {
      const task = ACTIONS.get(event.kind)!.action.setUp?.(event, world);
      if (task !== undefined) await task;
    }
    await Promise.all(this.workloads.values().map((workload) => workload.setUp?.()));
  }

  private async createTopics(): Promise<void> {
    const topics = this.options.topics.filter(({ isCreatedByWorkload }) => !isCreatedByWorkload);
    await Promise.all(topics.map((topic) => createTopic(this.world, topic)));
  }

  /** Each event is timed from the one before it, so that a sleep postpones all later events. */
  private async play(events: readonly PlannedEvent[], loadMs: number): Promise<void> {
    let playedMs = 0;
    for (const event of events) {
      await this.step(event.atMs - playedMs, `event ${event.kind}`, () => this.perform(event));
      playedMs = event.atMs;
    }
    await this.pass(loadMs - playedMs);
  }

  private async step(afterMs: number, label: string, run: () => void): Promise<void> {
    let hasRun = false;
    this.scheduler.after(afterMs, label, () => {
      hasRun = true;
      run();
    });
    await this.scheduler.runUntil(Infinity, () => hasRun);
  }

  private pass(forMs: number): Promise<void> {
    return this.step(forMs, "time passes", () => {});
  }

  private perform(event: PlannedEvent): void {
    const { world } = this;
    if (!world.isApplicationRunning) return;
    const { action, workload } = ACTIONS.get(event.kind)!;
    const target = workload === null ? world : this.workloads.get(workload.name);
    const effect = action.run(event, target);
    // A hold disturbs nothing until it hits a request.
    if (action.role !== "client" && effect !== false && !action.precedesEvent) {
      world.disturbedMs = Math.min(world.disturbedMs, world.nowMs);
    }
    if (!(effect instanceof Promise)) return this.record(event, effect);
    const restarts = () => workload === null ? world.operatorRestarts : world.sessionRestarts;
    const atStart = restarts();
    this.unfinished.set(event, () => !action.outlivesSessions && restarts() > atStart);
    world.judge.watch(effect.then((result) => {
      this.unfinished.delete(event);
      this.record(event, result);
    }));
  }

  private record(event: PlannedEvent, effect: Effect): void {
    if (effect === false) return void this.effectTexts.set(event, "no effect");
    this.performed.add(event.kind);
    if (typeof effect === "string") this.effectTexts.set(event, effect);
    if (typeof effect === "object") {
      const { outcome, error } = effect;
      this.effectTexts.set(event, error === undefined ? outcome : `${outcome}, ${error.code}`);
    }
  }

  /**
   * A late deletion or a restore can leave a topic missing, for which Kafka's clients rightly keep
   * waiting. The operator therefore creates it if calls do not end.
   */
  private async awaitCalls(): Promise<void> {
    const timer = this.scheduler.after(PROGRESS_MS / 2, "missing topics", () => {
      if (this.world.isApplicationRunning) this.world.judge.watch(this.createTopics());
    });
    await this.poll("Every call ends", () => this.unfinishedEvents(), 3 * PROGRESS_MS);
    timer.cancel();
  }

  private unfinishedEvents(): string[] {
    return [...this.unfinished].filter(([, mayBeKilled]) => !mayBeKilled())
      .map(([{ kind, atMs }]) => `the event ${kind} at ${atMs} ms has not ended`);
  }

  private async outlast(fault: LastingFault): Promise<void> {
    if (fault.probe === undefined) {
      await this.finish("Topics can be created under one lasting fault", this.createTopics());
      await this.requireProgress("under one lasting fault", LASTING_FAULT_MS);
    } else await this.finish(fault.probe.promise, fault.probe.run(), LASTING_FAULT_MS);
    const finding = this.awaitFinding(fault);
    const writes = fault.codes.includes("disk_slow") ? this.writeUntil(finding) : null;
    await this.finish("`explain` names a lasting fault", finding, LASTING_FAULT_MS);
    await this.poll(
      "A server that cannot do a leader's work gives up its leaderships",
      () => fault.keptLeaderships?.() ?? [],
      TRANSFERS_MS,
    );
    this.world.lastingFault = null;
    fault.end();
    // A start runs in one event, so all its slow syncs were counted before the disk was repaired.
    const { members, nowMs } = this.world;
    const blockedMs = Math.max(...members.map(({ process }) => process.nowMs)) - nowMs;
    if (blockedMs > SETTLE_MS) await this.pass(blockedMs);
    if (writes !== null) await this.finish("Every call ends", writes);
  }

  /** A disk is judged by its share of time in slow syncs, so an idle one is rightly not named. */
  private async writeUntil(finding: Promise<void>): Promise<void> {
    let isWanted = true;
    const end = () => isWanted = false;
    await Promise.race([finding.then(end, end), this.world.sleep(IDLE_DISK_MS)]);
    while (isWanted) await useShortTopic(this.world, this.world.memberBrokers.length, 0);
  }

  private async awaitFinding({ codes, servers }: LastingFault): Promise<void> {
    const { operator } = this.world;
    for (; codes.length > 0; await operator.sleep(2_000)) {
      const findings = await operator.retried(() => readFindings(operator));
      const isNamed = findings.some(({ code, subject, text }) =>
        codes.includes(code) && servers.every((name) => `${subject} ${text}`.includes(name))
      );
      if (isNamed) return;
    }
  }

  private async requireProgress(when: string, withinMs: number): Promise<void> {
    const probes = new Set(this.workloads.keys());
    const endsMs = new Map<string, number>();
    for (const [name, workload] of this.workloads) {
      this.world.judge.watch(
        workload.probe().then(() => {
          probes.delete(name);
          endsMs.set(name, this.world.nowMs);
        }),
      );
    }
    const promise = `New work progresses ${when}`;
    const allowanceOf = (name: string) => this.workloads.get(name)!.probeAllowance?.() ?? null;
    const describe = (name: string) => `the probe of ${name} has not ended`;
    const prompt = () => [...probes].filter((name) => allowanceOf(name) === null).map(describe);
    const waitedMs = await this.poll(promise, prompt, withinMs);
    const allowances = new Map([...probes].map((name) => [name, allowanceOf(name)]));
    const allowanceMs = Math.max(0, ...allowances.values().map((one) => one?.ms ?? 0));
    const usualEndMs = this.world.nowMs + withinMs - waitedMs;
    await this.poll(promise, () => [...probes].map(describe), withinMs + allowanceMs, waitedMs);
    for (const [name, allowance] of allowances) {
      if (allowance && endsMs.get(name)! > usualEndMs) this.world.judge.excuse(allowance.excuse);
    }
    const pending = () => [...this.workloads.values()].flatMap((one) => one.pending?.() ?? []);
    await this.poll(`All work ends ${when}`, pending, 2 * PROGRESS_MS);
  }

  private async finish(
    promise: string,
    task: Promise<void>,
    withinMs = PROGRESS_MS,
  ): Promise<void> {
    let hasEnded = false;
    const end = () => hasEnded = true;
    task.then(end, end);
    const endsWithin = (forMs: number) =>
      this.scheduler.runUntil(this.scheduler.nowMs + forMs, () => hasEnded);
    if (await endsWithin(withinMs) || await endsWithin(this.allowanceMs())) {
      await task;
      if (this.world.judge.failure !== null) throw this.world.judge.failure;
    } else throw this.stalled(promise, withinMs, ["it had not happened"]);
  }

  /** Resolves with the time that it has waited, including `waitedMs`. */
  private async poll(
    promise: string,
    missing: () => readonly string[],
    withinMs = PROGRESS_MS,
    waitedMs = 0,
  ): Promise<number> {
    for (let limitMs = withinMs;; waitedMs += POLL_MS) {
      const reasons = missing();
      if (reasons.length === 0) return waitedMs;
      if (waitedMs >= limitMs) limitMs = withinMs + this.allowanceMs();
      if (waitedMs >= limitMs) throw this.stalled(promise, limitMs, reasons);
      await this.pass(POLL_MS);
    }
  }

  /** A lowered table of senders that is full may delay any work, until its entries can be evicted. */
  private allowanceMs(): number {
    const excuse = excuseOfFullTables(this.world.deployment);
    if (excuse !== null) this.world.judge.excuse(excuse);
    return excuse === null ? 0 : limits.minProducerMemoryMs;
  }

  /** The state of all replicas goes to the trace, because it would hide the reasons. */
  private stalled(promise: string, afterMs: number, reasons: readonly string[]): NoProgress {
    if (this.scheduler.isTraced) this.scheduler.addTraceLine(this.describe());
    const more = reasons.length > 5 ? `, and ${reasons.length - 5} more` : "";
    const shown = reasons.slice(0, 5).join("; ");
    return new NoProgress(`${promise}: after ${afterMs / 1_000} s, ${shown}${more}`);
  }
}

function isFaultOrCommand(kind: string): boolean {
  return ACTIONS.get(kind)!.action.role !== "client";
}
