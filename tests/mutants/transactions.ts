/** These mutants affect `client.transaction` and the forwarding of transactional requests. */

import type { Mutant } from "./mutant.ts";

const STATES = "tests/coordinator/transactions/client_states_test.ts";

export const transactionMutants: readonly Mutant[] = [
  {
    name: "aborted-transaction-goes-on-sending",
    file: "lib/client/transactions/transaction.ts",
    find: "    this.aborted.abort();\n",
    put: "",
    breaks: "The next transaction commits the messages that a failed one had queued.",
    killers: [STATES],
  },
  {
    name: "abort-overtakes-its-requests",
    file: "lib/client/transactions/transaction.ts",
    find: "    await Promise.allSettled(this.inFlight);\n",
    put: "",
    breaks: "A request in flight opens a transaction after its abort.",
    killers: [STATES],
  },
  {
    name: "fenced-client-forgets-its-identity",
    file: "lib/client/transactions/transactional_producer.ts",
    find: '      this.state = "stale";\n      throw thrown;',
    put: '      this.state = "new";\n      this.identity = null;\n      throw thrown;',
    breaks: "A fenced client takes its id back, and fences its successor.",
    killers: [STATES],
  },
  {
    name: "refused-retry-means-aborted",
    file: "lib/client/connection/unknown_outcomes.ts",
    find: "(conclusive?.includes(error.code) ?? false)",
    put: '["producer_fenced", ...conclusive ?? []].includes(error.code)',
    breaks: "A committed transaction is reported as `producer_fenced`.",
    killers: [STATES],
  },
  {
    name: "overlapping-transaction-commits",
    file: "lib/client/transactions/consumer_progress.ts",
    find: "    if (this.isOverlapped) throw overlapError();\n",
    put: "",
    breaks: "A transaction commits the offsets of another one's input, which is then lost.",
    killers: [STATES],
  },
  {
    name: "forwarded-without-ticket",
    file: "lib/gateways/kafka/transactions/coordinator_tickets.ts",
    find: "await forward(tickets.present(subject, operation));",
    put: "await forward(null);",
    breaks: "A request that a broker forwards late, or twice, changes the next transaction.",
    killers: ["tests/coordinator/transactions/tickets_test.ts"],
  },
  {
    name: "open-transaction-read-behind-gap",
    file: "lib/broker/fetch/fetching.ts",
    find: "Math.max(baseOffset, this.nextOffset) < this.end",
    put: "Math.min(baseOffset, this.nextOffset) < this.end && this.hasMore",
    breaks: "After an unclean recovery, readers receive the first batch of an open transaction.",
    killers: ["tests/broker/offset_gaps_test.ts"],
  },
  {
    name: "waiting-fetch-ignores-deletion",
    file: "lib/broker/fetch/fetching.ts",
    find: "reader.requireInRange();\n        if (isFull",
    put: "if (reader.offset > reader.partition.machine.endOffset) reader.requireInRange();\n" +
      "        if (isFull",
    breaks: "After DeleteRecords, a waiting reader receives the messages of an open transaction.",
    killers: ["tests/broker/offset_gaps_test.ts"],
  },
];
