/**
 * This module provides a state machine that records which commands the sessions let through, and a
 * service around it.
 */

import { EMPTY_BYTES, textOf } from "../../../lib/base/encoding/bytes.ts";
import type { StateMachine } from "../../../lib/consensus/multiraft/state_machine.ts";
import type { Clock } from "../../../lib/base/time/clock.ts";
import { Prng } from "../../../lib/base/prng.ts";
import type { Replica } from "../../../lib/consensus/multiraft/replica.ts";
import {
  GroupService,
  type GroupServiceOptions,
} from "../../../lib/consensus/node/group_service.ts";

/** A state machine that echoes and records each command. */
export class Echo implements StateMachine {
  /** The commands in the order of execution. */
  readonly commands: string[] = [];
  /** The number of executions of each command. */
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

/**
 * Returns the service of a node whose replica is the leader and has these `parts`. With null, the
 * node has no replica.
 */
export function serviceOf(
  clock: Clock,
  parts: object | null,
  more: Partial<GroupServiceOptions> = {},
): GroupService {
  const replica = parts && Object.assign(parts, { isLeader: true, missingQuorum: () => null });
  return new GroupService({
    clock,
    random: new Prng(3),
    caller: { call: () => Promise.reject(new Error("not used")) },
    replica: () => replica as Replica | null,
    addressOf: () => undefined,
    ...more,
  });
}
