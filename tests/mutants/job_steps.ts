/** These mutants break the entries of jobs with steps, their fencing, and the outbox. */

import type { Mutant } from "./mutant.ts";

const WRITES = "lib/coordinator/workflows/step_writes.ts";
const SERVICE = "lib/coordinator/workflows/service";

function killedBy(file: string, filter: string) {
  return { killers: [`tests/coordinator/workflows/${file}_test.ts`], filter };
}

const MODEL = killedBy("model", "across a crash of all servers");
const RELEASES = killedBy("generated_releases", "generated releases");

export const jobStepMutants: readonly Mutant[] = [
  {
    name: "signals-of-finished-jobs-forgotten",
    file: "lib/coordinator/workflows/endings.ts",
    find: "state.records.finish(record);",
    put: "state.records.delete(owner.number, record.offset);",
    breaks: "The retry of a signal that has finished its job is refused, as if it had no effect.",
    ...killedBy("changes", "a signal that has finished its job"),
  },
  {
    name: "step-is-stored-without-its-messages",
    file: WRITES,
    find: `kind === "step" || write.sendsWithSave`,
    put: "write.sendsWithSave",
    breaks: "The messages of a step are lost, because a retry skips the step.",
    ...MODEL,
  },
  {
    name: "delivery-lacks-its-stored-steps",
    file: "lib/protocol/jobs/delivered_steps.ts",
    find: "({ endedAtMs }) => endedAtMs !== null",
    put: '({ endedAtMs, kind }) => endedAtMs !== null && kind !== "step"',
    breaks: "A stored step runs again in the next delivery.",
    ...MODEL,
  },
  {
    name: "wait-misses-an-early-signal",
    file: WRITES,
    find: "({ name }) => step.signals?.includes(name));",
    put: "({ name }) => stepNamed(before, step.name) && step.signals?.includes(name));",
    breaks: "A job waits for ever for a signal that arrived before its wait.",
    ...killedBy("steps", "a signal may precede its wait"),
  },
  {
    name: "wait-keeps-its-first-signals",
    file: WRITES,
    find: "({ name }) => step.signals?.includes(name));",
    put: "({ name }) => begun.signals?.includes(name));",
    breaks: "A job misses a signal that a deployment has added to its wait.",
    ...killedBy("changes", "has added to a wait"),
  },
  {
    name: "children-are-stored-but-not-sent",
    file: WRITES,
    find: "    sendChildren(context, owner, write);\n",
    put: "",
    breaks: "A parent waits for ever for children that do not exist.",
    ...MODEL,
  },
  {
    name: "stale-worker-stores-a-step",
    file: WRITES,
    find: 'if (job?.state !== "leased" || job.deliveryId !== delivery) return null;',
    put: "if (!job) return null;",
    breaks: "A worker that has lost its job still stores steps and sends their messages.",
    ...killedBy("fencing", "paused beyond its lease"),
  },
  {
    name: "partition-forgets-the-mark-of-an-outbox",
    file: "lib/partition/outbox_marks.ts",
    find: "isCoveredBy(last, batch) ? last : null;",
    put: "false ? last : null;",
    breaks: "The messages of jobs are appended twice after a failover of their coordinator.",
    ...killedBy("fencing", "sends again"),
  },
  {
    name: "steps-use-up-the-spare-file",
    file: `${SERVICE}/step_space.ts`,
    find: "totalBytes > partition.space.optionalRoomBytes()",
    put: "false",
    breaks: "On a full disk, large steps stop all jobs of their coordinator partition.",
    ...killedBy("hazards", "large steps"),
  },
  {
    name: "failed-step-may-be-skipped",
    file: "lib/client/workflows/run_state.ts",
    find: "!this.uncalled.holdsCallsBack",
    put: "true",
    breaks: "After a rollback that removes its failed step, a refunded order is shipped.",
    ...killedBy("generated", "a sample of generated handlers"),
  },
  {
    name: "open-wait-may-be-skipped",
    file: "lib/client/workflows/uncalled_steps.ts",
    find: ", ...openWaits",
    put: "",
    breaks: "A step that a release has added before a wait runs for every job in that wait.",
    ...RELEASES,
  },
  {
    name: "lower-version-receives-a-job",
    file: "lib/coordinator/workflows/postponed_jobs.ts",
    find: "worker.version < highestVersion",
    put: "false",
    breaks: "After a rollback, old code continues a job in which newer code has had an effect.",
    ...RELEASES,
  },
  {
    name: "replay-misses-a-hold",
    file: "lib/client/testing/replay.ts",
    find: 'outcome: "held"',
    put: 'outcome: "continues"',
    breaks: "replayJobs passes a release that holds jobs.",
    ...RELEASES,
  },
];
