/** This module declares the workload `agents`, whose steps return values that do not fit a record. */

import type { Prng } from "../../../../../base/prng.ts";
import { DEFAULT_LIMITS } from "../../../../../base/server_limits.ts";
import { counted } from "../../../../../base/text/units.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import { type AgentPlan, AGENTS, type Settings, type Stage } from "./ledger.ts";
import { RunningAgents } from "./running.ts";

const KIB = 1024;
/** Values of these sizes stay in the record, are moved, or are uploaded in one piece or several. */
const SIZES = [10, 200, 1_500, 3_000, 3_000, 6_000, 6_000, 20_000, 40_000, 110_000];
/** A worker uploads such a value without asking first. It is rare, because it is slow to simulate. */
const UPLOADED_BYTES = 270_000;
/** Smaller limits would rightly make the jobs dead, or let those that stay block the others. */
const MIN_LIMITS = {
  stepsPerJob: 24,
  tableSpans: 128,
  jobRecordsBytes: DEFAULT_LIMITS.jobRecordsBytes,
};

const action = actionsOf<Settings, RunningAgents>();

function drawAgent(random: Prng): AgentPlan {
  const drawSize = () => random.chance(0.02) ? UPLOADED_BYTES : random.pick(SIZES);
  const drawStage = (): Stage => ({
    sizes: Array.from({ length: random.pick([1, 1, 2, 4]) }, drawSize),
    staggerMs: random.pick([0, 0, 1, 5, 20]),
    then: random.pick(["continue", "continue", "sleep", "sleep", "fail", "fail", "die"] as const),
  });
  return {
    stages: Array.from({ length: random.between(1, 4) }, drawStage),
    rounds: random.pick([1, 1, 2]),
    stays: random.chance(0.35),
  };
}

function describeAgent({ stages, rounds, stays }: AgentPlan): string {
  const texts = stages.map(({ sizes, then }) => `${sizes.join(" and ")} bytes, ${then}`);
  return `an agent with ${counted(rounds, "round")} (${texts.join("; ")})` +
    (stays ? " that then waits" : "");
}

const addAgent = action({
  role: "client",
  summary: "a program adds a job whose steps return large values",
  weight: 3,
  atMost: 10,
  atLeast: () => 4,
  draw: (random) => ({ agent: drawAgent(random) }),
  describe: ({ agent }) => `a program adds to ${AGENTS} ${describeAgent(agent)}`,
  run: ({ agent }, running) => running.add(agent),
});

function actionOnJob(name: "read" | "release" | "cancel", verb: string, atMost: number) {
  return action({
    role: "client",
    summary: `a program ${verb} a job with large values`,
    atMost,
    draw: (random) => ({ job: random.below(16) }),
    describe: () => `a program ${verb} a job of ${AGENTS}`,
    run: ({ job }, running) => running.act(job, name),
  });
}

export const agents: Workload<Settings, RunningAgents> = {
  name: "agents",
  summary: "steps return values that are stored on disk, replayed and deleted with their job",
  weight: 0,
  programs: ["worker"],
  requests: [
    ...["store_steps", "upload_value", "read_values", "versioned_work"].map((one) =>
      `groups.${one}`
    ),
    "broker.append_chunks",
    "broker.fetch_chunks",
  ],
  favours: ["crash", "worker", "late_request", "lose_answer", "recover", "backup", "restore"],
  plan(random, draft) {
    const partitions = random.pick([1, 2]);
    draft.topic({ name: AGENTS, partitions, untilDone: true });
    const { cluster, cluster: { limits } } = draft;
    const stepBytesPerJob = random.pick([8, 8, 16, 32]) * KIB;
    const lowered = {
      stepBytesPerJob,
      signalBytesPerJob: Math.min(limits?.signalBytesPerJob ?? Infinity, stepBytesPerJob / 4),
      valueBytesPerJob: random.pick([200, 600]) * KIB,
    };
    draft.cluster = { ...cluster, limits: { ...limits, ...lowered } };
    for (const name of Object.keys(MIN_LIMITS) as (keyof typeof MIN_LIMITS)[]) {
      draft.raiseLimit(name, MIN_LIMITS[name]);
    }
    return { partitions };
  },
  describe: ({ partitions }) => `${AGENTS} has ${counted(partitions, "partition")}`,
  start: (world, plan) => new RunningAgents(world, plan),
  actions: {
    add_agent: addAgent,
    read_agent: actionOnJob("read", "reads all values of", 6),
    release_agent: actionOnJob("release", "retries or signals", 6),
    cancel_agent: actionOnJob("cancel", "cancels", 2),
  },
};
