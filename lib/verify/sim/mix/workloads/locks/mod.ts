/** This module declares the workload `locks`, in which programs make fenced writes under locks. */

import { toTrilogError } from "../../../../../base/errors.ts";
import { counted, formatDuration } from "../../../../../base/text/units.ts";
import type { ExcuseName } from "../../excuses.ts";
import { drawTarget, targetText } from "../../faults/machines.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Session } from "../../session.ts";
import { actionsOf, type RunningWorkload, type Workload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { lossOfKeys, mayFailAnyCall } from "../store/errors.ts";
import { Holder, type LockSettings } from "./holder.ts";
import { type LockExcuses, LockLedger } from "./ledger.ts";

/** The faults of the system `locks`. */
export const LOCK_FAULT_KINDS = [
  "crash",
  "power",
  "pause",
  "partition",
  "clock_step",
  "clock",
  "holder",
  "recover",
  "restore",
] as const;

class Locks implements RunningWorkload, LockExcuses {
  private readonly ledger: LockLedger;
  private readonly holders: readonly Holder[];
  /** The token that the observer last saw, and whether the lock has been free since. */
  private readonly observed = { token: 0, isFree: false };

  constructor(readonly world: MixWorld, private readonly plan: WorkloadPlan<LockSettings>) {
    const { settings } = plan;
    this.ledger = new LockLedger(world.judge, this);
    this.holders = settings.holders.map((via) => new Holder(world, this.ledger, settings, via));
  }

  setUp(): void {
    const { world, plan: { user } } = this;
    for (const [at, holder] of this.holders.entries()) {
      const launch = (session: Session) => holder.launch(session);
      world.startProgram({ name: `holder${at + 1}`, user, role: "holder", launch });
    }
    const launch = (session: Session) => world.judge.watch(this.observe(session));
    world.startProgram({ name: "observer", user, role: "holder", launch });
  }

  /** Every program must get every lock once more. */
  async probe(): Promise<void> {
    const { holders, plan: { settings: { names } } } = this;
    for (const { wanted } of holders) for (const name of names) wanted.add(name);
    while (holders.some(({ wanted }) => wanted.size > 0)) await this.world.sleep(100);
  }

  pending(): string[] {
    return [
      ...this.holders.some(({ isBusy }) => isBusy) ? ["a program still waits for a lock"] : [],
      ...this.observed.isFree ? [] : ["the observer has not seen that the lock is free"],
    ];
  }

  audit(): void {
    this.ledger.audit();
  }

  forOverlap(sinceMs: number): ExcuseName | null {
    const { history, nowMs, clocks } = this.world;
    if (lossOfKeys(history, [sinceMs, nowMs], nowMs) !== null) return "lost_lock";
    const hasJumped = history.periodsBetween(["clock"], sinceMs, nowMs).length > 0;
    return hasJumped || clocks.wrong.length > 0 ? "lock_clocks" : null;
  }

  private async observe(session: Session): Promise<void> {
    const { world, ledger, observed, plan: { settings: { names: [name] } } } = this;
    for (;; await session.sleep(200)) {
      try {
        for await (const holder of session.client.watchLock(name)) {
          world.operations.add("reads");
          observed.isFree = holder === null;
          if (holder === null) continue;
          ledger.recordObservation(holder.token, observed.token);
          observed.token = holder.token;
        }
      } catch (thrown) {
        if (!mayFailAnyCall(toTrilogError(thrown), session.user, world)) throw thrown;
      }
    }
  }
}

const action = actionsOf<LockSettings, Locks>();

/** The clocks then differ by at most a third of the time to live, which signals must tolerate. */
const clockStep = action({
  role: "fault",
  summary: "a wall clock steps by up to a third of a lock's time to live",
  weight: 2,
  // The judges of other workloads take most clocks to be right.
  appliesTo: ({ workloads }) => workloads.length === 1,
  draw: (random, setting, { ttlMs }) => ({
    ...drawTarget(random, setting),
    errorMs: random.pick([-1, 1]) * ttlMs / 6,
  }),
  describe: (fault, setting) =>
    `the clock of ${targetText(fault, setting)} is set to an error of ${fault.errorMs} ms`,
  run({ errorMs, ...target }, { world }) {
    const { clocks, injector } = world;
    const machine = injector.machineOf(target);
    if (clocks.wrong.includes(machine)) return false;
    machine.jumpClock(clocks.dateAt(machine.process.nowMs) + errorMs - machine.clock.wallMs());
    world.during("clock_step", machine.name, 0);
    return machine.name;
  },
});

export const locks: Workload<LockSettings, Locks> = {
  name: "locks",
  summary: "programs compete for locks, and make fenced writes under them",
  weight: 0.5,
  programs: ["holder"],
  requests: ["store.commands", "store.watch"],
  plan(random, draft) {
    const frontEnds = draft.frontEndsAmong(["library", "http"]);
    return {
      holders: Array.from(
        { length: random.between(2, 4) },
        (_, at) => at === 0 ? "library" : random.pick(frontEnds),
      ),
      // One name is a prefix of the other, because watches select keys by prefix.
      names: random.pick([["a"], ["a", "ab"]]),
      ttlMs: random.pick([1_200, 3_000]),
    };
  },
  describe: ({ holders, names, ttlMs }) =>
    `${holders.length} programs compete for ${counted(names.length, "lock")} with a time to live ` +
    `of ${formatDuration(ttlMs)}`,
  traits: ({ holders }) => holders.includes("http") ? ["http"] : [],
  start: (world, plan) => new Locks(world, plan),
  actions: { clock_step: clockStep },
};
