/** This module declares the workload `steps`, whose jobs have steps, waits, children and messages. */

import type { Prng } from "../../../../../base/prng.ts";
import { counted, formatDuration } from "../../../../../base/text/units.ts";
import { WAKE_SIGNAL } from "../../../../../protocol/jobs/job_steps.ts";
import { drawDuration } from "../../faults/machines.ts";
import { keyTraitsOf } from "../../keys/settings.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import { LONG_WAIT_MS, type Route } from "./application.ts";
import { KEY_ACTIONS } from "./key_actions.ts";
import type { JobLife } from "./ledger.ts";
import { RunningSteps } from "./running.ts";
import { drawSettings, LARGE_VALUE_BYTES, type Settings } from "./settings.ts";
import { drawQueue, SITUATIONS } from "./situations.ts";
import { describeJob, drawWorkflow, type Part, SIGNALS, timeoutOf } from "./workflows.ts";

const action = actionsOf<Settings, RunningSteps>();

const TINY_RECORDS_BYTES = 4_096;
const TINY_STEPS = 4;
const LONG_LEASE_MS = 10_000;

/** The choice of a job, counted from the newest, and of the way in which a call names it. */
interface Target extends Route {
  readonly number: number;
}

function drawTarget(random: Prng, { frontEnds }: Settings): Target {
  const by = random.pick(["handle", "address", "id"] as const);
  return { number: random.below(random.pick([1, 4, 100])), by, via: random.pick(frontEnds) };
}

function isUnfinished({ returned }: JobLife): boolean {
  return returned.size === 0;
}

/** Returns the part at which a job is, and with `isEarly` also its later ones. */
function openParts(job: JobLife, isEarly: boolean): readonly Part[] {
  const from = job.answers.has(`${job.at}`) ? job.at + 1 : Math.max(0, job.at);
  return job.plan.parts.slice(from, isEarly ? Infinity : job.at + 1);
}

const CLIENT_ACTIONS = {
  start_workflow: action({
    role: "client",
    summary: "a program adds a job with steps, waits and children",
    weight: 2,
    atMost: 12,
    draw: (random, { loadMs }, settings) => ({
      root: drawWorkflow(random, settings),
      via: random.pick(settings.frontEnds),
      delayMs: settings.hasDelays
        ? random.between(loadMs >> 2, loadMs >> 1)
        : random.pick([0, 0, 0, 500, 3_000]),
    }),
    describe: ({ root, via, delayMs }) =>
      `a program adds ${describeJob(root)} through the front end ${via}` +
      (delayMs > 0 ? `, due in ${formatDuration(delayMs)}` : ""),
    run: ({ root, via, delayMs }, { application }) => application.add(root, via, delayMs),
  }),
  signal: action({
    role: "client",
    summary: "a program sends a signal to a job, before or during its wait",
    weight: 2,
    appliesTo: (_, { kinds }) => kinds.includes("signal"),
    draw: (random, _, settings) => ({
      ...drawTarget(random, settings),
      isEarlySignal: random.chance(0.4),
      name: random.pick(SIGNALS),
      bytes: random.below(settings.maxValueBytes + 1),
      readsTimeline: random.chance(0.5),
    }),
    describe: ({ by, isEarlySignal }) =>
      `a program signals a job ${isEarlySignal ? "that will wait" : "that waits"}, by its ${by}`,
    async run({ number, isEarlySignal, name, bytes, readsTimeline, ...route }, running) {
      const waitOf = (job: JobLife) =>
        openParts(job, isEarlySignal).find((part) => part.kind === "signal");
      const job = running.pick(number, (job) => waitOf(job) !== undefined);
      if (job === null) return false;
      const accepted = waitOf(job)?.signals ?? SIGNALS;
      const timeline = readsTimeline ? await running.application.timeline(job) : null;
      const signal = accepted.includes(name) ? name : accepted[0];
      return await running.application.signal(job, signal, bytes, route, timeline);
    },
  }),
  await_workflow: action({
    role: "client",
    summary: "a program waits for the result of a job with steps",
    weight: 0.7,
    atMost: 12,
    draw: (random, _, settings) => ({
      ...drawTarget(random, settings),
      timeoutMs: settings.hasLongWaits ? LONG_WAIT_MS : random.pick([0, 500, 5_000]),
      isElsewhere: random.chance(0.7),
      others: random.pick([0, 5]),
    }),
    describe: ({ by, timeoutMs, isElsewhere, others }) =>
      `${isElsewhere ? "the waiter" : "a program"} waits up to ${formatDuration(timeoutMs)} ` +
      `for the result of a job, by its ${isElsewhere && by === "handle" ? "address" : by}` +
      (others > 0 ? `, and for up to ${others} earlier jobs` : ""),
    async run({ number, by, timeoutMs, isElsewhere, others = 0 }, running) {
      const jobs = Array.from(
        { length: 1 + others },
        (_, at) => running.pick(number + at, isUnfinished),
      );
      const session = isElsewhere ? running.waiter : undefined;
      const waits = [...new Set(jobs)].filter((job) => job !== null)
        .map((job) => running.application.awaitResult(job, by, timeoutMs, session));
      return (await Promise.all(waits))[0] ?? false;
    },
  }),
  cancel_workflow: action({
    role: "client",
    summary: "a program cancels a job with steps, and with it its children",
    weight: 0.3,
    atMost: 3,
    draw: (random, _, settings) => drawTarget(random, settings),
    describe: ({ by }) => `a program cancels a job with steps, by its ${by}`,
    run({ number, ...route }, running) {
      const job = running.pick(number, isUnfinished);
      return job !== null && running.application.cancel(job, route);
    },
  }),
};

const JOB_COMMANDS = {
  wake: action({
    role: "operator",
    summary: "a job is woken, before or during a wait with a deadline",
    weight: 3,
    appliesTo: (_, { kinds }) => kinds.includes("sleep") || kinds.includes("signal"),
    draw: (random, _, settings) => ({
      ...drawTarget(random, settings),
      isEarlySignal: random.chance(0.5),
    }),
    describe: ({ isEarlySignal }) =>
      `the operator wakes a job ${isEarlySignal ? "that will sleep" : "that sleeps"}`,
    async run({ number, isEarlySignal, ...route }, running) {
      const { application } = running.operator;
      const sleeps = (job: JobLife) =>
        openParts(job, isEarlySignal).some((part) => timeoutOf(part) !== null);
      const job = running.pick(number, sleeps);
      if (job === null) return false;
      return await application.signal(job, WAKE_SIGNAL, 0, route, await application.timeline(job));
    },
  }),
  retry_workflows: action({
    role: "operator",
    summary: "one or all dead jobs with steps are retried",
    weight: 2,
    draw: (random, _, settings) => ({
      queue: drawQueue(random, settings),
      number: random.chance(0.3) ? random.below(10) : null,
    }),
    describe: ({ queue, number }) =>
      `the operator retries ${number === null ? `the dead jobs of ${queue}` : "a dead job"}`,
    run({ queue, number }, running) {
      if (number === null) return running.operator.change("retry", queue, { state: "dead" });
      const job = running.pick(number, ({ hasFailedFinally }) => hasFailedFinally);
      return job !== null && running.operator.retry(job);
    },
  }),
  cancel_workflows: action({
    role: "operator",
    summary: "all jobs with steps in some state are cancelled",
    weight: 0.5,
    draw: (random, _, settings) => ({
      queue: drawQueue(random, settings),
      state: random.pick([null, "suspended", "ready", "blocked", "running", "dead"] as const),
    }),
    describe: ({ queue, state }) => `the operator cancels the ${state ?? "open"} jobs of ${queue}`,
    run: ({ queue, state }, { operator }) =>
      operator.change("cancel", queue, state === null ? { topic: queue } : { state }),
  }),
};

const QUEUE_COMMANDS = {
  pause_workflows: action({
    role: "operator",
    summary: "a queue of workflows is paused for a while",
    draw: (random, _, settings) => ({
      queue: drawQueue(random, settings),
      forMs: drawDuration(random),
    }),
    describe: ({ queue, forMs }) => `the operator pauses ${queue} for ${formatDuration(forMs)}`,
    async run({ queue, forMs }, { operator, world }) {
      const call = await operator.setPaused(queue, true);
      await world.operator.sleep(forMs);
      await operator.setPaused(queue, false);
      return call;
    },
  }),
  configure_workflows: action({
    role: "operator",
    summary: "the order or the concurrency of a queue is changed",
    draw: (random, _, settings) => ({
      queue: drawQueue(random, settings),
      change: random.pick([
        { ordered: random.chance(0.5) },
        { concurrency: random.pick([1, 2, null]) },
      ]),
    }),
    describe: ({ queue, change }) => `the operator sets ${JSON.stringify(change)} for ${queue}`,
    run: ({ queue, change }, { operator }) => operator.configure(queue, change),
  }),
  reset_workflows: action({
    role: "operator",
    summary: "the workers of a queue of workflows are stopped, and the queue is reset",
    weight: 0.5,
    atMost: 2,
    draw: (random, _, settings) => ({
      queue: drawQueue(random, settings),
      to: random.pick(["earliest", "latest"] as const),
      forMs: drawDuration(random),
    }),
    describe: ({ queue, to }) => `the operator resets ${queue} to the ${to} offsets`,
    run: ({ queue, to, forMs }, running) =>
      running.withoutWorkers(queue, forMs, () => running.operator.reset(queue, to)),
  }),
  delete_workflows: action({
    role: "operator",
    summary: "the workers of a queue of workflows are stopped, and the queue is deleted",
    atMost: 2,
    draw: (random, _, settings) => ({
      queue: random.chance(0.5) ? settings.queues.at(-1)!.name : drawQueue(random, settings),
      forMs: random.pick([10, 300, 3_000, 8_000]),
    }),
    describe: ({ queue, forMs }) =>
      `the operator deletes ${queue}, whose workers return after ${formatDuration(forMs)}`,
    run: ({ queue, forMs }, running) =>
      running.withoutWorkers(queue, forMs, () => running.operator.delete(queue)),
  }),
};

/** The holds cannot aim at long polls, which were sent long before. */
const waiterOffline = action({
  role: "fault",
  summary: "a program that waits for results loses its connections for a while",
  weight: 3,
  atMost: 2,
  precedesCommand: true,
  appliesTo: (_, { hasLongWaits }) => hasLongWaits === true,
  draw: (random) => ({ forMs: random.pick([500, 4_000, 12_000]) }),
  describe: ({ forMs }) => `the waiter loses its connections for ${formatDuration(forMs)}`,
  run({ forMs }, { waiter: { name }, world }) {
    const { machines, streams, links } = world.deployment;
    for (const server of machines) streams.reset(name, server.name);
    const refusals = machines.map((server) => links.refuse(name, server.name));
    world.during("reset", name, forMs, () => refusals.forEach((end) => end()));
  },
});

/** The faults of the system `steps`. */
export const STEP_FAULT_KINDS = [
  ...["crash", "power", "pause", "partition", "clog", "clock", "restart", "crash_point"] as const,
  ...["wipe", "lost_group", "worker"] as const,
];
export const STEP_COMMAND_KINDS = Object.keys({
  ...JOB_COMMANDS,
  ...QUEUE_COMMANDS,
  ...SITUATIONS,
});

export const steps: Workload<Settings, RunningSteps> = {
  name: "steps",
  summary: "workers run workflows with steps, waits, children and messages",
  programs: ["worker"],
  favours: ["late_request", "managers_down"],
  // A request that is listed twice is hit more often.
  requests: [
    "groups.store_steps",
    "groups.signal_job",
    "groups.store_steps",
    "groups.signal_job",
    "groups.work",
    "groups.change_jobs",
    "groups.deliver_notices",
    "broker.append_outbox",
  ],
  plan: drawSettings,
  describe: ({ queues, leaseMs }) =>
    `jobs with steps and leases of ${formatDuration(leaseMs)} run in ` +
    queues.map(({ name, isOrdered, hasRetries, workers, keySettings }) =>
      `${name} (${counted(workers, "worker")}${isOrdered ? ", ordered" : ""}` +
      `${hasRetries ? "" : ", no retries"}${keySettings ? `, ${JSON.stringify(keySettings)}` : ""})`
    ).join(", "),
  traits: ({ queues, targets, kinds, limits, shares, leaseMs, maxValueBytes, ...rest }) => [
    ...rest.hasChildQueue ? ["child_queue"] : [],
    ...rest.hasLongWaits ? ["long_waits"] : [],
    ...rest.hasDelays ? ["delays"] : [],
    ...maxValueBytes === LARGE_VALUE_BYTES ? ["large_values"] : [],
    ...leaseMs > LONG_LEASE_MS ? ["long_lease"] : [],
    ...new Set(queues.flatMap(({ keySettings }) => keyTraitsOf(keySettings))),
    ...new Set(kinds.map((kind) => kind === "steps" ? "values" : kind)),
    ...queues.some(({ isOrdered }) => isOrdered) ? ["ordered"] : [],
    ...targets.some(({ isCompacted }) => isCompacted) && shares.send > 0 ? ["compacted"] : [],
    ...shares.send > 0.5 && (shares.keyless ?? 0) > 0.5 ? ["keyless"] : [],
    ...shares.reject > 0 ? ["dead"] : [],
    ...limits.jobRecordsBytes <= TINY_RECORDS_BYTES ? ["tiny_records"] : [],
    ...limits.stepsPerJob <= TINY_STEPS ? ["tiny_steps"] : [],
  ],
  start: (world, plan) => new RunningSteps(world, plan),
  actions: {
    ...CLIENT_ACTIONS,
    ...JOB_COMMANDS,
    ...QUEUE_COMMANDS,
    ...SITUATIONS,
    ...KEY_ACTIONS,
    waiter_offline: waiterOffline,
  },
};
