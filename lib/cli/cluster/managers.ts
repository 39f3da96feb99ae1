/**
 * This module implements the commands that add, replace and remove managers. Each command waits
 * until its change is complete.
 */

import { sleep } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import type { MemberChange, MemberState } from "../../consensus/node/protocol.ts";
import type { Managers } from "../../client/connection/managers.ts";
import {
  changeManagersMethod,
  MANAGER_LIST_PROPAGATION_MS,
} from "../../manager/change_managers.ts";
import { clusterStatusMethod, metadataMethod } from "../../protocol/mod.ts";
import type { Invocation, OutputContext, RequiredArgs } from "../../terminal/command.ts";
import { type Member, readMembers } from "../../terminal/flags.ts";
import { waitUntilDone } from "../../terminal/progress.ts";
import { printResult } from "../../terminal/terminal.ts";
import { type ManagerCall, newRequestId } from "../shared/managers_client.ts";

/**
 * The deadline of one request. The managers continue the change even after the deadline has passed.
 */
const CHANGE_DEADLINE_MS = 2_000;
const NETWORK_MARGIN_MS = 1_000;

/** Builds the `run` function of a command that changes the set of managers. */
function membershipCommand<Args>(run: (changes: ManagerChanges, args: Args) => Promise<void>) {
  return (
    context: Invocation<unknown, Args>,
    callManager: ManagerCall,
    _: Caller,
    managers: Managers,
  ) => run(new ManagerChanges(callManager, managers, context), context.args);
}

export const runAddManager = membershipCommand<RequiredArgs<"manager">>(async (changes, args) => {
  const newManager = parseNewManager(args.manager);
  if (await changes.add(newManager, null)) await changes.report(`${newManager.name} votes`);
});

export const runReplaceManager = membershipCommand<RequiredArgs<"old" | "manager">>(
  async (changes, args) => {
    const newManager = parseNewManager(args.manager);
    if (args.old === newManager.name) {
      const message = `Cannot replace manager ${args.old}: the new manager needs a different name`;
      throw new TrilogError("invalid_membership", message);
    }
    const needsVote = await changes.roleOf(args.old) === "voter";
    if (!await changes.add(newManager, args.old, needsVote)) return;
    if (!await changes.isRemoved(args.old)) await sleep(systemClock, MANAGER_LIST_PROPAGATION_MS);
    if (!await changes.remove(args.old)) return;
    const votes = await changes.roleOf(newManager.name) === "voter";
    await changes.report(`${newManager.name} ${votes ? "votes" : "is a learner"}`);
  },
);

export const runRemoveManager = membershipCommand<RequiredArgs<"manager">>(
  async (changes, args) => {
    const names = (await changes.currentManagers()).map(({ id }) => id);
    if (!names.includes(args.manager)) {
      const message =
        `Cannot remove manager ${args.manager}: there is no such manager; the managers are ${
          names.join(", ")
        }`;
      throw new TrilogError("invalid_membership", message);
    }
    if (await changes.remove(args.manager)) await changes.report(`${args.manager} is removed`);
  },
);

/** A membership change, with the request id that all of its retries share. */
type ChangeRequest = MemberChange & { readonly requestId: string };

/**
 * Performs membership changes. A method that makes a change resolves with true when the change is
 * complete, or with false if the signal aborted the wait.
 */
export class ManagerChanges {
  constructor(
    private readonly callManager: ManagerCall,
    private readonly managers: Managers,
    private readonly output: OutputContext,
  ) {}

  /** Adds a manager, and waits until it is a voter or, without `needsVote`, a learner. */
  add({ name, address }: Member, replaces: string | null, needsVote = true): Promise<boolean> {
    const action = replaces === null ? "add" : "replace";
    const addition = { requestId: newRequestId(), action, name, address, replaces } as const;
    return waitUntilDone(this.output, async () => {
      const state = await this.change(addition);
      const done = state === "voter" || (state === "learner" && !needsVote);
      return { text: stateText(name, address, state), done };
    });
  }

  /** Adds each member of `requested` that is not yet a manager, one at a time. */
  async addMissing(requested: readonly Member[]): Promise<boolean> {
    const currentManagers = new Set((await this.currentManagers()).map(({ id }) => id));
    for (const member of requested) {
      if (!currentManagers.has(member.name) && !await this.add(member, null)) return false;
    }
    return true;
  }

  remove(name: string): Promise<boolean> {
    const requestId = newRequestId();
    const removal = { requestId, action: "remove", name, address: null, replaces: null } as const;
    return waitUntilDone(this.output, async () => {
      const done = await this.isRemoved(name) || await this.removeOld(removal);
      return { text: `${name} is being removed`, done };
    });
  }

  /** Returns null if there is no such manager. */
  async roleOf(name: string): Promise<"voter" | "learner" | null> {
    const status = await this.callManager(clusterStatusMethod, { consistency: "linearizable" });
    const role = status.managers.find(({ id }) => id === name)?.role;
    return role === undefined ? null : role === "learner" ? role : "voter";
  }

  async isRemoved(name: string): Promise<boolean> {
    return !(await this.currentManagers()).some(({ id }) => id === name);
  }

  /** Returns the current managers, and makes this client use their addresses from now on. */
  async currentManagers() {
    const request = { topics: [], consistency: "linearizable" } as const;
    const members = (await this.callManager(metadataMethod, request)).managers;
    this.managers.update(members);
    return members;
  }

  async report(outcome: string): Promise<void> {
    const managers = (await this.currentManagers()).map(({ id, address }) => ({ id, address }));
    const list = managers.map(({ id, address }) => `${id}=${address}`).join(",");
    await printResult(this.output, { managers }, `${outcome}; managers: ${list}`);
  }

  private async removeOld(removal: ChangeRequest): Promise<boolean> {
    try {
      return await this.change(removal) === "removed";
    } catch (thrown) {
      // If a response was lost, the retry fails because the manager has already been removed.
      if (await this.isRemoved(removal.name)) return true;
      throw thrown;
    }
  }

  private async change(requested: ChangeRequest): Promise<MemberState | null> {
    try {
      const request = { ...requested, deadlineMs: CHANGE_DEADLINE_MS };
      return await this.callManager(
        changeManagersMethod,
        request,
        CHANGE_DEADLINE_MS + NETWORK_MARGIN_MS,
        CHANGE_DEADLINE_MS + NETWORK_MARGIN_MS,
      );
    } catch (thrown) {
      // The change is either in progress or could not start yet. Returning null makes the caller
      // retry it.
      if (thrown instanceof TrilogError && thrown.retryable) return null;
      throw thrown;
    }
  }
}

/**
 * Describes a new manager's state. `invited` means that the new manager will be admitted once its
 * process starts.
 */
function stateText(
  name: string,
  address: string,
  state: MemberState | null,
): string {
  if (state === null) return `waiting for a leader to add ${name}`;
  if (state !== "invited") return `${name} is a ${state}`;
  return `${name} is invited: start it at ${address} with --peers listing all managers, ` +
    "including itself, or with --join if it is a `trilog server`";
}

function parseNewManager(text: string): Member {
  const members = readMembers(text);
  if (members?.length === 1) return members[0];
  throw new TrilogError("usage", `Cannot use ${JSON.stringify(text)}: expected one NEW=HOST:PORT`);
}
