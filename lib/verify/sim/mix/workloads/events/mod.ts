/** This module declares the workload `events`, in which subscriptions to one event come and go. */

import type { Prng } from "../../../../../base/prng.ts";
import { formatDuration } from "../../../../../base/text/units.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import { EVENT } from "./ledger.ts";
import { RunningEvents, type Settings } from "./running.ts";

const NAMES = ["welcome", "billing", "audit"];
const MAX_EVENTS = 25;
const MAX_RESERVED_EVENTS = 4;
const MAX_HELD_EVENTS = 2;
/** A partition that is full of ids or of requests would rightly refuse events for a long time. */
const MIN_JOB_IDS = 256;
const MIN_REQUESTS_BYTES = 16_384;
/** Each dead job takes a span of its table, and the finished jobs after it take another. */
const MIN_TABLE_SPANS = 2 * (MAX_EVENTS + MAX_RESERVED_EVENTS + 2 * MAX_HELD_EVENTS) + 10;
const CREATORS = {
  library: "is created through the library",
  http: "is created over HTTP",
  publisher: "is declared by the publisher",
  worker: "is left to its worker to create",
} as const;

const action = actionsOf<Settings, RunningEvents>();

function drawTarget(random: Prng, { subscriptions, frontEnds }: Settings) {
  return { at: random.below(subscriptions.length), via: random.pick(frontEnds) };
}

const subscribe = action({
  role: "client",
  summary: "a deployment adds a subscription",
  atMost: 6,
  atLeast: () => 2,
  draw(random, _, settings) {
    const { at, via } = drawTarget(random, settings);
    const creator = random.pick([via, via, "publisher", "worker"] as const);
    return { at, creator, workerAfterMs: random.pick([0, 500, 5_000, 60_000]) };
  },
  describe: ({ at, creator, workerAfterMs }) =>
    `the subscription ${NAMES[at]} ${CREATORS[creator]}, and its worker starts after ` +
    formatDuration(workerAfterMs),
  run: ({ at, creator, workerAfterMs }, running) => running.subscribe(at, creator, workerAfterMs),
});

const publish = action({
  role: "client",
  summary: "a program publishes an event",
  weight: 3,
  atMost: MAX_EVENTS,
  atLeast: () => 3,
  draw: (random, _, { frontEnds }) => ({
    via: random.pick(frontEnds),
    rejectedBy: random.chance(0.2) ? random.pick(NAMES) : null,
  }),
  describe: ({ rejectedBy }) =>
    `a program publishes an event${rejectedBy === null ? "" : `, which ${rejectedBy} rejects`}`,
  run: ({ via, rejectedBy }, running) => running.publish(via, rejectedBy),
});

const publishForOne = action({
  role: "client",
  summary: "a program publishes an event for one subscription, as a rerun does",
  weight: 0.6,
  atMost: MAX_RESERVED_EVENTS,
  draw: (random, _, settings) => drawTarget(random, settings),
  describe: ({ at }) => `a program publishes an event that only ${NAMES[at]} gets`,
  run: ({ at, via }, running) => running.publish(via, null, at),
});

const publishAgain = action({
  role: "client",
  summary: "a program publishes an event again, with the same id",
  atMost: 8,
  draw: (random, _, { frontEnds }) => ({ number: random.below(3), via: random.pick(frontEnds) }),
  describe: () => "a program publishes a recent event again",
  run: ({ number, via }, running) => running.publishAgain(number, via),
});

const outlastId = action({
  role: "client",
  summary: "a program publishes an event again whose jobs have outlasted the lifetime of its id",
  atMost: MAX_HELD_EVENTS,
  draw: (random) => ({ forMs: random.pick([500, 3_000, 8_000]) }),
  describe: ({ forMs }) =>
    `a program publishes an event again, ${formatDuration(forMs)} after its id's lifetime`,
  run: ({ forMs }, running) => running.outlastId(forMs),
});

const cancel = action({
  role: "client",
  summary: "a program cancels jobs of one subscription",
  atMost: 6,
  draw: (random, _, settings) => ({
    ...drawTarget(random, settings),
    number: random.chance(0.8) ? random.below(3) : null,
  }),
  describe: ({ at, number }) =>
    `a program cancels ${number === null ? "the ready jobs" : "a recent job"} of ${NAMES[at]}`,
  run: ({ at, number, via }, running) => running.cancel(at, number, via),
});

const retry = action({
  role: "client",
  summary: "a program retries the dead jobs of one subscription",
  weight: 0.4,
  atMost: 3,
  draw: (random, _, { subscriptions }) => ({ at: random.below(subscriptions.length) }),
  describe: ({ at }) => `a program retries the dead jobs of ${NAMES[at]}`,
  run: ({ at }, running) => running.retryDeadJobs(at),
});

const unsubscribe = action({
  role: "client",
  summary: "a program deletes a subscription, whose worker may return",
  weight: 0.4,
  atMost: 2,
  draw: (random, _, { subscriptions }) => ({
    at: random.below(subscriptions.length),
    stopForMs: random.pick([null, 300, 3_000]),
  }),
  describe: ({ at, stopForMs }) =>
    `a program deletes the subscription ${NAMES[at]}` +
    (stopForMs === null ? "" : `, whose worker stops for ${formatDuration(stopForMs)}`),
  run: ({ at, stopForMs }, running) => running.delete(at, stopForMs),
});

export const events: Workload<Settings, RunningEvents> = {
  name: "events",
  summary: "subscriptions to an event are added, cancelled and deleted",
  weight: 0.5,
  programs: ["worker"],
  requests: ["broker.append_unique", "groups.configure_work", "groups.finished_in_event"],
  favours: ["grow", "worker"],
  plan(random, draft) {
    const partitions = random.pick([1, 1, 2]);
    draft.topic({ name: EVENT, partitions, untilDone: true });
    draft.raiseLimit("jobIds", MIN_JOB_IDS);
    draft.raiseLimit("partitionRequestsBytes", MIN_REQUESTS_BYTES);
    draft.raiseLimit("tableSpans", MIN_TABLE_SPANS);
    const subscriptions = NAMES.slice(0, random.between(2, 3))
      .map((name) => ({ name, from: random.pick(["latest", "latest", "earliest"] as const) }));
    return { partitions, subscriptions, frontEnds: draft.frontEndsAmong(["library", "http"]) };
  },
  describe: ({ subscriptions }) =>
    `the event ${EVENT} gets the subscriptions ` +
    subscriptions.map(({ name, from }) => `${name} (from the ${from} event)`).join(", "),
  start: (world, plan) => new RunningEvents(world, plan),
  actions: {
    add_subscription: subscribe,
    publish_event: publish,
    publish_event_for_one: publishForOne,
    publish_event_again: publishAgain,
    outlast_event_id: outlastId,
    cancel_event: cancel,
    retry_events: retry,
    delete_subscription: unsubscribe,
  },
};
