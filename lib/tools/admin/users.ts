/** The users of a cluster, their passwords, their rights and their administrative acts. */

import { randomBytes } from "../../base/system_random.ts";
import { SALT_BYTES, verifiersOf } from "../../consensus/net/scram.ts";
import {
  addUserMethod,
  auditMethod,
  type Grant,
  grantMethod,
  listUsersMethod,
  removeUserMethod,
  setPasswordMethod,
  whoamiMethod,
} from "../../queue/protocol/mod.ts";
import { printError, printResult, printResults, type Terminal } from "../cli/terminal.ts";
import type { Invocation, Words } from "../cli/command.ts";
import type { QueueFlags } from "../cli/common_flags.ts";
import type { FlagValues } from "../cli/flags.ts";
import { tableLines } from "../cli/table.ts";
import { type newPasswordFlags, readNewPassword } from "../credentials/new_password.ts";
import { type Ask, newRequestId, withManagers } from "../operations/managers_client.ts";

type PasswordFlags = QueueFlags & FlagValues<typeof newPasswordFlags>;

async function newVerifiers(terminal: Terminal, { newPasswordFile }: PasswordFlags) {
  const password = await readNewPassword(terminal, newPasswordFile);
  return verifiersOf(password, () => randomBytes(SALT_BYTES));
}

type AddUserFlags = PasswordFlags & { readonly admin: boolean };

export async function addUser(
  { flags, args: { name: user }, ...output }: Invocation<AddUserFlags, Words<"name">>,
): Promise<number> {
  const verifiers = await newVerifiers(output.terminal, flags);
  const grants: Grant[] = flags.admin ? [{ right: "admin", topics: "*" }] : [];
  return await withManagers(flags, async (ask) => {
    await ask(addUserMethod, { requestId: newRequestId(), user, verifiers, grants });
    await printResult(output, { user, grants }, `added user ${user}`);
    if (flags.admin && flags.tokenFile !== undefined && !output.json) {
      const hint = "holders of a token keep all rights: give clients users in its place";
      printError(output.terminal, hint);
    }
    return 0;
  });
}

export async function listUsers(output: Invocation, ask: Ask): Promise<void> {
  const { users } = await ask(listUsersMethod, { consistency: "linearizable" });
  const objects = users.map(({ name, grants, createdAtMs }) => ({
    user: name,
    grants,
    createdAtMs,
  }));
  const rows = users.map(({ name, grants }) => [name, rightsText(grants)]);
  await printResults(output, objects, tableLines(["USER", "RIGHTS"], rows));
}

export async function removeUser(
  { args: { name: user }, ...output }: Invocation<unknown, Words<"name">>,
  ask: Ask,
): Promise<void> {
  await ask(removeUserMethod, { requestId: newRequestId(), user });
  await printResult(output, { user }, `removed user ${user}`);
}

export async function changePassword(
  { flags, args: { name: user }, ...output }: Invocation<PasswordFlags, Words<"name">>,
): Promise<number> {
  const verifiers = await newVerifiers(output.terminal, flags);
  return await withManagers(flags, async (ask) => {
    await ask(setPasswordMethod, { requestId: newRequestId(), user, verifiers });
    await printResult(output, { user }, `changed the password of user ${user}`);
    return 0;
  });
}

/** Gives a user a right, or takes it. */
export async function changeRight(
  granted: boolean,
  { args, ...output }: Invocation<unknown, Grant & Words<"name">>,
  ask: Ask,
): Promise<void> {
  const { name: user, right, topics } = args;
  const grant = { right, topics };
  await ask(grantMethod, { requestId: newRequestId(), user, grant, granted });
  const text = granted ? `${user} may ${right} ${topics}` : `${user} lost ${right} ${topics}`;
  await printResult(output, { user, ...grant, granted }, text);
}

/** Such as `produce logs-*, consume orders`; `-` for none. */
function rightsText(grants: readonly Grant[]): string {
  return grants.map(({ right, topics }) => `${right} ${topics}`).join(", ") || "-";
}

/** What a client has proved to be, in words. */
export async function whoami(output: Invocation, ask: Ask): Promise<void> {
  const answer = await ask(whoamiMethod, { consistency: "linearizable" });
  const { kind, user, grants, required } = answer;
  const text = user !== null
    ? `user ${user}: ${rightsText(grants)}`
    : kind === "anonymous"
    ? required ? "not logged in" : "anyone: the cluster has no users, all is open"
    : `holder of the cluster's secret (${kind}): may do all`;
  await printResult(output, answer, text);
}

/** Prints the managers' record of administrative acts. */
export async function showAudit(
  { flags, ...output }: Invocation<{ readonly last: number }>,
  ask: Ask,
): Promise<void> {
  const { entries } = await ask(auditMethod, { consistency: "linearizable" });
  const shown = entries.slice(-flags.last)
    .map(({ timeMs, ...entry }) => ({ time: new Date(timeMs).toISOString(), ...entry }));
  const titles = ["TIME", "WHO", "FROM", "ACT", "OUTCOME"];
  await printResults(output, shown, tableLines(titles, shown.map(Object.values)));
}
