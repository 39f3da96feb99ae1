/**
 * This module lists bugs that transactions once had. Each entry names the mutant that undoes the
 * fix, and a seed of the system `transactions` that then fails. Any change to a message or a timer
 * changes what a seed does, so a search begins at the listed seed and continues from there.
 */

import type { TransactionFaultKind } from "../../../lib/verify/sim/transactions/options.ts";

export interface TransactionMistake {
  readonly mutant: string;
  readonly seed: number;
  /** The kinds of faults to which the run is restricted. */
  readonly faults: readonly TransactionFaultKind[];
}

export const TRANSACTION_MISTAKES: readonly TransactionMistake[] = [
  { mutant: "late-end-accepted", seed: 16, faults: ["hold_request"] },
  { mutant: "forwarded-without-ticket", seed: 28, faults: ["hold_forwarded"] },
  { mutant: "late-offsets-accepted", seed: 32, faults: ["hold_request"] },
  { mutant: "late-batch-accepted", seed: 4, faults: ["hold_request"] },
  { mutant: "aborted-transaction-goes-on-sending", seed: 2, faults: ["hold_forwarded"] },
  { mutant: "offsets-apply-in-commit-order", seed: 27, faults: ["hold_decision"] },
  { mutant: "fenced-client-forgets-its-identity", seed: 2, faults: ["successor"] },
  { mutant: "refused-retry-means-aborted", seed: 38, faults: ["hold_answer"] },
  // Kafka's programs have no successors, so these runs have no faults.
  { mutant: "stale-member-epoch-accepted", seed: 25, faults: ["successor"] },
  { mutant: "batch-of-librdkafka-rejected", seed: 4, faults: ["successor"] },
  { mutant: "new-connection-inherits-no-ticket", seed: 4, faults: ["successor"] },
  { mutant: "retried-offsets-reordered", seed: 4, faults: ["successor"] },
  { mutant: "epoch-of-the-entry", seed: 26, faults: ["crash"] },
  { mutant: "late-init-fences-its-producer", seed: 10_024, faults: ["hold_request"] },
];
