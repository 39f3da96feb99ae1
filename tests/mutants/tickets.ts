/**
 * These mutants affect the checks that keep delayed requests and stale offsets out of transactions.
 */

import type { Mutant } from "./mutant.ts";

const TICKETS = "tests/queue/transactions/tickets_test.ts";
const OFFSETS = "tests/queue/transactions/offsets_test.ts";

export const ticketMutants: readonly Mutant[] = [
  {
    name: "late-end-accepted",
    file: "lib/queue/coordinator/transactions/machine.ts",
    find: "if (ticket !== null && ticket !== ticketOf(existing)) throw staleTicket(id);",
    put: "",
    breaks: "A delayed EndTxn commits or aborts the first half of the next transaction.",
    killers: [TICKETS],
  },
  {
    name: "late-add-accepted",
    file: "lib/queue/coordinator/transactions/machine.ts",
    find: "if (ticket !== null && !mayJoin(existing, ticket)) throw staleTicket(id);",
    put: "",
    breaks: "A delayed AddPartitionsToTxn opens a transaction whose timeout fences the producer.",
    killers: [TICKETS],
  },
  {
    name: "late-offsets-accepted",
    file: "lib/queue/coordinator/machine.ts",
    find: "if (ticket !== null) this.pendingOffsets.requireTicket(producer, ticket);",
    put: "",
    breaks: "A delayed TxnOffsetCommit replaces the offsets of the next transaction.",
    killers: [TICKETS],
  },
  {
    name: "late-batch-accepted",
    file: "lib/queue/broker/batch_tickets.ts",
    find: "if (ticket.ticketFor(header) === current) return;",
    put: "return;",
    breaks: "A delayed batch of an aborted transaction is committed with the next one.",
    killers: [TICKETS],
  },
  {
    name: "abort-keeps-epoch-of-librdkafka",
    file: "lib/queue/kafka/transactions.ts",
    find: "needsNewEpoch ? kafkaError.unknownProducerId : errorCode",
    put: "errorCode",
    breaks: "librdkafka's next batch is rejected for its ticket, which can make an abort hang.",
    killers: [TICKETS],
  },
  {
    name: "queued-request-uses-new-ticket",
    file: "lib/queue/kafka/tickets.ts",
    find: "requestNumber <= responseCount && ",
    put: "",
    breaks: "A delayed request is mistaken for a retry of the request that was queued before it.",
    killers: [TICKETS],
  },
  {
    name: "reused-sequence-is-a-duplicate",
    file: "lib/queue/partition/machine.ts",
    find: "const isReused = this.reusesSequence(header);",
    put: "const isReused = false;",
    breaks: "A producer that reuses sequence numbers after an abort cannot continue.",
    killers: [TICKETS],
  },
  {
    name: "duplicate-of-earlier-transaction-acknowledged",
    file: "lib/queue/broker/batch_tickets.ts",
    find: "if (originalOffset < firstOffset) throw sequenceInUse(label, header);",
    put: "",
    breaks: "A batch is acknowledged and lost, because an earlier one had its sequence numbers.",
    killers: [TICKETS],
  },
  {
    name: "offsets-apply-in-commit-order",
    file: "lib/queue/coordinator/consumer_groups/state/committed_offsets.ts",
    find: "if (storedOffset.index !== 0 && storedOffset.index < fence.index) return;",
    put: "",
    breaks: "A slow commit moves a group's offset back, so messages are processed twice.",
    killers: [OFFSETS],
  },
  {
    name: "stale-member-epoch-accepted",
    file: "lib/queue/kafka/groups/consumer_commits.ts",
    find: "member !== undefined && epoch < generation",
    put: "false",
    breaks: "A consumer commits the offsets of an assignment that it has lost meanwhile.",
    killers: [OFFSETS],
  },
  {
    name: "replaced-member-holds-offsets",
    file: "lib/queue/coordinator/machine.ts",
    find: "if (memberId !== null) this.members.requireClassicMember(group, memberId);",
    put: "",
    breaks: "A static member commits offsets after another process has replaced it.",
    killers: [OFFSETS],
  },
];
