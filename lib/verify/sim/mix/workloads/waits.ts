/** This module declares the workload `waits`, which bounds what a silent server costs each client. */

import { toTrilogError } from "../../../../base/errors.ts";
import { formatDuration } from "../../../../base/text/units.ts";
import { TimedClients } from "../../../waits/timed_clients.ts";
import { WaitMeter } from "../../../waits/wait_meter.ts";
import { healthPoll } from "../../deployment/health.ts";
import type { Machine } from "../../deployment/machine.ts";
import { drawTarget, targetText } from "../faults/machines.ts";
import type { WorkloadPlan } from "../plan.ts";
import { logarithmic } from "../weights.ts";
import { actionsOf, type RunningWorkload, type Workload } from "../workload.ts";
import type { MixWorld } from "../world.ts";

const MAX_WAIT_MS = 2_000;
const CHECK_INTERVAL_MS = 100;
/** The time after a return within which the server leads again, and TCP has resent its old data. */
const RETURN_MS = 15_000;
/** No machine boots sooner. One that did would never be reported, and its polls would run out. */
const BOOT_MS = 1_000;

const FORMS = {
  packets: "loses all its packets",
  hang: "hangs",
  power: "has no power",
} as const;
type Form = keyof typeof FORMS;

interface Settings {
  /** Each name has its own topics, groups and clients, so that most servers lead something in use. */
  readonly names: readonly string[];
  readonly paceMs: number;
}

class Waits implements RunningWorkload {
  private readonly meter: WaitMeter;
  private readonly applications: readonly TimedClients[];
  private readonly clientNames: string[] = [];
  /** The end of the last silence, which is infinite while one lasts. */
  private returnedMs = -Infinity;

  constructor(
    readonly world: MixWorld,
    { user, settings: { names, paceMs } }: WorkloadPlan<Settings>,
  ) {
    const { clock, random } = world.session(user);
    const meter = this.meter = new WaitMeter(clock);
    this.applications = names.map((name) => {
      const newClient = (role: string) => {
        const session = world.session(user, `${name}-${role}`);
        this.clientNames.push(session.name);
        return session.client;
      };
      return new TimedClients({ name, paceMs, clock, random, meter, newClient });
    });
  }

  async setUp(): Promise<void> {
    const { world } = this;
    await Promise.all(this.applications.map((clients) => clients.start()));
    const problems = healthPoll(world.deployment);
    while (problems().length > 0) await world.sleep(CHECK_INTERVAL_MS);
    world.judge.watch(this.keepChecking());
  }

  /** A server that is still catching up would be a second fault. */
  silence(machine: Machine, form: Form, forMs: number): string | false {
    const { world } = this;
    if (world.nowMs < this.returnedMs + RETURN_MS / 2) return false;
    this.returnedMs = Infinity;
    const end = this.begin(machine, form);
    world.during("silence", machine.name, forMs, () => {
      this.returnedMs = world.nowMs;
      end();
    });
    return machine.name;
  }

  async probe(): Promise<void> {
    await this.world.sleep(this.returnedMs + RETURN_MS - this.world.nowMs);
    await Promise.all(this.applications.map((clients) => clients.finish()));
  }

  audit(): void {
    const { world: { operations, scheduler }, meter } = this;
    this.check();
    operations.add("acknowledged", meter.count);
    scheduler.addTraceLine(`waits ${meter.longest().join(", ")}`);
  }

  private begin(machine: Machine, form: Form): () => void {
    if (form === "hang") {
      machine.process.pause();
      return () => machine.process.resume();
    }
    if (form === "power") {
      machine.keepDown("power");
      return () => this.world.scheduler.after(BOOT_MS, "boot", () => machine.bringBack());
    }
    const { members, deployment: { links } } = this.world;
    const others = members.filter((other) => other !== machine).map(({ name }) => name);
    return links.isolate(machine.name, [...others, ...this.clientNames]);
  }

  private async keepChecking(): Promise<void> {
    for (;; await this.world.sleep(CHECK_INTERVAL_MS)) this.check();
  }

  private check(): void {
    const { judge, nowMs } = this.world;
    const failed = this.applications.find(({ failure }) => failure !== null);
    const late = this.meter.longest(MAX_WAIT_MS);
    judge.require(
      late.length === 0,
      "A silent server costs each client at most two seconds",
      () => `at ${Math.round(nowMs)} ms, the waits have reached: ${late.join(", ")}`,
    );
    judge.require(
      failed === undefined,
      "A silent server fails no call and ends no lock",
      () => toTrilogError(failed!.failure).message,
    );
  }
}

export const waits: Workload<Settings, Waits> = {
  name: "waits",
  summary: "clients of each kind measure how long they wait",
  weight: 0,
  plan: (random) => ({
    names: ["a", "b", "c"].map((letter) => `${letter}${random.below(100)}`),
    paceMs: logarithmic(random, 600, 4_000),
  }),
  describe: ({ paceMs }) => `each client pauses for up to ${formatDuration(paceMs)} between calls`,
  start: (world, plan) => new Waits(world, plan),
  actions: {
    silence: actionsOf<Settings, Waits>()({
      role: "fault",
      summary: "a server goes silent without closing its connections, and returns",
      atMost: 3,
      atLeast: () => 2,
      draw: (random, setting) => ({
        ...drawTarget(random, setting),
        form: random.pick(Object.keys(FORMS) as Form[]),
        forMs: logarithmic(random, 500, 30_000),
      }),
      describe: (fault, setting) =>
        `${targetText(fault, setting)} ${FORMS[fault.form]} for ${formatDuration(fault.forMs)}`,
      run: (fault, running) =>
        running.silence(running.world.injector.machineOf(fault), fault.form, fault.forMs),
    }),
  },
};
