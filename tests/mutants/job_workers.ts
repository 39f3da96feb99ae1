/** These mutants break late successes, workers without steps, and the ids that events hold. */

import type { Mutant } from "./mutant.ts";

const JOBS = "lib/coordinator/jobs";
const WORKFLOWS = "lib/coordinator/workflows";
const LATE = `${JOBS}/requests/late_successes.ts`;
const HELD = `${JOBS}/service/held_id_service.ts`;
const HOLDERS = "lib/broker/produce/id_holders.ts";
const LATE_KILLERS = ["tests/coordinator/workflows/late_successes_test.ts"];
const WORKER_KILLERS = ["tests/coordinator/workflows/other_workers_test.ts"];
const ID_KILLERS = ["tests/coordinator/workflows/event_ids_test.ts"];
const VALUE_KILLERS = ["tests/coordinator/jobs/results/valueless_results_test.ts"];

export const jobWorkerMutants: readonly Mutant[] = [
  {
    name: "late-success-finishes-begun-job",
    file: `${WORKFLOWS}/job_record.ts`,
    find: "!(hasBegun(record) || awaitsCancellation(record))",
    put: "!awaitsCancellation(record)",
    breaks: "A stale worker finishes a suspended job.",
    killers: LATE_KILLERS,
    filter: "is suspended",
  },
  {
    name: "late-success-overrides-cancellation",
    file: `${WORKFLOWS}/job_record.ts`,
    find: "!(hasBegun(record) || awaitsCancellation(record))",
    put: "!hasBegun(record)",
    breaks: "A job is done although its cancellation was acknowledged.",
    killers: LATE_KILLERS,
    filter: "is being cancelled",
  },
  {
    name: "late-success-loses-messages",
    file: `${WORKFLOWS}/endings.ts`,
    find: 'kind === "complete_late" ? delivery : deliveryId',
    put: "deliveryId",
    breaks: "A job is done, but the messages of its handler are never sent.",
    killers: LATE_KILLERS,
    filter: "a ready job",
  },
  {
    name: "late-success-of-dead-job-is-a-removal",
    file: `${WORKFLOWS}/endings.ts`,
    find: 'kind !== "complete_late"',
    put: "true",
    breaks: "A dead job that succeeds late sends neither its messages nor its outcome.",
    killers: LATE_KILLERS,
    filter: "a dead job",
  },
  {
    name: "caught-fence-counts-as-success",
    file: LATE,
    find: "if (mayHideRefusedCall(request, result)) return null;",
    put: "",
    breaks: "A handler that has caught the error of a fenced step finishes its job.",
    killers: LATE_KILLERS,
    filter: "no call was refused",
  },
  {
    name: "late-success-overtakes-step-of-its-round",
    file: LATE,
    find: " || isChangedInRound(result, changes)",
    put: "",
    breaks: "A late success finishes a job whose first step is in the same entry.",
    killers: LATE_KILLERS,
    filter: "its own round",
  },
  {
    name: "begun-job-goes-to-worker-without-steps",
    file: `${WORKFLOWS}/postponed_jobs.ts`,
    find: "!worker.knowsSteps && (hasBegun(record) || highestVersion > 0)",
    put: "false",
    breaks: "A share consumer completes a job whose remaining steps never run.",
    killers: WORKER_KILLERS,
    filter: "has stored a step",
  },
  {
    name: "worker-without-steps-is-served-first",
    file: `${JOBS}/requests/job_assignment.ts`,
    find: "postponedJobs.missingAbilityOf(request) !== null",
    put: "false",
    breaks: "A waiting share consumer postpones a begun job again and again.",
    killers: WORKER_KILLERS,
    filter: "has stored a step",
  },
  {
    name: "any-group-holds-ids-of-event",
    file: HELD,
    find: "group.name.startsWith(topic) && ownTopicOf(group) === topic",
    put: "group.sharePartitions.has(raftGroupId)",
    breaks: "An abandoned group fills the table of ids, and stops all publishing.",
    killers: ID_KILLERS,
    filter: "no other group",
  },
  {
    name: "event-is-polled-like-a-queue",
    file: HOLDERS,
    find: "partition.isEvent() ? progressOfEvent : progressOfQueue",
    put: "progressOfQueue",
    breaks: "An event holds its ids until retention has deleted their messages.",
    killers: ID_KILLERS,
    filter: "its last subscription",
  },
  {
    name: "rerun-of-subscription-holds-no-id",
    file: HELD,
    find: "idHashesOfStem(stem, groupPart)",
    put: 'idHashesOfStem(stem, "")',
    breaks: "An event is accepted again while the rerun of its job is unfinished.",
    killers: ID_KILLERS,
    filter: "length 1",
  },
  {
    name: "child-is-asked-for-no-value",
    file: `${JOBS}/requests/responses.ts`,
    find: "machine.wantsValues(request.group)",
    put: "machine.keepsValues(request.group)",
    breaks: "A parent gets null from a child in a queue that keeps no results.",
    killers: VALUE_KILLERS,
    filter: "the value of a child",
  },
];
