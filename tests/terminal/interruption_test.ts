/** These tests check how signals affect each kind of command. */

import { assertEquals } from "@std/assert";
import type { Interruption } from "../../lib/terminal/command.ts";
import {
  REPORT_MS,
  type TerminationSignal,
  watchSignals,
} from "../../lib/terminal/interruption.ts";

/** Returns the effect on a command of receiving these signals in order. */
function outcome(
  interruption: Interruption,
  signals: readonly TerminationSignal[],
  hasTerminal = true,
  isFirstProcess = false,
) {
  const listeners = new Map<string, () => void>();
  const exits: number[] = [];
  const timers = [];
  const signal = watchSignals(interruption, {
    listen: (name, run) => listeners.set(name, run),
    exit: (status) => exits.push(status),
    hasTerminal,
    isFirstProcess,
  }, { after: (_, run) => timers.push(run) });
  for (const name of signals) {
    listeners.get(name)?.();
    for (const run of timers.splice(0)) run();
  }
  const status = signal.aborted ? signal.reason : null;
  return { listens: [...listeners.keys()], status, exits };
}

const ALL = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

Deno.test("Ctrl-C ends a plain client at once with 130, other signals are left alone", () => {
  const listens = ["SIGINT"];
  assertEquals(outcome("immediate", ["SIGINT"]), { listens, status: null, exits: [130] });
});

Deno.test("SIGTERM ends a plain client that is the first process of a container", () => {
  assertEquals(outcome("immediate", ["SIGTERM"], true, true).exits, [143]);
});

Deno.test("each signal lets a graceful client finish, a second one does not", () => {
  const statuses = { SIGINT: 130, SIGTERM: 143, SIGHUP: 129 };
  for (const name of ALL) {
    const status = statuses[name];
    assertEquals(outcome("graceful", [name]), { listens: [...ALL], status, exits: [] });
    assertEquals(outcome("graceful", ["SIGINT", name]).exits, [status]);
  }
});

Deno.test("Ctrl-C and SIGTERM let a server finish; only a second Ctrl-C ends it", () => {
  const listens = ["SIGINT", "SIGTERM"];
  assertEquals(outcome("server", ["SIGTERM"]), { listens, status: 143, exits: [] });
  assertEquals(outcome("server", ["SIGINT"]), { listens, status: 130, exits: [] });
  assertEquals(outcome("server", ["SIGTERM", "SIGTERM"]).exits, []);
  assertEquals(outcome("server", ["SIGTERM", "SIGINT"]).exits, [130]);
});

Deno.test("a quick second Ctrl-C ends the process only once its command has had time to report", () => {
  for (const interruption of ["graceful", "server"]) {
    const [listeners, exits, timers] = [new Map(), [], []];
    const source = { listen: listeners.set.bind(listeners), exit: (status) => exits.push(status) };
    watchSignals(interruption, source, { after: (ms, run) => timers.push({ ms, run }) });
    listeners.get("SIGINT")();
    listeners.get("SIGINT")();
    assertEquals([exits, timers.map(({ ms }) => ms)], [[], [REPORT_MS]]);
    timers[0].run();
    assertEquals(exits, [130]);
  }
});

Deno.test("a process started with nohup outlives its terminal", () => {
  for (const interruption of ["immediate", "graceful", "server"] satisfies Interruption[]) {
    const { listens, status, exits } = outcome(interruption, ["SIGHUP", "SIGHUP"], false);
    assertEquals([listens.includes("SIGHUP"), status, exits], [true, null, []]);
  }
});
