/**
 * This module is the one way in which requests create, configure, reset, restore and delete a work
 * group. The permission for such a change follows from the group's topics and settings. Two users
 * could both pass a check while the group is missing, and one would then receive the dead letters of
 * the other's topic. A change therefore takes the group's lock, and then checks the permission and
 * proposes with no `await` between them.
 */

import { KeyedMutex } from "../../../base/keyed_mutex.ts";
import type { CoordinatorCommand } from "../commands.ts";

/** Throws unless the caller may make its change to the group as it is now. */
export type Authorize = () => void;

/** The check for the changes that a server makes itself. */
export const BY_SERVER: Authorize = () => {};

export interface GroupChangesOptions {
  readonly run: (command: CoordinatorCommand) => Promise<unknown>;
  /** Returns a promise for the end of the time in which a group's settings must not change. */
  readonly endOfHold: (group: string) => Promise<void> | null;
}

export class GroupChanges {
  private readonly lock = new KeyedMutex<string>(Infinity);

  constructor(private readonly options: GroupChangesOptions) {}

  /**
   * Commits the commands that `decide` returns for the group's current state, and returns them.
   * `decide` may throw to refuse the change. It may be called again, so it must have no effects.
   * Whatever it needs from other servers is looked up before, so that no slow server holds the lock.
   */
  async change(
    group: string,
    authorize: Authorize,
    decide: () => readonly CoordinatorCommand[],
  ): Promise<readonly CoordinatorCommand[]> {
    const { run, endOfHold } = this.options;
    const attempt = async () => {
      authorize();
      const commands = decide();
      const hold = commands.some(({ kind }) => kind === "set_group") ? endOfHold(group) : null;
      if (hold === null) { for (const command of commands) await run(command); }
      return { commands, hold };
    };
    for (;;) {
      const { commands, hold } = await this.lock.run(group, attempt);
      if (hold === null) return commands;
      await hold;
    }
  }
}
