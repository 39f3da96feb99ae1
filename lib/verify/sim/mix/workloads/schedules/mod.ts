/**
 * This module declares the workload `schedules`, in which a program with a correct clock sets
 * schedules and adds jobs with delays and expiry dates.
 */

import type { Prng } from "../../../../../base/prng.ts";
import { formatDuration } from "../../../../../base/text/units.ts";
import type { Machine } from "../../../deployment/machine.ts";
import { clockErrorText, hasThreeMachines, mayBeWrong } from "../../faults/time.ts";
import { machineNamesOf } from "../../plan.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { HOUR_MS, TIMINGS } from "./judge.ts";
import { NAMES, RunningSchedules, type Settings } from "./running.ts";

/** The faults of the system `clocks`. */
export const CLOCK_FAULT_KINDS = ["wrong_clock", "outage"] as const;

const ERRORS_MS = [HOUR_MS / 6, 2 * HOUR_MS, 2 * HOUR_MS, 9_000 * HOUR_MS, -2 * HOUR_MS];
/** The time that restarted servers get to reconnect. */
const RECONNECT_MS = 2_000;
const MAX_TIMED_JOBS = 15;
/**
 * A full table rightly delivers no new jobs. A job that is delayed beyond the end of the run takes
 * one span, and the finished jobs after it take another. The rest is for the probes and the ticks.
 */
const MIN_TABLE_SPANS = 2 * MAX_TIMED_JOBS + 10;

const action = actionsOf<Settings, RunningSchedules>();

function drawTarget(random: Prng, { frontEnds }: Settings) {
  return { name: random.pick(NAMES), via: random.pick(frontEnds) };
}

function transferLeaderships({ members }: MixWorld, targets: readonly Machine[]): void {
  for (const replica of members.flatMap((machine) => machine.replicas())) {
    const target = targets.map((machine) => machine.lastIdIn(replica.group))
      .find((id) => id !== null && replica.raft.membership.voters.includes(id));
    if (replica.isLeader && target) replica.transferLeadership(target);
  }
}

const wrongClock = action({
  role: "fault",
  summary: "a minority of the servers, or the only one, leads with a wrong clock",
  weight: 3,
  atMost: 3,
  outlivesSessions: true,
  // The only server would mislead the judges of other workloads.
  appliesTo: (setting) =>
    hasThreeMachines(setting) ||
    (setting.workloads.length === 1 && machineNamesOf(setting.cluster).length === 1),
  draw: (random) => ({
    first: random.below(60),
    byMs: random.pick(ERRORS_MS),
    forMs: random.between(3_000, 7_000),
    startsWrong: random.chance(0.8),
    restartsAfter: random.chance(0.5),
  }),
  describe: ({ byMs, forMs, startsWrong, restartsAfter }) =>
    `the clocks of a minority or of the only server ${startsWrong ? "start" : "jump"} ` +
    `${clockErrorText(byMs)}, lead for ${formatDuration(forMs)}, ` +
    `and are corrected${restartsAfter ? " by a restart" : ""}`,
  async run({ first, byMs, forMs, startsWrong, restartsAfter }, { world, judge }) {
    const { members, clocks, deployment } = world;
    const isAlone = members.length === 1;
    if (clocks.wrong.length > 0 || !(isAlone || mayBeWrong(world, members[0]))) return false;
    // Managers and brokers compare their clocks separately, and one is a minority of either.
    const length = deployment.options.growth === null ? 1 : Math.max(1, (members.length - 1) >> 1);
    const wrong = Array.from({ length }, (_, at) => members[(first + at) % members.length]);
    const setErrors = (errorMs: number, restarts: boolean) => {
      for (const machine of wrong) {
        if (restarts && machine.running) world.crash(machine, "kill", 1);
        clocks.setError(machine, errorMs);
      }
    };
    setErrors(byMs, startsWrong);
    const subject = wrong.map(({ name }) => name).join();
    const period = world.during("clock", subject, forMs, () => setErrors(0, restartsAfter));
    if (isAlone) judge.soleClockErrors.push(period);
    await world.sleepUnlessHealed(RECONNECT_MS);
    if (period.toMs < Infinity) return subject;
    world.during("transfer", subject, deployment.options.electionTimeoutMs);
    transferLeaderships(world, wrong);
    return subject;
  },
});

export const schedules: Workload<Settings, RunningSchedules> = {
  name: "schedules",
  summary: "schedules tick, and jobs wait for their due times",
  weight: 0.7,
  programs: ["worker"],
  requests: ["broker.append_tick", "groups.set_schedule", "groups.delete_schedule"],
  plan(random, draft) {
    draft.raiseLimit("tableSpans", MIN_TABLE_SPANS);
    return {
      topic: draft.topic({ name: "ticks", partitions: random.between(1, 2) }).name,
      frontEnds: draft.frontEndsAmong(["library", "http"]),
    };
  },
  describe: ({ topic }) => `a schedule of ${topic} ticks every second`,
  start: (world, plan) => new RunningSchedules(world, plan),
  actions: {
    set_schedule: action({
      role: "client",
      summary: "a program sets a schedule",
      atMost: 8,
      draw: (random, _, settings) => ({
        ...drawTarget(random, settings),
        everySeconds: random.pick([1, 2, 5]),
        missed: random.pick(["latest", "all"] as const),
      }),
      describe: ({ name, everySeconds, missed }) =>
        `a program sets the schedule ${name} to every ${everySeconds} s, with ${missed} missed ticks`,
      run: ({ name, via, everySeconds, missed }, running) =>
        running.set(name, { everyMs: everySeconds * 1_000, missed }, via),
    }),
    delete_schedule: action({
      role: "client",
      summary: "a program deletes a schedule",
      weight: 0.3,
      atMost: 4,
      draw: (random, _, settings) => drawTarget(random, settings),
      describe: ({ name }) => `a program deletes the schedule ${name}`,
      run: ({ name, via }, running) => running.delete(name, via),
    }),
    run_schedule: action({
      role: "client",
      summary: "a program adds the job of a schedule now",
      weight: 0.5,
      atMost: 4,
      draw: (random, _, settings) => drawTarget(random, settings),
      describe: ({ name }) => `a program runs the schedule ${name} now`,
      run: ({ name, via }, running) => running.runNow(name, via),
    }),
    list_schedules: action({
      role: "client",
      summary: "a program lists the schedules",
      weight: 0.5,
      atMost: 6,
      draw: () => ({}),
      describe: () => "a program lists the schedules",
      run: (_, running) => running.list(),
    }),
    add_timed_job: action({
      role: "client",
      summary: "a program adds a job with a delay or an expiry",
      weight: 2,
      atMost: MAX_TIMED_JOBS,
      draw: (random) => ({ timing: random.pick(TIMINGS) }),
      describe: ({ timing }) => `a program adds a job with ${JSON.stringify(timing)}`,
      run: ({ timing }, running) => running.add(timing),
    }),
    wrong_clock: wrongClock,
  },
};
