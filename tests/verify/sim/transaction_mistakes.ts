/**
 * This module lists bugs that transactions once had. Each entry names the mutant that undoes the
 * fix, and the features of the seeds of the system `transactions` that can then fail. As a script, it
 * hunts the mutants that its arguments name, or all of them. `--seconds` limits each hunt.
 */

import { parseArgs } from "@std/cli/parse-args";
import { hunt } from "./mix/hunt.ts";

const KAFKA = "transactions.kafka_writer";
const LIBRARY = "transactions.library_writer";

const TRANSACTION_MISTAKES: Readonly<Record<string, readonly string[]>> = {
  "late-end-accepted": [KAFKA, "hold_request"],
  "forwarded-without-ticket": [KAFKA, "hold_forwarded"],
  "late-offsets-accepted": [KAFKA, "hold_request"],
  "late-batch-accepted": [KAFKA, "hold_request"],
  "aborted-transaction-goes-on-sending": [LIBRARY, "transactions.large"],
  "offsets-apply-in-commit-order": ["transactions.library_copier", "hold_decision"],
  "fenced-client-forgets-its-identity": [LIBRARY, "successor"],
  "refused-retry-means-aborted": [LIBRARY, "hold_answer", "successor"],
  "stale-member-epoch-accepted": ["transactions.kafka_member", "no_faults"],
  "batch-of-librdkafka-rejected": [KAFKA, "no_faults"],
  "new-connection-inherits-no-ticket": [KAFKA, "no_faults"],
  "retried-offsets-reordered": [KAFKA, "no_faults"],
  "epoch-of-the-entry": ["transactions.compacted", "crash"],
  "late-init-fences-its-producer": ["transactions.librdkafka2", "hold_request"],
};

const flags = parseArgs(Deno.args, { string: ["seconds"] });
const limits = { seconds: Number(flags.seconds ?? 300), from: 1 };
for (const [mutant, features] of Object.entries(TRANSACTION_MISTAKES)) {
  if (flags._.length > 0 && !flags._.includes(mutant)) continue;
  const { seed, runs, failure } = await hunt({
    mutant,
    features,
    system: "transactions",
    ...limits,
  });
  console.log(`${mutant}: ${runs} runs up to seed ${seed}: ${failure ?? "not found"}`);
  if (failure === null) Deno.exitCode = 1;
}
