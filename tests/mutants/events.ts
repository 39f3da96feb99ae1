/** These mutants make a subscription miss an event, or get one that it must not get. */

import type { Mutant } from "./mutant.ts";

const CLIENT = "lib/queue/client";
const PLANS = "tests/verify/sim/mix/plans_slow_test.ts";
const EVENTS = "tests/queue/results/events_test.ts";

export const eventMutants: readonly Mutant[] = [
  {
    name: "subscription-runs-old-events",
    file: `${CLIENT}/queues/queue_setup.ts`,
    find: "from: source?.from",
    put: "from: undefined",
    breaks: "A new subscription runs all events that its topic still has.",
    killers: [PLANS],
    filter: "subscription-runs-old-events",
  },
  {
    name: "missing-subscription-misses-events-silently",
    file: `${CLIENT}/queues/queue_setup.ts`,
    find: "return this.warnAboutMissedEvents();",
    put: "return;",
    breaks: "A publisher that may not create a declared subscription does not say so.",
    killers: [EVENTS],
    filter: "publish warns",
  },
  {
    name: "publisher-creates-no-subscription",
    file: `${CLIENT}/events/event.ts`,
    find: "(setup) => setup.create()",
    put: "() => {}",
    breaks: "A subscription misses the events that its program publishes before a worker starts.",
    killers: [EVENTS],
    filter: "no cancellation in a subscription",
  },
  {
    name: "subscription-frees-id-of-event",
    file: `${CLIENT}/jobs/job_changes.ts`,
    find: "!this.keepsIds && (options.freeId",
    put: "(options.freeId",
    breaks: "After one subscription's cancellation, the others get a repeated event twice.",
    killers: [EVENTS],
    filter: "no cancellation in a subscription",
  },
  {
    name: "returning-subscriber-runs-old-events",
    file: `${CLIENT}/queues/queue_worker.ts`,
    find: "    from: setup.source?.from,\n",
    put: "",
    breaks: "A worker that returns after its subscription was deleted runs all old events.",
    killers: [EVENTS],
    filter: "a worker that returns",
  },
  {
    name: "rerun-reaches-other-subscriptions",
    file: "lib/queue/coordinator/work_groups/dispatch/partition_scan.ts",
    find: "isForOtherGroup(record, this.options.sharePartition)",
    put: "false",
    breaks: "All subscriptions of an event run the job that one of them runs again.",
    killers: ["tests/queue/history/rerun_test.ts"],
    filter: "reaches no other subscription",
  },
  {
    name: "rerun-moves-its-key",
    file: `${CLIENT}/rerun/rerun_message.ts`,
    find: "{ ...encoded, partition: job.partition }",
    put: "encoded",
    breaks: "The rerun of a Kafka producer's job runs beside the other jobs of its ordered key.",
    killers: ["tests/queue/history/rerun_test.ts"],
    filter: "stays in the partition",
  },
  {
    name: "subscriptions-share-ids-of-reruns",
    file: `${CLIENT}/rerun/rerun_ids.ts`,
    find: 'if (group === topic) return "";',
    put: 'return "";',
    breaks: "A subscription's rerun adds nothing after another one has used the same tag.",
    killers: ["tests/queue/history/rerun_test.ts"],
    filter: "reaches no other subscription",
  },
  {
    name: "job-creates-no-event",
    file: `${CLIENT}/queues/queue_worker.ts`,
    find: "prepareSentTopics(client, list, job.attempt > 1)",
    put: "null",
    breaks:
      "A job that sends to an event which no program has published yet fails until it is dead.",
    killers: [EVENTS],
    filter: "job.send creates",
  },
];
