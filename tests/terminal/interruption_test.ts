/** These tests check how signals affect each kind of command. */

import { assertEquals } from "@std/assert";
import type { Interruption } from "../../lib/terminal/command.ts";
import { type TerminationSignal, watchSignals } from "../../lib/terminal/interruption.ts";

/** Returns the effect on a command of receiving these signals in order. */
function outcome(
  interruption: Interruption,
  signals: readonly TerminationSignal[],
  hasTerminal = true,
  isFirstProcess = false,
) {
  const listeners = new Map<string, () => void>();
  const exits: number[] = [];
  const signal = watchSignals(interruption, {
    listen: (name, run) => listeners.set(name, run),
    exit: (status) => exits.push(status),
    hasTerminal,
    isFirstProcess,
  });
  for (const name of signals) listeners.get(name)?.();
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

Deno.test("a process started with nohup outlives its terminal", () => {
  for (const interruption of ["immediate", "graceful", "server"] satisfies Interruption[]) {
    const { listens, status, exits } = outcome(interruption, ["SIGHUP", "SIGHUP"], false);
    assertEquals([listens.includes("SIGHUP"), status, exits], [true, null, []]);
  }
});
