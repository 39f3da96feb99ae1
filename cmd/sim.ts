/** This module declares `trilog sim`, which runs the deterministic simulator. */

import { defineCommand } from "../lib/terminal/command.ts";
import { runSeeds } from "../lib/course/lab/deno_seeds.ts";
import { DEPLOYMENT_FAULT_KINDS } from "../lib/verify/sim/deployment/options.ts";
import { DISK_SIM_FAULT_KINDS } from "../lib/verify/sim/disks/options.ts";
import { LOCK_FAULT_KINDS } from "../lib/verify/sim/mix/workloads/locks/mod.ts";
import { FAULT_KINDS, SYSTEMS } from "../lib/verify/sim/options.ts";
import type { AnyFaultKind } from "../lib/verify/sim/simulate.ts";
import { CLOCK_FAULT_KINDS } from "../lib/verify/sim/clocks/options.ts";
import { PRODUCER_FAULT_KINDS } from "../lib/verify/sim/producers/options.ts";
import { STEP_FAULT_KINDS } from "../lib/verify/sim/mix/workloads/steps/mod.ts";
import { TRANSACTION_FAULT_KINDS } from "../lib/verify/sim/transactions/options.ts";

const FAULT_DESCRIPTIONS: Readonly<Record<AnyFaultKind, string>> = {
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
  restart: "a server is shut down cleanly and restarted",
  crash_point: "a process dies right after a disk operation",
  lost_group: "a server restarts without its files of one Raft group",
  consumer: "a consumer dies or stops, and is replaced",
  move: "a partition is moved to other brokers",
  drain: "a broker is drained for a while",
  rebalance: "the partitions are rebalanced",
  alter: "the retention of a topic is changed",
  grow: "a partition is added to a topic",
  short_topic: "a topic is created and soon deleted",
  join: "a new broker joins the cluster",
  retire: "a broker is drained and removed",
  recover: "a partition loses two replicas and is recovered",
  new_address: "a server restarts with another address",
  new_manager: "a manager is replaced by a new machine",
  lost_move: "a partition loses two replicas while it is moved",
  worker: "a worker of a work group dies, stops or is paused",
  pause_all: "all servers are paused for hours",
  early_loss: "a coordinator fails during an early delivery (only if selected)",
  hold_request: "a client's request is delayed",
  hold_forwarded: "a request forwarded to a coordinator is delayed",
  hold_decision: "a coordinator's commit or abort is delayed",
  hold_answer: "the response to a client is delayed",
  successor: "a client is paused, and a second instance of that client starts",
  clock_step: "a wall clock steps by up to a third of a lock's time to live",
  restore: "the whole cluster is lost, and its store is restored from a backup",
  holder: "a program that takes locks dies, closes its client or is paused",
  refuse: "the leader refuses some batches at one stage of their way into the log",
  idle: "all processes stop for 25 hours, so that the partition forgets its producers",
  wrong_clock: "a minority of the servers, or the only one, leads with a wrong clock",
  outage: "all servers are down for more than an hour",
};

const flags = {
  seed: { type: "integer", min: 0, help: "seed that determines the entire run" },
  runs: {
    type: "integer",
    min: 1,
    help: "number of runs, with consecutive seeds starting at --seed (default: 1)",
  },
  for: { type: "duration", help: "run consecutive seeds until this time has passed" },
  faults: { type: "list", help: "inject only these kinds of faults" },
  system: { type: "choice", choices: SYSTEMS, default: "atm", help: "the system to simulate" },
  with: { type: "list", help: "skip the seeds of the mix that lack one of these features" },
  keepGoing: { type: "boolean", help: "print only the failures, and continue after them" },
  plan: { type: "path", help: "run this stored plan of the mix instead of a seed" },
  savePlan: { type: "path", help: "write the shrunk plan of a failed run of the mix to this file" },
  trace: { type: "path", help: "write every event of the run to this file (one run only)" },
  tla: {
    type: "path",
    help: "write a trace of the first Raft group to this file, for Raft's TLA+ specification",
  },
  html: { type: "path", help: "write an interactive HTML replay of the run to this file" },
} as const;

export const command = defineCommand({
  name: "sim",
  summary: "simulate a cluster under faults, with a virtual clock, network and disk",
  details: [
    "The same seed always produces the same run and the same hash of its events.",
    "A failing run is reduced to the faults that are needed for the failure, and these",
    "are printed. The exit status is 10 if an invariant was " +
    "violated,",
    "11 if there was no progress after the faults ended, and 12 if a node's code threw an " +
    "error.",
    "",
    "Each seed enables some kinds of faults, and the run prints which ones.\n",
    "The systems `atm`, `kv` and `queue` are Raft groups without managers or brokers.",
    "Their kinds of faults are:",
    ...faultLines(FAULT_KINDS),
    "",
    "The system `cluster` is a full deployment with managers, brokers, topics and clients.\n" +
    "Its kinds of faults are:",
    ...faultLines(DEPLOYMENT_FAULT_KINDS),
    "",
    "The system `servers` is like `cluster`, but uses `trilog server` and grows from one " +
    "server to three.",
    "",
    "The system `transactions` is a small cluster with transactional clients. Its kinds of " +
    "faults are:",
    ...faultLines(TRANSACTION_FAULT_KINDS),
    "",
    "The system `locks` is a small cluster whose clients make fenced writes under locks.",
    "Its kinds of faults are:",
    ...faultLines(LOCK_FAULT_KINDS),
    "",
    "The system `producers` is a small cluster with idempotent Kafka producers.",
    "Its kinds of faults are:",
    ...faultLines(PRODUCER_FAULT_KINDS),
    "",
    "The system `clocks` has one, three or five servers with delayed jobs and a schedule.",
    "Its kinds of faults are:",
    ...faultLines(CLOCK_FAULT_KINDS),
    "",
    "The system `disks` is a small cluster whose disks become full under each cleanup policy.",
    "Its kinds of faults are:",
    ...faultLines(DISK_SIM_FAULT_KINDS),
    "",
    "The system `steps` is a small cluster whose workers run jobs with steps, waits and children.",
    "Its kinds of faults are:",
    ...faultLines(STEP_FAULT_KINDS),
    "",
    "--html writes the page of `trilog lab` with one run loaded: the first run that " +
    "failed, or",
    "the last run if none did. The page opens at the point where the invariant was " + "violated.",
    "",
    "--tla writes the variables of raft.tla (currentTerm, votedFor, state, commitIndex, log)",
    "after each step, as one JSON object per line. Faults that change membership are " +
    "disabled.",
  ].join("\n"),
  examples: [
    "trilog sim --seed 7",
    "trilog sim --seed 1 --runs 200 --faults power,partition",
    "trilog sim --seed 3 --system queue",
    "trilog sim --seed 3 --tla raft.jsonl",
    "trilog sim --seed 1 --runs 50 --system queue --html run.html",
    "trilog sim --seed 1 --runs 50 --system cluster",
  ],
  flags,
  run: runSeeds,
});

/** Returns one line of help for each kind of fault. */
function faultLines(kinds: readonly AnyFaultKind[]): string[] {
  return kinds.map((kind) => `  ${kind.padEnd(18)} ${FAULT_DESCRIPTIONS[kind]}`);
}
