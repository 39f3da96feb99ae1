/** A machine that shows what sessions let through. */

import { EMPTY_BYTES, textOf } from "../../../lib/base/bytes.ts";
import type { StateMachine } from "../../../lib/consensus/multiraft/state_machine.ts";

/** Answers each command with itself, and notes it. */
export class Echo implements StateMachine {
  /** In the order of execution. */
  readonly commands: string[] = [];
  /** How often each was executed. */
  readonly times = new Map<string, number>();

  apply(command: Uint8Array): Uint8Array {
    const text = textOf(command);
    this.commands.push(text);
    this.times.set(text, (this.times.get(text) ?? 0) + 1);
    return command;
  }
  query(): Uint8Array {
    return EMPTY_BYTES;
  }
  snapshot(): Uint8Array {
    return EMPTY_BYTES;
  }
  restore(): void {}
}
