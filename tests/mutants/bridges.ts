/** These mutants make the relay send a row of an outbox table twice. */

import type { Mutant } from "./mutant.ts";

const RELAY = "tests/client/relay/relay_test.ts";
const MOVER = "lib/client/relay/row_mover.ts";

export const bridgeMutants: readonly Mutant[] = [
  {
    name: "relayed-job-has-no-stable-id",
    file: MOVER,
    find: "`outbox-${row.id}`",
    put: "`outbox-${crypto.randomUUID()}`",
    breaks: "A row that two relays have read becomes two jobs.",
    killers: [RELAY],
  },
  {
    name: "undeleted-row-is-sent-again",
    file: MOVER,
    find: "rows.some(({ id }) => this.sent.has(id))",
    put: "false",
    breaks: "A row that cannot be deleted becomes a new job whenever its id has expired.",
    killers: [RELAY],
  },
  {
    name: "relay-sends-an-old-read",
    file: MOVER,
    find: "ageMs <= MAX_READ_AGE_MS",
    put: "true",
    breaks: "A relay that was paused adds jobs again whose ids have expired meanwhile.",
    killers: [RELAY],
  },
  {
    name: "relayed-row-has-no-stable-request-id",
    file: "lib/client/queues/queue.ts",
    find: "encoded, rows?.requestIds)",
    put: "encoded)",
    breaks: "A job that is cancelled by its id before its row is deleted comes back.",
    killers: [RELAY],
  },
];
