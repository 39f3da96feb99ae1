/** This module supervises the workers of all workloads, and judges why they fail. */

import { toTrilogError } from "../../../../base/errors.ts";
import { isAccessError } from "../operator/accounts.ts";
import type { Program, Stoppable } from "../programs.ts";
import type { Session } from "../session.ts";
import type { MixWorld } from "../world.ts";

const RESTART_MS = 1_000;

/** A simulated worker must neither print its failures nor listen for the real process's signals. */
export const QUIET = { stopOnSignal: false, onError() {} };

type Launch = (session: Session, crash: () => void) => Stoppable & { finished: Promise<unknown> };

export function startWorker(world: MixWorld, name: string, user: string, start: Launch): Program {
  const launch = (session: Session, exit: (forMs: number) => void) => {
    const startMs = world.nowMs;
    const crash = () => {
      world.during("kill_program", name, RESTART_MS);
      exit(RESTART_MS);
    };
    const worker = start(session, crash);
    worker.finished.catch((thrown) => {
      const { code, message } = toTrilogError(thrown);
      // A topic stays missing after its loss, until the operator creates it.
      const loss = world.history.lossSince(code === "no_such_topic" ? 0 : startMs);
      const isExplained = isAccessError(world, user, code) || world.judge.accepts(loss?.excuse);
      world.judge.require(isExplained, "A worker outlasts every fault", () => message);
      crash();
    });
    return worker;
  };
  return world.startProgram({ name, user, role: "worker", launch });
}

/** A worker reports the stack of an error, whose paths would make a run depend on its checkout. */
export function withoutStack(error: Error): Error {
  return Object.assign(error, { stack: undefined });
}
