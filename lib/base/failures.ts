/**
 * PURE. What each server answered last, for the error of a request that found no server able to
 * serve it. The last socket's message alone would name one address and no reason.
 */

import type { TrilogError } from "./errors.ts";
import { listed } from "./listed.ts";

interface Failure {
  /** The server that was asked, for people. */
  readonly label: string;
  readonly error: TrilogError;
}

export class Failures {
  private readonly byAddress = new Map<string, Failure>();
  /** Servers that have answered, and whose next answer did not come in time. */
  private readonly late = new Set<string>();

  /**
   * A server that misses one deadline keeps the answer it gave before: the last attempt of a request
   * is cut short by the end of the request.
   */
  note(address: string, name: string | undefined, error: TrilogError): void {
    const isLate = error.code === "deadline_exceeded" && !error.answered;
    if (isLate && this.byAddress.get(address)?.error.answered && !this.late.has(address)) {
      this.late.add(address);
      return;
    }
    this.late.delete(address);
    this.byAddress.delete(address);
    const label = name === undefined ? address : `${name} (${address})`;
    this.byAddress.set(address, { label, error });
  }

  clear(): void {
    this.byAddress.clear();
    this.late.clear();
  }

  /** The servers that no answer came from: `m1 (127.0.0.1:9001) and m2 (127.0.0.1:9002)`. */
  get silent(): string | null {
    const silent = [...this.byAddress.values()].filter(({ error }) => !error.answered);
    return silent.length === 0 ? null : listed(silent.map(({ label }) => label).sort());
  }

  /** How many of them did not answer. */
  get silentCount(): number {
    return [...this.byAddress.values()].filter(({ error }) => !error.answered).length;
  }

  /** The newest answer of a server, without its `Cannot <act> <thing>: `; null where none gave one. */
  get answer(): string | null {
    const answers = [...this.byAddress.values()].filter(({ error }) => error.answered);
    const newest = answers.at(-1);
    return newest === undefined ? null : stateOf(newest.error);
  }

  /** Why no connection to the server asked last could be used; null where it answered. */
  get reason(): string | null {
    const last = [...this.byAddress.values()].findLast(({ error }) => !error.answered);
    return last === undefined ? null : stateOf(last.error);
  }
}

/** The state part of an error's message. */
export function stateOf(error: TrilogError): string {
  return error.message.slice(error.message.indexOf(": ") + 2);
}
