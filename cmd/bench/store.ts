/** `trilog bench kv` and `bench atm`: operations a second of a store or a bank that runs. */

import { recordFlag } from "../../lib/tools/applications/deno_record_file.ts";
import { ACCOUNTS, KEYS, measureAtm, measureKv } from "../../lib/tools/bench/store.ts";
import { defineCommand } from "../../lib/tools/cli/command.ts";
import { securityFlags } from "../../lib/tools/cli/common_flags.ts";

const flags = {
  connect: { type: "addresses", required: true, help: "nodes to ask" },
  messages: { type: "integer", min: 1, default: "20000", help: "operations of each kind" },
  inFlight: { type: "integer", min: 1, default: "64", help: "operations at a time" },
  record: recordFlag,
  ...securityFlags,
} as const;

const sizeFlag = { type: "size", default: "100", help: "bytes of a value" } as const;

export const benchKv = defineCommand({
  name: "kv",
  summary: "sets and gets a second of a key-value store",
  details:
    `Writes ${KEYS} keys, bench-ID-0 and so on, and deletes them at the end, also after a\n` +
    "failure or Ctrl-C.",
  examples: [
    "trilog bench kv --connect 127.0.0.1:6001",
    "trilog bench kv --connect 127.0.0.1:6001 --in-flight 1 --messages 2000 --json",
    "trilog bench kv --connect 127.0.0.1:6001 --record history.jsonl",
  ],
  flags: { ...flags, size: sizeFlag },
  interruption: "graceful",
  run: measureKv,
});

export const benchAtm = defineCommand({
  name: "atm",
  summary: "deposits, transfers and balances a second of a bank",
  details:
    `Deposits into ${ACCOUNTS} accounts, bench-0 and so on, moves the money in a circle, and\n` +
    "withdraws it at the end, also after a failure or Ctrl-C. Accounts cannot be deleted:\n" +
    "the empty accounts remain, and with --record they are new ones, bench-ID-0 and so on.",
  examples: [
    "trilog bench atm --connect 127.0.0.1:7001",
    "trilog bench atm --connect 127.0.0.1:7001 --in-flight 1 --messages 2000 --json",
    "trilog bench atm --connect 127.0.0.1:7001 --in-flight 4 --messages 500 --record history.jsonl",
  ],
  flags,
  interruption: "graceful",
  run: measureAtm,
});
