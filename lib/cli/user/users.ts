/**
 * This module implements the commands that manage users, passwords and permissions, and that show
 * the audit log.
 */

import { randomBytes } from "../../base/system_random.ts";
import { SALT_BYTES, verifiersOf } from "../../consensus/net/handshake/scram.ts";
import {
  addUserMethod,
  auditMethod,
  type Grant,
  grantMethod,
  listUsersMethod,
  removeUserMethod,
  setPasswordMethod,
  userKeyMethod,
  whoamiMethod,
} from "../../protocol/mod.ts";
import { printError, printResult, printResults, type Terminal } from "../../terminal/terminal.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import type { QueueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { tableLines } from "../../terminal/table.ts";
import { type newPasswordFlags, readNewPassword } from "../credentials/new_password.ts";
import { type ManagerCall, newRequestId, withManagers } from "../shared/managers_client.ts";

type PasswordFlags = QueueFlags & FlagValues<typeof newPasswordFlags>;

async function newVerifiers(terminal: Terminal, { newPasswordFile }: PasswordFlags) {
  const password = await readNewPassword(terminal, newPasswordFile);
  return verifiersOf(password, () => randomBytes(SALT_BYTES));
}

type AddUserFlags = PasswordFlags & { readonly admin: boolean };

export async function addUser(
  { flags, args: { name: user }, ...output }: Invocation<AddUserFlags, RequiredArgs<"name">>,
): Promise<number> {
  const verifiers = await newVerifiers(output.terminal, flags);
  const grants: Grant[] = flags.admin ? [{ right: "admin", topics: "*" }] : [];
  return await withManagers(flags, async (callManager) => {
    await callManager(addUserMethod, { requestId: newRequestId(), user, verifiers, grants });
    await printResult(output, { user, grants }, `added user ${user}`);
    if (flags.admin && flags.tokenFile !== undefined && !output.json) {
      const hint =
        "anyone who holds a token still has all permissions; give clients user accounts " +
        "instead";
      printError(output.terminal, hint);
    }
    return 0;
  });
}

export async function listUsers(output: Invocation, callManager: ManagerCall): Promise<void> {
  const { users } = await callManager(listUsersMethod, { consistency: "linearizable" });
  const objects = users.map(({ name, grants, createdAtMs }) => ({
    user: name,
    grants,
    createdAtMs,
  }));
  const rows = users.map(({ name, grants }) => [name, permissionsText(grants)]);
  await printResults(output, objects, tableLines(["USER", "RIGHTS"], rows));
}

export async function removeUser(
  { args: { name: user }, ...output }: Invocation<unknown, RequiredArgs<"name">>,
  callManager: ManagerCall,
): Promise<void> {
  await callManager(removeUserMethod, { requestId: newRequestId(), user });
  await printResult(output, { user }, `removed user ${user}`);
}

export async function changePassword(
  { flags, args: { name: user }, ...output }: Invocation<PasswordFlags, RequiredArgs<"name">>,
): Promise<number> {
  const verifiers = await newVerifiers(output.terminal, flags);
  return await withManagers(flags, async (callManager) => {
    await callManager(setPasswordMethod, { requestId: newRequestId(), user, verifiers });
    await printResult(output, { user }, `changed the password of user ${user}`);
    return 0;
  });
}

/** Prints a user's SQS keys as the environment variables that Amazon's SDKs read. */
export async function showKey(
  { args: { name: user }, ...output }: Invocation<unknown, RequiredArgs<"name">>,
  callManager: ManagerCall,
): Promise<void> {
  const { secretKey } = await callManager(userKeyMethod, { user });
  const lines = [`AWS_ACCESS_KEY_ID=${user}`, `AWS_SECRET_ACCESS_KEY=${secretKey}`];
  await printResult(output, { accessKeyId: user, secretAccessKey: secretKey }, lines);
}

/** Grants or revokes a permission. In a `Grant`, the field `right` is the permission. */
export async function changePermission(
  granted: boolean,
  { args, ...output }: Invocation<unknown, Grant & RequiredArgs<"name">>,
  callManager: ManagerCall,
): Promise<void> {
  const { name: user, right, topics } = args;
  const grant = { right, topics };
  await callManager(grantMethod, { requestId: newRequestId(), user, grant, granted });
  const text = granted ? `${user} may ${right} ${topics}` : `${user} lost ${right} ${topics}`;
  await printResult(output, { user, ...grant, granted }, text);
}

/** Formats grants as in `produce logs-*, consume orders`, or as `-` if there are none. */
function permissionsText(grants: readonly Grant[]): string {
  return grants.map(({ right, topics }) => `${right} ${topics}`).join(", ") || "-";
}

/** Prints the client's authenticated identity and its permissions. */
export async function whoami(output: Invocation, callManager: ManagerCall): Promise<void> {
  const response = await callManager(whoamiMethod, { consistency: "linearizable" });
  const { kind, user, grants, required } = response;
  const text = user !== null
    ? `user ${user}: ${permissionsText(grants)}`
    : kind === "anonymous"
    ? required ? "not logged in" : "anonymous: the cluster has no users, so everything is allowed"
    : `holder of the cluster's secret (${kind}): everything is allowed`;
  await printResult(output, response, text);
}

/** Prints the managers' audit log of administrative operations. */
export async function showAudit(
  { flags, ...output }: Invocation<{ readonly last: number }>,
  callManager: ManagerCall,
): Promise<void> {
  const { entries } = await callManager(auditMethod, { consistency: "linearizable" });
  const recentEntries = entries.slice(-flags.last)
    .map(({ timeMs, ...entry }) => ({ time: new Date(timeMs).toISOString(), ...entry }));
  const titles = ["TIME", "WHO", "FROM", "OPERATION", "OUTCOME"];
  await printResults(output, recentEntries, tableLines(titles, recentEntries.map(Object.values)));
}
