/** The users of a cluster, their passwords and their rights. */

import { randomBytes } from "../../base/system_random.ts";
import { SALT_BYTES, verifiersOf } from "../../consensus/net/scram.ts";
import {
  addUserMethod,
  type Grant,
  grantMethod,
  listUsersMethod,
  removeUserMethod,
  setPasswordMethod,
} from "../../queue/protocol/mod.ts";
import type { Invocation, Words } from "../cli/command.ts";
import type { QueueFlags } from "../cli/common_flags.ts";
import type { FlagValues } from "../cli/flags.ts";
import { tableLines } from "../cli/table.ts";
import { printError, printLines } from "../cli/terminal.ts";
import { type newPasswordFlags, readNewPassword } from "../credentials/new_password.ts";
import { type Ask, newRequestId, withManagers } from "../operations/managers_client.ts";

const newSalt = () => randomBytes(SALT_BYTES);

interface AddUserFlags extends QueueFlags, FlagValues<typeof newPasswordFlags> {
  readonly admin: boolean;
}

export async function addUser(
  { flags, args: { name: user }, json, terminal }: Invocation<AddUserFlags, Words<"name">>,
): Promise<number> {
  const verifiers = verifiersOf(await readNewPassword(terminal, flags.newPasswordFile), newSalt);
  const grants: Grant[] = flags.admin ? [{ right: "admin", topics: "*" }] : [];
  return await withManagers(flags, async (ask) => {
    await ask(addUserMethod, { requestId: newRequestId(), user, verifiers, grants });
    await terminal.print(json ? JSON.stringify({ user, grants }) : `added user ${user}`);
    if (flags.admin && flags.tokenFile !== undefined && !json) {
      printError(terminal, "holders of a token keep all rights: give clients users in its place");
    }
    return 0;
  });
}

export async function listUsers({ json, terminal }: Invocation, ask: Ask): Promise<void> {
  const { users } = await ask(listUsersMethod, { consistency: "linearizable" });
  const lines = json
    ? users.map(({ name: user, grants, createdAtMs }) =>
      JSON.stringify({ user, grants, createdAtMs })
    )
    : tableLines(
      ["USER", "RIGHTS"],
      users.map(({ name, grants }) => [name, rightsText(grants)]),
    );
  await printLines(terminal, lines);
}

export async function removeUser(
  { args: { name: user }, json, terminal }: Invocation<unknown, Words<"name">>,
  ask: Ask,
): Promise<void> {
  await ask(removeUserMethod, { requestId: newRequestId(), user });
  await terminal.print(json ? JSON.stringify({ user }) : `removed user ${user}`);
}

type ChangePasswordFlags = QueueFlags & FlagValues<typeof newPasswordFlags>;

export async function changePassword(
  { flags, args: { name: user }, json, terminal }: Invocation<ChangePasswordFlags, Words<"name">>,
): Promise<number> {
  const verifiers = verifiersOf(await readNewPassword(terminal, flags.newPasswordFile), newSalt);
  return await withManagers(flags, async (ask) => {
    await ask(setPasswordMethod, { requestId: newRequestId(), user, verifiers });
    const text = `changed the password of user ${user}`;
    await terminal.print(json ? JSON.stringify({ user }) : text);
    return 0;
  });
}

/** Gives a user a right, or takes it. */
export async function changeRight(
  granted: boolean,
  { args, json, terminal }: Invocation<unknown, Grant & Words<"name">>,
  ask: Ask,
): Promise<void> {
  const { name: user, right, topics } = args;
  const grant = { right, topics };
  await ask(grantMethod, { requestId: newRequestId(), user, grant, granted });
  const text = granted ? `${user} may ${right} ${topics}` : `${user} lost ${right} ${topics}`;
  await terminal.print(json ? JSON.stringify({ user, ...grant, granted }) : text);
}

/** Such as `produce logs-*, consume orders`; `-` for none. */
export function rightsText(grants: readonly Grant[]): string {
  return grants.map(({ right, topics }) => `${right} ${topics}`).join(", ") || "-";
}
