/**
 * This module records each command that reaches the state machines of one group, together with its
 * first response. A log entry may hold many commands, so each command gets a fractional position,
 * which is at least the entry's index and less than the next index.
 */

import { copyTemporary } from "../../../base/encoding/bytes.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { Index } from "../../../consensus/raft/types.ts";
import {
  type ApplyContext,
  type StateMachine,
  withApply,
} from "../../../consensus/multiraft/state_machine.ts";

/** The maximum number of commands in one entry. */
const MAX_COMMANDS_PER_ENTRY = 2 ** 16;

/** A recorded command. Its `index` is the command's fractional position. */
export interface LoggedCommand<Command> extends ApplyContext {
  readonly command: Command;
  readonly answer: Packable;
}

export class CommandRecorder<Command> {
  private readonly recorded = new Map<Index, LoggedCommand<Command>>();
  private readonly firstIndexByName = new Map<string, Index>();

  /**
   * `nameOf` returns the name under which {@link indexOf} finds a command, or null if the command
   * needs no name.
   */
  constructor(
    private readonly decode: (bytes: Uint8Array) => Command | null,
    private readonly nameOf: (command: Command) => string | null,
  ) {}

  /**
   * Wraps a state machine so that every applied command is recorded while `isTrusted` returns true.
   */
  watch(machine: StateMachine, isTrusted: () => boolean = () => true): StateMachine {
    let [entry, indexInEntry] = [0, 0];
    return withApply(machine, (bytes, context) => {
      const answer = machine.apply(bytes, context);
      indexInEntry = context.index === entry ? indexInEntry + 1 : 0;
      entry = context.index;
      const index = entry + indexInEntry / MAX_COMMANDS_PER_ENTRY;
      if (!this.recorded.has(index) && isTrusted()) {
        this.record(bytes, { ...context, index }, answer);
      }
      return answer;
    });
  }

  /** The number of recorded commands. */
  get size(): number {
    return this.recorded.size;
  }

  /** Returns the position at which a command with this name was first applied, or null. */
  indexOf(name: string): Index | null {
    return this.firstIndexByName.get(name) ?? null;
  }

  /** Returns all recorded commands in log order. */
  inOrder(): LoggedCommand<Command>[] {
    return [...this.recorded.values()].sort((left, right) => left.index - right.index);
  }

  private record(bytes: Uint8Array, context: ApplyContext, answer: Packable): void {
    const command = this.decode(copyTemporary(bytes));
    if (command === null) return;
    this.recorded.set(context.index, { ...context, command, answer });
    const name = this.nameOf(command);
    if (name !== null && !this.firstIndexByName.has(name)) {
      this.firstIndexByName.set(name, context.index);
    }
  }
}
