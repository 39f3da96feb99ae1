/** This module declares the workload `relay`, in which relays turn the rows of a table into jobs. */

import { counted, formatDuration } from "../../../../../base/text/units.ts";
import { drawDuration } from "../../faults/machines.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import { MIN_UNIQUE_FOR_MS, QUEUE, RunningRelays, type Settings } from "./running.ts";

/** A partition that is full of ids or of requests would rightly refuse rows for a long time. */
const MIN_JOB_IDS = 256;
const MIN_REQUESTS_BYTES = 16_384;
const SLOW_MS = 2_000;
const action = actionsOf<Settings, RunningRelays>();

const insertRows = action({
  role: "client",
  summary: "an application commits rows for its relays",
  atMost: 20,
  draw: (random) => ({
    keys: Array.from({ length: random.pick([1, 1, 4]) }, () => random.pick([null, "a", "b"])),
  }),
  describe: ({ keys }) => `an application commits ${counted(keys.length, "row")} for its relays`,
  run: ({ keys }, { table }) => keys.map((key) => table.insert(key).message.id).join(", "),
});

const databaseFails = action({
  role: "fault",
  summary: "the database of the relays refuses reads or deletions, or loses their responses",
  weight: 2,
  draw: (random) => ({
    statements: random.pick(["SELECT", "DELETE", "DELETE"] as const),
    isApplied: random.chance(0.3),
    forMs: drawDuration(random),
  }),
  describe: ({ statements, isApplied, forMs }) =>
    `the database ${isApplied ? "loses the response to" : "refuses"} each ${statements} ` +
    `for ${formatDuration(forMs)}`,
  run({ forMs, ...fault }, { faults, world }) {
    faults.add(fault);
    // Like the faults of programs, it disturbs no server.
    world.during("database_of_program", "", forMs, () => faults.delete(fault));
  },
});

export const relay: Workload<Settings, RunningRelays> = {
  name: "relay",
  summary: "relays move the rows of a database table to a queue",
  weight: 0.5,
  programs: ["producer"],
  requests: ["broker.append_unique"],
  favours: ["producer", "sleep"],
  plan(random, draft) {
    draft.topic({ name: QUEUE, partitions: random.pick([1, 2]) });
    draft.raiseLimit("jobIds", MIN_JOB_IDS);
    draft.raiseLimit("partitionRequestsBytes", MIN_REQUESTS_BYTES);
    return {
      uniqueForMs: random.pick([1, 1, 60]) * MIN_UNIQUE_FOR_MS,
      relays: Array.from({ length: random.pick([1, 2, 2, 3]) }, () => ({
        batchSize: random.pick([2, 100]),
        pollMs: random.pick([200, 500]),
        latencyMs: random.pick([2, 100, SLOW_MS]),
      })),
    };
  },
  describe: ({ relays, uniqueForMs }) =>
    `${QUEUE} has ${counted(relays.length, "relay")}, and ids last ${formatDuration(uniqueForMs)}`,
  traits: ({ relays, uniqueForMs }) => [
    ...uniqueForMs === MIN_UNIQUE_FOR_MS ? ["short_ids"] : [],
    ...relays.length > 1 ? ["several"] : [],
    ...relays.some(({ latencyMs }) => latencyMs === SLOW_MS) ? ["slow_database"] : [],
  ],
  start: (world, plan) => new RunningRelays(world, plan),
  actions: { insert_rows: insertRows, database_fails: databaseFails },
};
