/** This module declares the workload `jobs`, in which workers of every front end run a group's jobs. */

import type { Prng } from "../../../../../base/prng.ts";
import { counted, formatDuration } from "../../../../../base/text/units.ts";
import { drawDuration } from "../../faults/machines.ts";
import { keyTraitsOf } from "../../keys/settings.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import { KEY_ACTIONS } from "./key_actions.ts";
import { RunningJobs } from "./running.ts";
import { drawChange, drawJob, drawSettings, drawVia, HOUR_MS, type Settings } from "./settings.ts";
import { VIEWS } from "./views.ts";

const action = actionsOf<Settings, RunningJobs>();

function drawTarget(random: Prng, settings: Settings) {
  return { number: random.below(random.pick([1, 4, 100])), via: drawVia(random, settings) };
}

const CLIENT_ACTIONS = {
  add_jobs: action({
    role: "client",
    summary: "a program adds one job or a batch",
    weight: 5,
    atMost: 25,
    draw: (random, _, settings) => ({
      jobs: Array.from({ length: random.pick([1, 1, 2, 5, 8]) }, () => drawJob(random, settings)),
      via: random.pick(settings.frontEnds),
      repeats: random.chance(0.5),
    }),
    describe: ({ jobs, via }) =>
      `a program adds ${counted(jobs.length, "job")} through the front end ${via}: ` +
      jobs.map(({ runs, ...options }) =>
        [...Object.entries(options).map((pair) => pair.join(" ")), runs.join(" then ")].join(", ")
      ).join("; "),
    run: ({ jobs, via, repeats }, { adder }) => adder.add(jobs, via, repeats),
  }),
  add_jobs_at_once: action({
    role: "client",
    summary: "concurrent calls of a program add one job each",
    atMost: 4,
    draw: (random, _, settings) => ({
      jobs: Array.from({ length: random.pick([6, 12]) }, () => drawJob(random, settings)),
      via: drawVia(random, settings),
      repeats: random.chance(0.5),
    }),
    describe: ({ jobs, via }) =>
      `${jobs.length} concurrent calls add one job each through the front end ${via}`,
    run: ({ jobs, via, repeats }, { adder }) => adder.addAtOnce(jobs, via, repeats),
  }),
  cancel_job: action({
    role: "client",
    summary: "a program cancels a job by its address or its id",
    weight: 1.5,
    draw: (random, _, settings) => ({
      ...drawTarget(random, settings),
      isById: random.chance(0.6),
      freeId: random.chance(0.6),
    }),
    describe: ({ freeId }) => `a program cancels a job, and ${freeId ? "frees" : "keeps"} its id`,
    run({ number, via, isById, freeId }, running) {
      const job = running.pick(number);
      if (job === null) return false;
      const id = isById ? job.plan?.id : undefined;
      const selection = { ...id === undefined ? { address: job.address } : { id }, freeId };
      return running.operator.act("cancel", selection, via, running.session);
    },
  }),
  await_job: action({
    role: "client",
    summary: "a program reads the status of a job, or waits for its result",
    draw: (random, _, settings) => ({
      ...drawTarget(random, settings),
      timeoutMs: random.pick([0, 1_000, 5_000]),
    }),
    describe: ({ timeoutMs }) => `a program waits up to ${formatDuration(timeoutMs)} for a job`,
    run({ number, via, timeoutMs }, running) {
      const job = running.pick(number);
      return job !== null && running.views.lookUp(running.session, job, via, timeoutMs);
    },
  }),
  list_jobs: action({
    role: "client",
    summary: "a program lists the unfinished jobs",
    weight: 0.5,
    draw: (random, _, settings) => ({
      via: drawVia(random, settings),
      limit: random.pick([2, 100]),
    }),
    describe: ({ via }) => `a program lists the jobs through the front end ${via}`,
    run: ({ via, limit }, { views, session }) => views.list(session, via, limit),
  }),
  count_jobs: action({
    role: "client",
    summary: "a monitor reads the counts of jobs, the metrics or `explain` a few times",
    weight: 0.7,
    atMost: 5,
    draw: (random) => ({
      view: random.pick(["library", "http", ...VIEWS] as const),
      times: random.pick([1, 8]),
    }),
    describe: ({ view, times }) => `a monitor reads the view ${view} ${counted(times, "time")}`,
    async run({ view, times }, { views, world }) {
      const { operator } = world;
      const isCheap = view === "library" || view === "http";
      for (let left = isCheap ? times - 1 : 0; left > 0; left -= 1) {
        await views.count(view);
        await operator.sleep(400);
      }
      return await views.count(view);
    },
  }),
};

const COMMANDS = {
  retry_jobs: action({
    role: "operator",
    summary: "one job, or all dead or delayed ones, are retried",
    weight: 2,
    draw: (random, _, settings) => ({
      ...drawTarget(random, settings),
      state: random.pick([null, "dead", "dead", "delayed"] as const),
    }),
    describe: ({ state }) => `the operator retries ${state ? `the ${state} jobs` : "a job"}`,
    run({ number, via, state }, running) {
      const address = running.pick(number)?.address;
      const selection = state !== null ? { state } : address && { address };
      return selection ? running.operator.act("retry", selection, via) : false;
    },
  }),
  cancel_jobs: action({
    role: "operator",
    summary: "all jobs in some state are cancelled",
    weight: 0.5,
    draw: (random, _, settings) => ({
      via: drawVia(random, settings),
      state: random.pick([null, "ready", "delayed", "blocked", "running", "dead"] as const),
      freeId: random.chance(0.3),
    }),
    describe: ({ state }) => `the operator cancels the ${state ?? "open"} jobs`,
    run: ({ via, state, freeId }, { operator }) =>
      operator.act("cancel", { ...state && { state }, freeId }, via),
  }),
  pause_jobs: action({
    role: "operator",
    summary: "a work group is paused for a while",
    draw: (random, _, settings) => ({
      via: drawVia(random, settings),
      forMs: drawDuration(random),
    }),
    describe: ({ forMs }) => `the operator pauses the jobs for ${formatDuration(forMs)}`,
    async run({ via, forMs }, { operator, world }) {
      const call = await operator.setPaused(true, via);
      await world.operator.sleep(forMs);
      await operator.setPaused(false, via);
      return call;
    },
  }),
  configure_jobs: action({
    role: "operator",
    summary: "a setting of a work group is changed",
    weight: 2,
    draw: (random, _, settings) => ({ change: drawChange(random, settings) }),
    describe: ({ change }) => `the operator sets ${JSON.stringify(change)} for the jobs`,
    run: ({ change }, { operator }) => operator.configure(change),
  }),
  reset_jobs: action({
    role: "operator",
    summary: "the workers of a work group are stopped, and the group is reset or deleted",
    weight: 0.3,
    atMost: 2,
    draw: (random) => ({
      to: random.pick(["earliest", "latest", null] as const),
      forMs: drawDuration(random),
    }),
    describe: ({ to }) =>
      `the operator ${
        to ? `resets the work group to the ${to} offsets` : "deletes the work group"
      }`,
    run: ({ to, forMs }, running) =>
      running.withoutWorkers(
        forMs,
        () => to ? running.operator.reset(to) : running.operator.delete(),
      ),
  }),
};

/** The holds cannot aim at these responses, because their polls were sent long before. */
const lostDelivery = action({
  role: "fault",
  summary: "a response with jobs is lost, and its coordinator may be killed",
  weight: 2,
  precedesEvent: true,
  atMost: 3,
  draw(random) {
    const [kills, forMs] = [random.chance(0.5), drawDuration(random)];
    return { kills, forMs, count: kills ? 1 : random.pick([1, 3, 6]) };
  },
  describe: ({ kills, forMs, count = 1 }) =>
    `the next ${count > 1 ? `${count} responses with jobs are` : "response with jobs is"} lost` +
    (kills ? `, because the coordinator is killed for ${formatDuration(forMs)}` : ""),
  run({ kills, forMs, count = 1 }, { ledger, world }) {
    let left = count;
    ledger.onDelivery = function lose() {
      if (--left > 0) ledger.onDelivery = lose;
      const machine = kills ? ledger.coordinator()?.machine : undefined;
      if (machine === undefined) return void world.during("reset", "", 0);
      world.during("crash", machine.name, forMs);
      world.scheduler.after(
        0,
        "lost delivery",
        () => world.deployment.crash(machine, "kill", forMs),
      );
    };
  },
});

/** The longest duration outlasts the retries of the library, and may last beyond the healing. */
const lostAcknowledgements = action({
  role: "fault",
  summary: "one partition stores the jobs of the library, but all its responses are lost",
  precedesEvent: true,
  outlivesSessions: true,
  atMost: 2,
  draw: (random) => ({
    partition: random.below(random.between(1, 3)),
    forMs: random.pick([500, 3_000, 36_000, 36_000]),
  }),
  describe: ({ partition, forMs }) =>
    `the responses of partition ${partition} to new jobs are lost for ${formatDuration(forMs)}`,
  run: ({ partition, forMs }, { adder, world }) =>
    world.throughout("reset", "", () => adder.loseAcknowledgements(partition, forMs)),
});

export const jobs: Workload<Settings, RunningJobs> = {
  name: "jobs",
  summary: "workers of the library, HTTP and Kafka run jobs that fail, hang and crash",
  weight: 2,
  programs: ["worker"],
  requests: [
    "groups.work",
    "groups.change_jobs",
    "broker.produce",
    "broker.append_unique",
    "POST messages",
    "POST take",
  ],
  favours: ["crash", "revoke"],
  plan: drawSettings,
  describe: ({ group, topic, workers, declared, keySettings }) =>
    `the group ${group} with ${
      JSON.stringify({ ...declared, ...keySettings })
    } runs the jobs of ${topic} ` +
    `in ${counted(workers.length, "worker")} (${workers.join(", ")})`,
  traits: ({ group, topic, declared, workers, shares, behaviours, uniqueForMs, ...rest }) => [
    ...new Set([...workers, ...behaviours.filter((one) => one !== "done")]),
    ...keyTraitsOf(rest.keySettings),
    ...Object.entries({
      queue: group === topic,
      partitions: rest.partitions > 1,
      delays: shares.delay > 0.2,
      ids: shares.id > 0,
      few_ids: shares.id > 0.5 && rest.hasFewIds,
      long_ids: shares.id > 0.5 && uniqueForMs > HOUR_MS,
      busy: 3 * behaviours.filter((one) => one === "slow" || one === "hang").length >=
        behaviours.length,
      no_retries: declared.retries === 0,
      timeouts: declared.timeoutMs > 0,
      long_lease: declared.leaseMs > 2_000,
      ordered: declared.ordered,
      results: declared.keepResultsMs,
      dead_letters: declared.deadLetters,
    }).flatMap(([name, isUsed]) => isUsed ? [name] : []),
  ],
  start: (world, plan) => new RunningJobs(world, plan),
  actions: {
    ...CLIENT_ACTIONS,
    ...COMMANDS,
    ...KEY_ACTIONS,
    lost_delivery: lostDelivery,
    lost_acknowledgements: lostAcknowledgements,
  },
};
