/**
 * This is the entry point. It lists the commands, and connects them to the terminal and signals of
 * this process.
 */

import { COMMAND_PURPOSES } from "./cmd/shared/purposes.ts";
import { VERSION_TEXT } from "./lib/base/version.ts";
import { raiseOpenFileLimit } from "./lib/base/platform/deno_open_files.ts";
import { postponeNextTick, systemClock } from "./lib/base/time/system_clock.ts";
import { keepOnlyPermissions } from "./lib/terminal/deno_permissions.ts";
import { DenoSignals } from "./lib/terminal/deno_signals.ts";
import { denoTerminal } from "./lib/terminal/deno_terminal.ts";
import { watchSignals } from "./lib/terminal/interruption.ts";
import { type CommandTable, runProgram } from "./lib/terminal/program.ts";

/**
 * Each import path is a literal so that the bundler can find it. A module is loaded only when it is
 * needed.
 */
const commands: CommandTable = {
  atm: () => import("./cmd/atm.ts"),
  bench: () => import("./cmd/bench.ts"),
  broker: () => import("./cmd/broker.ts"),
  chaos: () => import("./cmd/chaos.ts"),
  check: () => import("./cmd/check.ts"),
  cluster: () => import("./cmd/cluster.ts"),
  completions: () => import("./cmd/completions.ts"),
  consume: () => import("./cmd/consume.ts"),
  explain: () => import("./cmd/explain.ts"),
  grade: () => import("./cmd/grade.ts"),
  grant: () => import("./cmd/grant.ts"),
  group: () => import("./cmd/group.ts"),
  inspect: () => import("./cmd/inspect.ts"),
  job: () => import("./cmd/job.ts"),
  kv: () => import("./cmd/kv.ts"),
  lab: () => import("./cmd/lab.ts"),
  licences: () => import("./cmd/licences.ts"),
  lock: () => import("./cmd/lock.ts"),
  manager: () => import("./cmd/manager.ts"),
  mirror: () => import("./cmd/mirror.ts"),
  produce: () => import("./cmd/produce.ts"),
  raft: () => import("./cmd/raft.ts"),
  recover: () => import("./cmd/recover.ts"),
  revoke: () => import("./cmd/revoke.ts"),
  schedule: () => import("./cmd/schedule.ts"),
  server: () => import("./cmd/server.ts"),
  sim: () => import("./cmd/sim.ts"),
  tls: () => import("./cmd/tls.ts"),
  token: () => import("./cmd/token.ts"),
  topic: () => import("./cmd/topic.ts"),
  up: () => import("./cmd/up.ts"),
  user: () => import("./cmd/user.ts"),
  verify: () => import("./cmd/verify.ts"),
  why: () => import("./cmd/why.ts"),
  whoami: () => import("./cmd/whoami.ts"),
  work: () => import("./cmd/work.ts"),
};

if (import.meta.main) {
  raiseOpenFileLimit();
  postponeNextTick();
  const signals = new DenoSignals();
  const status = await runProgram(Deno.args, {
    version: VERSION_TEXT,
    commands,
    purposes: COMMAND_PURPOSES,
    terminal: denoTerminal(),
    onStart: (interruption) => watchSignals(interruption, signals, systemClock),
    keepOnlyPermissions,
  });
  await signals.end(status);
}
