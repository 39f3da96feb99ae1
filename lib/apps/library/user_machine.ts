/** PURE. This module calls a user's machine, and turns its mistakes into errors that name them. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { isError, TrilogError } from "../../base/errors.ts";
import type { Machine } from "./machine.ts";
import { isThenable } from "./values.ts";

const REQUIRED = ["apply", "snapshot", "restore"] as const;
const OPTIONAL = ["freeze", "checksum", "dispose"] as const;

export function reasonOf(thrown: unknown): string {
  return isError(thrown) ? thrown.message : String(thrown);
}

export function machineError(reason: string, cause?: unknown): TrilogError {
  return new TrilogError("machine_failed", `Cannot use the machine: ${reason}`, { cause });
}

/** Runs a synchronous function of the user. Throws `machine_failed`. */
export function callUser<T>(name: string, call: () => T): T {
  let value: T;
  try {
    value = call();
  } catch (thrown) {
    throw machineError(`${name} has failed: ${reasonOf(thrown)}`, thrown);
  }
  refusePromise(name, value);
  return value;
}

export function refusePromise(name: string, value: unknown): void {
  if (!isThenable(value)) return;
  value.then(undefined, ignoreBecause("the promise itself is reported"));
  throw machineError(`${name} has returned a promise. Make it synchronous`);
}

const used = new WeakSet<Machine>();

export function createMachine<M extends Machine>(factory: () => M): M {
  const machine = callUser("its factory", factory);
  const missing = REQUIRED.find((name) => typeof machine?.[name] !== "function");
  if (missing !== undefined) throw machineError(`it has no method ${missing}`);
  for (const name of [...REQUIRED, ...OPTIONAL]) {
    const method: unknown = machine[name];
    if (method === undefined) continue;
    if (typeof method !== "function" || method.constructor.name.startsWith("Async")) {
      throw machineError(`${name} must be a synchronous method`);
    }
  }
  const { version = 1 } = machine;
  if (!Number.isSafeInteger(version) || version < 1) {
    throw machineError(`its version is ${version}, but must be a whole number from 1`);
  }
  if (used.has(machine)) {
    throw machineError("its factory has returned it before. Create a new one at every call");
  }
  used.add(machine);
  return machine;
}
