/** In the workload `approvals`, a job asks for votes before it waits for them, and then has children. */

import { counted } from "../../../../../base/text/units.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import {
  APPROVALS,
  MAX_CHILDREN,
  MAX_VOTES,
  type Proposal,
  QUEUES,
  RESULT_BYTES,
} from "./ledger.ts";
import { RunningApprovals } from "./running.ts";

const KIB = 1024;
/** A record has room for some of the children's results, and their queue keeps all of them. */
const MIN_LIMITS = {
  stepsPerJob: MAX_VOTES + 12,
  stepBytesPerJob: 16 * KIB,
  messagesPerStep: MAX_CHILDREN,
  signalsPerJob: MAX_VOTES,
  signalBytesPerJob: 2 * KIB,
  resultsBytes: 2_000 * RESULT_BYTES,
};

const action = actionsOf<null, RunningApprovals>();

const propose = action({
  role: "client",
  summary: "a program adds a job that sends a request, waits for its votes and has children",
  weight: 3,
  atMost: 8,
  atLeast: () => 2,
  draw: (random): Proposal => ({
    votes: random.pick([1, 2, MAX_VOTES]),
    voteMs: random.pick([0, 300, 700]),
    patienceMs: random.pick([100, 500, 60_000]),
    remindMs: random.pick([0, 800, 2_500]),
    children: random.pick([0, 2, MAX_CHILDREN]),
    hasDeadChild: random.chance(0.4),
    checksChildren: random.chance(0.6),
  }),
  describe: ({ votes, children, hasDeadChild, checksChildren }) =>
    `a program adds to ${APPROVALS} a job with ${counted(votes, "vote")} and ${children} children` +
    `${hasDeadChild ? ", the last of which dies" : ""}${checksChildren ? "" : ", unchecked"}`,
  run: ({ ...proposal }, running) => running.add(proposal),
});

export const approvals: Workload<null, RunningApprovals> = {
  name: "approvals",
  summary: "no signal, sent message, result or failure of a child is lost around a wait",
  weight: 0,
  programs: ["worker"],
  requests: ["store_steps", "signal_job", "versioned_work", "job_status"]
    .map((method) => `groups.${method}`),
  favours: ["crash", "worker", "late_request", "lose_answer", "backup", "restore"],
  plan(random, draft) {
    for (const name of QUEUES) draft.topic({ name, partitions: 1, untilDone: true });
    draft.raiseLimit("stepBytesPerJob", random.pick([1, 2]) * MIN_LIMITS.stepBytesPerJob);
    for (const name of Object.keys(MIN_LIMITS) as (keyof typeof MIN_LIMITS)[]) {
      draft.raiseLimit(name, MIN_LIMITS[name]);
    }
    return null;
  },
  describe: () => `${APPROVALS} collects votes`,
  start: (world, plan) => new RunningApprovals(world, plan),
  actions: { propose },
};
