/** Adds, replaces and removes managers, and waits until that is done. */

import { sleep } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import type { MemberChange, MemberState } from "../../consensus/node/protocol.ts";
import type { Managers } from "../../queue/client/managers.ts";
import { changeManagersMethod, LEARN_MS } from "../../queue/manager/change_managers.ts";
import { metadataMethod } from "../../queue/protocol/mod.ts";
import type { Invocation, Words } from "../cli/command.ts";
import { type Member, readMembers } from "../cli/flags.ts";
import { exitStatus } from "../cli/program.ts";
import { waitUntilDone } from "../cli/progress_line.ts";
import type { Terminal } from "../cli/terminal.ts";
import { type Ask, newRequestId } from "../operations/managers_client.ts";

/** Time for one request; the managers go on after it. */
const CHANGE_MS = 2_000;
const WAY_MS = 1_000;

export async function admitManager(
  { args, json, terminal, signal }: Invocation<unknown, Words<"manager">>,
  ask: Ask,
  _: Caller,
  managers: Managers,
): Promise<number> {
  const access: ManagerAccess = { ask, managers };
  const added = parseNew(args.manager);
  if (!await add(access, terminal, signal, added, null)) return exitStatus.done;
  return await report(access, terminal, json, `${added.name} votes`);
}

export async function exchangeManager(
  { args, json, terminal, signal }: Invocation<unknown, Words<"old" | "manager">>,
  ask: Ask,
  _: Caller,
  managers: Managers,
): Promise<number> {
  const access: ManagerAccess = { ask, managers };
  const added = parseNew(args.manager);
  if (args.old === added.name) throw refused(args.old, "the new one needs a name of its own");
  if (!await add(access, terminal, signal, added, args.old)) return exitStatus.done;
  if (!await isGone(access, args.old)) await sleep(systemClock, LEARN_MS);
  if (!await remove(access, terminal, signal, args.old)) return exitStatus.done;
  return await report(access, terminal, json, `${added.name} votes`);
}

export async function dismissManager(
  { args, json, terminal, signal }: Invocation<unknown, Words<"manager">>,
  ask: Ask,
  _: Caller,
  managers: Managers,
): Promise<number> {
  const access: ManagerAccess = { ask, managers };
  const names = (await managersOf(access)).map(({ id }) => id);
  if (!names.includes(args.manager)) {
    const state = `the managers are ${names.join(", ")}`;
    const message = `Cannot remove manager ${args.manager}: ${state}`;
    throw new TrilogError("invalid_membership", message);
  }
  if (!await remove(access, terminal, signal, args.manager)) return exitStatus.done;
  return await report(access, terminal, json, `${args.manager} is removed`);
}

interface ManagerAccess {
  readonly ask: Ask;
  readonly managers: Managers;
}

/** A change, under the id that all its repeats have. */
type Wanted = MemberChange & { readonly requestId: string };

/**
 * Adds those of `wanted` that are no managers yet, one after the other, and waits until they vote;
 * false where the signal ended that.
 */
export async function addMissingManagers(
  access: ManagerAccess,
  terminal: Terminal,
  signal: AbortSignal,
  wanted: readonly Member[],
): Promise<boolean> {
  const present = new Set((await managersOf(access)).map(({ id }) => id));
  for (const member of wanted) {
    if (!present.has(member.name) && !await add(access, terminal, signal, member, null)) {
      return false;
    }
  }
  return true;
}

async function isGone(access: ManagerAccess, name: string): Promise<boolean> {
  return !(await managersOf(access)).some(({ id }) => id === name);
}

/** Waits until the manager is removed; false where the signal ended that. */
async function remove(
  access: ManagerAccess,
  terminal: Terminal,
  signal: AbortSignal,
  name: string,
): Promise<boolean> {
  const requestId = newRequestId();
  const removal = { requestId, action: "remove", name, address: null, replaces: null } as const;
  return await waitUntilDone(terminal, signal, async () => {
    const done = await isGone(access, name) || await removeOld(access, removal);
    return { text: `${name} is being removed`, done };
  });
}

async function removeOld(access: ManagerAccess, removal: Wanted): Promise<boolean> {
  try {
    return await change(access, removal) === "removed";
  } catch (thrown) {
    // A repeat after a lost answer finds no manager of that name.
    if (await isGone(access, removal.name)) return true;
    throw thrown;
  }
}

/** Waits until the new manager votes; false where the signal ended that. */
async function add(
  access: ManagerAccess,
  terminal: Terminal,
  signal: AbortSignal,
  { name, address }: Member,
  replaces: string | null,
): Promise<boolean> {
  const action = replaces === null ? "add" : "replace";
  const addition = { requestId: newRequestId(), action, name, address, replaces } as const;
  return await waitUntilDone(terminal, signal, async () => {
    const state = await change(access, addition);
    return { text: stateText(name, address, state), done: state === "voter" };
  });
}

function stateText(name: string, address: string, state: MemberState | null): string {
  if (state === null) return `${name} waits for a leader to take it in`;
  if (state !== "invited") return `${name} is a ${state}`;
  return `${name} is invited: start it at ${address} with --peers naming the others and itself`;
}

async function change({ ask }: ManagerAccess, wanted: Wanted): Promise<MemberState | null> {
  try {
    const request = { ...wanted, deadlineMs: CHANGE_MS };
    return await ask(changeManagersMethod, request, CHANGE_MS + WAY_MS, CHANGE_MS + WAY_MS);
  } catch (thrown) {
    // Whether it is under way or could not begin yet: it is asked for again.
    if (thrown instanceof TrilogError && thrown.retryable) return null;
    throw thrown;
  }
}

/** The present managers; this client uses their addresses from then on. */
async function managersOf({ ask, managers }: ManagerAccess) {
  const request = { topics: [], consistency: "linearizable" } as const;
  const known = (await ask(metadataMethod, request)).managers;
  managers.update(known);
  return known;
}

async function report(
  access: ManagerAccess,
  terminal: Terminal,
  json: boolean,
  what: string,
): Promise<number> {
  const managers = (await managersOf(access)).map(({ id, address }) => ({ id, address }));
  const list = managers.map(({ id, address }) => `${id}=${address}`).join(",");
  await terminal.print(json ? JSON.stringify({ managers }) : `${what}; managers: ${list}`);
  return exitStatus.done;
}

function refused(old: string, state: string): TrilogError {
  return new TrilogError("invalid_membership", `Cannot replace manager ${old}: ${state}`);
}

function parseNew(text: string): Member {
  const members = readMembers(text);
  if (members?.length === 1) return members[0];
  throw new TrilogError("usage", `Cannot use ${JSON.stringify(text)}: expected one NEW=HOST:PORT`);
}
