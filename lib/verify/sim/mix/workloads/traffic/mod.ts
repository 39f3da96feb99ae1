/** This module declares the workload `traffic`, which judges how fast the cluster works. */

import { formatDuration } from "../../../../../base/text/units.ts";
import { logarithmic } from "../../weights.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import { BULK_TOPIC, QUEUES, Traffic } from "./running.ts";

interface Settings {
  readonly hasSurge: boolean;
}

export const traffic: Workload<Settings, Traffic> = {
  name: "traffic",
  summary: "callers add jobs at a steady rate, without waiting for the answers",
  weight: 0,
  plan(_, draft) {
    for (const name of [...QUEUES, BULK_TOPIC]) draft.topic({ name, partitions: 1 });
    return { hasSurge: draft.kinds.includes("surge") };
  },
  describe: () => `each of ${QUEUES.join(", ")} has a worker, and gets one job a second`,
  start: (world, { user }) => new Traffic(world, user),
  actions: {
    surge: actionsOf<Settings, Traffic>()({
      role: "fault",
      summary: "callers add more jobs than a server can take, and then slow down",
      atMost: 1,
      appliesTo: (_, { hasSurge }) => hasSurge,
      atLeast: () => 1,
      draw: (random) => ({
        topic: BULK_TOPIC,
        form: random.pick(["ids", "ids", "plain", "http"] as const),
        bytes: logarithmic(random, 50, 4_000),
        factor: logarithmic(random, 2, 5),
        forMs: random.between(2_000, 5_000),
      }),
      describe: ({ form, bytes, factor, forMs }) =>
        `callers add jobs of ${bytes} B (${form}) at ${factor} times the capacity for ` +
        `${formatDuration(forMs)}, and then at half of it`,
      run: (surge, running) => running.surge(surge),
    }),
  },
};
