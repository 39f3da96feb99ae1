/**
 * These mutants affect the checks that keep delayed requests and stale offsets out of transactions.
 */

import type { Mutant } from "./mutant.ts";

const TICKETS = "tests/coordinator/transactions/tickets_test.ts";
const ABORTS = "tests/coordinator/transactions/aborts_test.ts";
const OFFSETS = "tests/coordinator/transactions/offsets_test.ts";

export const ticketMutants: readonly Mutant[] = [
  {
    name: "late-end-accepted",
    file: "lib/coordinator/transactions/machine.ts",
    find: "if (ticket !== null && ticket !== ticketOf(existing)) throw staleTicket(id);",
    put: "",
    breaks: "A delayed EndTxn commits or aborts the first half of the next transaction.",
    killers: [TICKETS],
  },
  {
    name: "late-add-accepted",
    file: "lib/coordinator/transactions/machine.ts",
    find: "if (ticket !== null && !mayJoin(existing, ticket)) throw staleTicket(id);",
    put: "",
    breaks: "A delayed AddPartitionsToTxn opens a transaction whose timeout fences the producer.",
    killers: [TICKETS],
  },
  {
    name: "late-offsets-accepted",
    file: "lib/coordinator/machine.ts",
    find: "if (ticket !== null) this.pendingOffsets.requireTicket(producer, ticket);",
    put: "",
    breaks: "A delayed TxnOffsetCommit replaces the offsets of the next transaction.",
    killers: [TICKETS],
  },
  {
    name: "late-batch-accepted",
    file: "lib/broker/produce/batch_tickets.ts",
    find: "if (!isProven && (!isExempt || reusesSequence || connection.aborted)) {",
    put: "if (false) {",
    breaks: "A delayed batch of an aborted transaction is committed with the next one.",
    killers: [TICKETS],
  },
  {
    name: "batch-of-librdkafka-rejected",
    file: "lib/gateways/kafka/produce/producing.ts",
    find: '? "stalled_abort" : "none"',
    put: '? "none" : "none"',
    breaks: "librdkafka's batch is rejected for its ticket, which can make an abort hang.",
    killers: [ABORTS],
  },
  {
    name: "new-connection-inherits-no-ticket",
    file: "lib/gateways/kafka/transactions/transactions.ts",
    find: "starts.inheritedTicket(id, context) ?? ticket",
    put: "ticket",
    breaks: "librdkafka's abort is fatal after two reconnects.",
    killers: [ABORTS],
  },
  {
    name: "abort-after-commit-succeeds",
    file: "lib/gateways/kafka/transactions/transactions.ts",
    find: " || !await starts.wasRejected(id, context)",
    put: "",
    breaks: "A client is told that a committed transaction was aborted.",
    killers: [ABORTS],
  },
  {
    name: "retried-offsets-reordered",
    file: "lib/gateways/kafka/groups/offset_forwarding.ts",
    find: "order?.withLatest(attempt) ?? offsets",
    put: "offsets",
    breaks: "The retry of an earlier TxnOffsetCommit replaces a later offset.",
    killers: [ABORTS],
  },
  {
    name: "late-init-fences-its-producer",
    file: "lib/coordinator/transactions/coordinator.ts",
    find: "former !== null && isSame(existing.former, former)",
    put: "false",
    breaks: "A delayed copy of InitProducerId fences the only producer.",
    killers: [ABORTS],
  },
  {
    name: "duplicate-of-earlier-transaction-acknowledged",
    file: "lib/broker/produce/batch_tickets.ts",
    find: "if (originalOffset < firstOffset) throw sequenceInUse(label, header);",
    put: "",
    breaks: "A batch is acknowledged and lost, because an earlier one had its sequence numbers.",
    killers: [TICKETS],
  },
  {
    name: "offsets-apply-in-commit-order",
    file: "lib/partition/offsets/committed_offsets.ts",
    find: "if (storedOffset.index !== 0 && storedOffset.index < fence.index) return;",
    put: "",
    breaks: "A slow commit moves a group's offset back, so messages are processed twice.",
    killers: [OFFSETS],
  },
  {
    name: "stale-member-epoch-accepted",
    file: "lib/gateways/kafka/groups/consumer_commits.ts",
    find: "member !== undefined && epoch < generation",
    put: "false",
    breaks: "A consumer commits the offsets of an assignment that it has lost meanwhile.",
    killers: [OFFSETS],
  },
];
