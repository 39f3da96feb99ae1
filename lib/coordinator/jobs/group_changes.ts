/**
 * This module is the one way in which requests create, configure, reset, restore and delete a work
 * group. The permission for such a change follows from the group's topics and settings. Two users
 * could both pass a check while the group is missing, and one would then receive the dead letters of
 * the other's topic. A change therefore takes the group's lock, and then checks the permission and
 * proposes with no `await` between them.
 */

import { equalBytes } from "../../base/encoding/bytes.ts";
import { KeyedMutex } from "../../base/async/keyed_mutex.ts";
import { type CoordinatorCommand, encodeCommand } from "../commands.ts";
import type { WorkSettings } from "../../protocol/jobs/work.ts";

/** Throws unless the caller may make its change to the group as it is now. */
export type Authorize = () => void;

/** The check for the changes that a server makes itself. */
export const BY_SERVER: Authorize = () => {};

export interface GroupChangesOptions {
  readonly run: (command: CoordinatorCommand) => Promise<unknown>;
  /** Resolves when a group's settings may be replaced by these. */
  readonly prepare: (group: string, settings: WorkSettings) => Promise<void> | null;
  /** Returns a promise for the end of the time in which a group must not get these settings. */
  readonly endOfHold: (group: string, settings: WorkSettings) => Promise<void> | null;
}

/** Settings that have been committed as the latest change of a group. */
interface CommittedSettings {
  readonly encoded: Uint8Array;
  /** The number of the last call that had begun when they were proposed. */
  readonly lastCall: number;
}

export class GroupChanges {
  private readonly lock = new KeyedMutex<string>(Infinity);
  private callCount = 0;
  /** A group has an entry only while its lock is in use. */
  private readonly committed = new Map<string, CommittedSettings>();
  /** For each group, the number of calls of {@link change} that have not ended. */
  private readonly calls = new Map<string, number>();

  constructor(private readonly options: GroupChangesOptions) {}

  isChanging(group: string): boolean {
    return this.calls.has(group);
  }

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
    const { endOfHold } = this.options;
    const call = ++this.callCount;
    const attempt = async () => {
      authorize();
      const commands = decide();
      const settings = commands.find((command) => command.kind === "set_group")?.settings;
      const hold = settings === undefined ? null : endOfHold(group, settings);
      if (hold === null) await this.commit(group, call, commands);
      return { commands, hold };
    };
    this.calls.set(group, (this.calls.get(group) ?? 0) + 1);
    try {
      for (;;) {
        const { commands, hold } = await this.lock.run(group, attempt).finally(() => {
          if (!this.lock.has(group)) this.committed.delete(group);
        });
        if (hold === null) return commands;
        await hold;
      }
    } finally {
      const left = this.calls.get(group)! - 1;
      if (left === 0) this.calls.delete(group);
      else this.calls.set(group, left);
    }
  }

  /**
   * Every worker writes its queue's settings when it starts. With a commit for each, the workers of a
   * deployment would start one by one. Calls therefore share an entry with equal settings, if it was
   * proposed after they had begun.
   */
  private async commit(group: string, call: number, commands: readonly CoordinatorCommand[]) {
    const isSettings = commands.length === 1 && commands[0].kind === "set_group";
    const encoded = isSettings ? encodeCommand(commands[0], 0).slice() : null;
    const last = this.committed.get(group);
    if (encoded && last && last.lastCall >= call && equalBytes(last.encoded, encoded)) return;
    this.committed.delete(group);
    const lastCall = this.callCount;
    for (const command of commands) {
      const preparing = command.kind === "set_group" &&
        this.options.prepare(group, command.settings);
      if (preparing) await preparing;
      await this.options.run(command);
    }
    if (encoded !== null) this.committed.set(group, { encoded, lastCall });
  }
}
