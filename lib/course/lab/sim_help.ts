/** This module holds the help of `trilog sim`, whose lists come from the simulator's catalog. */

import { ALL_ACTIONS, WORKLOADS } from "../../verify/sim/mix/catalog.ts";
import { FAULT_KINDS, type FaultKind, type SystemName } from "../../verify/sim/options.ts";

const SYSTEM_DESCRIPTIONS: Readonly<Record<SystemName, string>> = {
  atm: "the bank, as Raft groups without managers or brokers",
  kv: "the key-value store, in the same way",
  queue: "partitions, in the same way",
  mix: "complete servers with several workloads, an operator and any faults",
  cluster: "the mix with separate managers and brokers, streams and jobs",
  servers: "the same with `trilog server`, which grows from one server to three",
  transactions: "the mix with only transactions",
  locks: "the mix with only fenced writes under locks",
  producers: "the mix with only idempotent Kafka producers",
  clocks: "the mix with delayed jobs, a schedule and wrong clocks",
  disks: "the mix with disks that become full under each cleanup policy",
  steps: "the mix with only jobs that have steps, waits and children",
};

const FAULT_DESCRIPTIONS: Readonly<Record<FaultKind, string>> = {
  crash: "a process is killed and restarted",
  power: "a machine loses power, and some of its unsynced data is lost",
  pause: "a process is paused and resumed",
  partition: "network links are cut",
  clog: "network links deliver messages late",
  clock: "a wall clock jumps",
  slow_disk: "every sync of a disk is delayed",
  disk_full: "a disk runs out of space",
  sync_error: "a sync fails",
  read_error: "a read fails",
  rot: "a byte on a disk is corrupted",
  misdirected_write: "a write is lost or goes to the wrong position",
  wipe: "a disk is replaced with an empty one",
  membership: "the voters of a Raft group change",
  transfer: "leadership is transferred",
  starve: "processes get very little CPU time",
  delete_group: "one node's files of a Raft group are deleted",
  put_back: "a disk is restored from an old copy",
  reads: "servers restart with lease-based reads switched on or off",
  diverge: "a follower's state machine skips one command",
  reset: "the connections of a running node are reset",
  quarantine: "a node detects that one of its replicas is corrupt, and closes it",
  unadopted: "a process is killed while it installs a snapshot",
};

function rows(entries: readonly (readonly [name: string, text: string])[]): string[] {
  return entries.map(([name, text]) => `  ${name.padEnd(20)} ${text}`);
}

function actionRows(role: "fault" | "operator"): string[] {
  const entries = ALL_ACTIONS.filter(({ action }) => action.role === role);
  return rows(entries.map(({ kind, action }) => [kind, action.summary]));
}

export const SIM_DETAILS: string = [
  "In one build, the same seed always produces the same run and the same hash of its events.",
  "A failing run is reduced to the events that are needed for the failure, and these are",
  "printed. The exit status is 10 if an invariant was violated, 11 if there was no progress",
  "after the faults ended, and 12 if a node's code threw an error.",
  "",
  "The systems are:",
  ...rows(Object.entries(SYSTEM_DESCRIPTIONS)),
  "",
  "Each seed enables some kinds of faults, and the run prints which ones. Those of `atm`, `kv`",
  "and `queue` are:",
  ...rows(FAULT_KINDS.map((kind) => [kind, FAULT_DESCRIPTIONS[kind]])),
  "",
  "The workloads of the mix are:",
  ...rows(WORKLOADS.map(({ name, summary }) => [name, summary])),
  "",
  "Its faults are:",
  ...actionRows("fault"),
  "",
  "The commands of its operator, which --faults selects too, are:",
  ...actionRows("operator"),
  "",
  "--with takes workloads, faults and commands, and the features users, limits, upgrade,",
  "one_workload, one_server, three_servers and separate_managers. A|B stands for either, and",
  "many.A for at least four events A. Several runs end with a table of the pairs of features and",
  "faults that they have reached.",
  "",
  "--html writes the page of `trilog lab` with one run loaded: the first run that failed, or",
  "the last run if none did. The page opens at the point where the invariant was violated.",
  "",
  "--tla writes the variables of raft.tla (currentTerm, votedFor, state, commitIndex, log)",
  "after each step, as one JSON object per line. Faults that change membership are disabled.",
].join("\n");
