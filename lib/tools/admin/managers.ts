/** Adds, replaces and removes managers, and waits until that is done. */

import { sleep } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import type { MemberChange, MemberState } from "../../consensus/node/protocol.ts";
import type { Managers } from "../../queue/client/managers.ts";
import { changeManagersMethod, LEARN_MS } from "../../queue/manager/change_managers.ts";
import { metadataMethod } from "../../queue/protocol/mod.ts";
import type { Invocation, Telling, Words } from "../cli/command.ts";
import { type Member, readMembers } from "../cli/flags.ts";
import { waitUntilDone } from "../cli/progress.ts";
import { printResult } from "../cli/terminal.ts";
import { type Ask, newRequestId } from "../operations/managers_client.ts";

/** Time for one request; the managers go on after it. */
const CHANGE_MS = 2_000;
const WAY_MS = 1_000;

/** The `run` of a command that changes the managers. */
function changing<Args>(run: (changes: ManagerChanges, args: Args) => Promise<void>) {
  return (context: Invocation<unknown, Args>, ask: Ask, _: Caller, managers: Managers) =>
    run(new ManagerChanges(ask, managers, context), context.args);
}

export const admitManager = changing<Words<"manager">>(async (changes, args) => {
  const added = parseNew(args.manager);
  if (await changes.add(added, null)) await changes.report(`${added.name} votes`);
});

export const exchangeManager = changing<Words<"old" | "manager">>(async (changes, args) => {
  const added = parseNew(args.manager);
  if (args.old === added.name) {
    const message = `Cannot replace manager ${args.old}: the new one needs a name of its own`;
    throw new TrilogError("invalid_membership", message);
  }
  if (!await changes.add(added, args.old)) return;
  if (!await changes.isGone(args.old)) await sleep(systemClock, LEARN_MS);
  if (await changes.remove(args.old)) await changes.report(`${added.name} votes`);
});

export const dismissManager = changing<Words<"manager">>(async (changes, args) => {
  const names = (await changes.present()).map(({ id }) => id);
  if (!names.includes(args.manager)) {
    const message = `Cannot remove manager ${args.manager}: the managers are ${names.join(", ")}`;
    throw new TrilogError("invalid_membership", message);
  }
  if (await changes.remove(args.manager)) await changes.report(`${args.manager} is removed`);
});

/** A change, under the id that all its repeats have. */
type Wanted = MemberChange & { readonly requestId: string };

/** Each change resolves with true when it is done, and with false where the signal ended the waiting. */
export class ManagerChanges {
  constructor(
    private readonly ask: Ask,
    private readonly managers: Managers,
    private readonly telling: Telling,
  ) {}

  /** Waits until the new manager votes. */
  add({ name, address }: Member, replaces: string | null): Promise<boolean> {
    const action = replaces === null ? "add" : "replace";
    const addition = { requestId: newRequestId(), action, name, address, replaces } as const;
    return waitUntilDone(this.telling, async () => {
      const state = await this.change(addition);
      return { text: stateText(name, address, state), done: state === "voter" };
    });
  }

  /** Adds those of `wanted` that are no managers yet, one after the other. */
  async addMissing(wanted: readonly Member[]): Promise<boolean> {
    const present = new Set((await this.present()).map(({ id }) => id));
    for (const member of wanted) {
      if (!present.has(member.name) && !await this.add(member, null)) return false;
    }
    return true;
  }

  remove(name: string): Promise<boolean> {
    const requestId = newRequestId();
    const removal = { requestId, action: "remove", name, address: null, replaces: null } as const;
    return waitUntilDone(this.telling, async () => {
      const done = await this.isGone(name) || await this.removeOld(removal);
      return { text: `${name} is being removed`, done };
    });
  }

  async isGone(name: string): Promise<boolean> {
    return !(await this.present()).some(({ id }) => id === name);
  }

  /** The present managers; this client uses their addresses from then on. */
  async present() {
    const request = { topics: [], consistency: "linearizable" } as const;
    const known = (await this.ask(metadataMethod, request)).managers;
    this.managers.update(known);
    return known;
  }

  async report(what: string): Promise<void> {
    const managers = (await this.present()).map(({ id, address }) => ({ id, address }));
    const list = managers.map(({ id, address }) => `${id}=${address}`).join(",");
    await printResult(this.telling, { managers }, `${what}; managers: ${list}`);
  }

  private async removeOld(removal: Wanted): Promise<boolean> {
    try {
      return await this.change(removal) === "removed";
    } catch (thrown) {
      // A repeat after a lost answer finds no manager of that name.
      if (await this.isGone(removal.name)) return true;
      throw thrown;
    }
  }

  private async change(wanted: Wanted): Promise<MemberState | null> {
    try {
      const request = { ...wanted, deadlineMs: CHANGE_MS };
      return await this.ask(changeManagersMethod, request, CHANGE_MS + WAY_MS, CHANGE_MS + WAY_MS);
    } catch (thrown) {
      // Whether it is under way or could not begin yet: it is asked for again.
      if (thrown instanceof TrilogError && thrown.retryable) return null;
      throw thrown;
    }
  }
}

function stateText(name: string, address: string, state: MemberState | null): string {
  if (state === null) return `${name} waits for a leader to take it in`;
  if (state !== "invited") return `${name} is a ${state}`;
  return `${name} is invited: start it at ${address} with --peers naming the others and itself`;
}

function parseNew(text: string): Member {
  const members = readMembers(text);
  if (members?.length === 1) return members[0];
  throw new TrilogError("usage", `Cannot use ${JSON.stringify(text)}: expected one NEW=HOST:PORT`);
}
