/**
 * This module defines a guest, which is one Raft server in a language other than TypeScript. A guest
 * runs only while it is given an event, and sees only the time that comes with that event.
 */

import { join } from "@std/path";
import { pathToFileURL } from "node:url";

export interface GuestEvent {
  readonly kind: "make" | "tick" | "request" | "response" | "loss" | "start" | "snapshot";
  /** The server's id for `make`, the index for `snapshot`, and otherwise the id of the call. */
  readonly number?: number;
  /** The size of the cluster, for `make`. */
  readonly servers?: number;
  /** The message, the command or the service's state. For `make`, it is the persisted state. */
  readonly data?: Uint8Array;
  readonly snapshot?: Uint8Array;
}

/** Something that a guest has done. Fields that do not apply to its kind are zero or empty. */
export interface Effect {
  /** For `warning` and `stall`, `data` is the text of a {@link Finding}. */
  readonly kind:
    | "request"
    | "response"
    | "save"
    | "command"
    | "snapshot"
    | "started"
    | "state"
    | "warning"
    | "stall";
  /** The id of the call for `request` and `response`, and otherwise a log index. */
  readonly number: number;
  readonly peer: number;
  readonly term: number;
  readonly isLeader: boolean;
  readonly data: Uint8Array;
  readonly snapshot: Uint8Array;
}

export interface Step {
  /** The effects in their order. There is no `state` if the guest could not report it. */
  readonly effects: readonly Effect[];
  /** The time until the guest's next timer, or Infinity. */
  readonly sleepMs: number;
}

/** A line of the submission. `file` is relative to its folder, with `/` as the separator. */
export interface Frame {
  readonly file: string;
  readonly line: number;
}

/** A blocked goroutine or task. */
export interface Wait {
  readonly kind: "send" | "group" | "lock" | "receive" | "signal" | "call" | "sleep";
  /** The submission's frames, innermost first. There is at least one. */
  readonly frames: readonly Frame[];
  /** Whether the wait keeps Go's `Make` from returning. */
  readonly isInMake?: boolean;
}

/** A likely mistake. It never fails a run, and is shown only if the run fails for another reason. */
export interface Finding {
  /** A `stall` explains a lack of progress, and `slowness` a run that exceeds its time limit. */
  readonly kind: "warning" | "stall" | "slowness";
  readonly text: string;
}

export interface Guest {
  /** Advice in the terms of the guest's language. */
  readonly hints: { readonly timeUnit: string; readonly lockedCall: string };
  /** Delivers an event, and runs the guest until it is idle. Throws a {@link GuestError}. */
  step(event: GuestEvent, nowMs: number): Step;
  /** Lists the blocked goroutines or tasks, except the one that asks for the state. */
  waits(): Wait[];
  mayRead?(nowMs: number): boolean;
  stop?(): void;
}

/** A failure of a guest. Its stack trace has the form that the grader reads for TypeScript. */
export class GuestError extends Error {
  /** `folder` is the path of the submission's copy. */
  constructor(name: string, message: string, frames: readonly Frame[], folder: string) {
    super(message);
    this.name = name;
    const lines = frames.map(({ file, line }) => {
      const url = pathToFileURL(join(folder, file)).href;
      return `    at ${url.replaceAll("(", "%28").replaceAll(")", "%29")}:${line}`;
    });
    this.stack = [name, ...lines].join("\n");
  }
}
