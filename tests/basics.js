/**
 * This module is what `deno test -A` runs at the root: the basic tests of Raft, the bank, the store
 * and the queue, and a short run of `trilog chaos`. With flags after `--`, it runs only chaos.
 *
 * The files are imported by computed names, which keeps them out of Deno's type check.
 */

const ON_VIRTUAL_TIME = [
  "consensus/raft/paper_consensus_test.ts",
  "consensus/raft/paper_services_test.ts",
  "consensus/multiraft/lease_test.ts",
  "consensus/storage/segment_log_test.ts",
  "scenarios/raft_test.ts",
  "apps/bank/machine_test.ts",
  "apps/bank/client_test.ts",
  "apps/kv/machine_test.ts",
  "apps/kv/serving_test.ts",
  "partition/machine_test.ts",
  "manager/manager_test.ts",
  "broker/broker_test.ts",
  "client/producer_test.ts",
  "coordinator/consumer_groups/consumer_test.ts",
];
const CHAOS = "chaos/flags_test.ts";

const PERMISSIONS = ["read", "write", "net", "env", "run", "sys"];

if (PERMISSIONS.some((name) => Deno.permissions.querySync({ name }).state !== "granted")) {
  // Deno prints a string without a stack trace.
  throw "Cannot run the tests: they need access to files, ports and processes. Run `deno test -A`";
}

for (const path of Deno.args.length > 0 ? [CHAOS] : [...ON_VIRTUAL_TIME, CHAOS]) {
  await import(new URL(path, import.meta.url).href);
}
