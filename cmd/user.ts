/** `trilog user`: add, list and remove the users of a cluster, and change their passwords. */

import { SALT_BYTES, verifiersOf } from "../lib/consensus/net/scram.ts";
import {
  addUserMethod,
  type Grant,
  listUsersMethod,
  removeUserMethod,
  setPasswordMethod,
} from "../lib/queue/protocol/mod.ts";
import { queueFlags } from "../lib/tools/cli/common_flags.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";
import { printError } from "../lib/tools/cli/terminal.ts";
import { tableLines } from "../lib/tools/cli/table.ts";
import {
  managersCommand,
  newRequestId,
  withManagers,
} from "../lib/tools/operations/managers_client.ts";
import { newPasswordFlags, readNewPassword } from "./shared/new_password.ts";

const userName = { name: { help: "the user" } } as const;
const newSalt = () => crypto.getRandomValues(new Uint8Array(SALT_BYTES));

const add = defineCommand({
  name: "add",
  summary: "add a user",
  details:
    "The first user must be an administrator: from then on the cluster serves only clients\n" +
    "that log in, or that hold its token. The password stays here; the managers get\n" +
    "what is needed to verify it.",
  examples: [
    "trilog user add root --admin",
    "trilog user add shop --new-password-file shop.password",
  ],
  positionals: { name: { help: "the new user" } },
  flags: {
    admin: { type: "boolean", help: "may do everything: the same as grant NAME admin '*'" },
    ...newPasswordFlags,
    ...queueFlags,
  },
  run: async ({ flags, args: { name: user }, json, terminal }) => {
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
  },
});

const list = managersCommand({
  name: "list",
  summary: "list the users and their rights",
  examples: ["trilog user list", "trilog user list --json"],
  async run({ json, terminal }, ask) {
    const { users } = await ask(listUsersMethod, { consistency: "linearizable" });
    const lines = json
      ? users.map(({ name: user, grants, createdAtMs }) =>
        JSON.stringify({ user, grants, createdAtMs })
      )
      : tableLines(
        ["USER", "RIGHTS"],
        users.map(({ name, grants }) => [name, rightsText(grants)]),
      );
    for (const line of lines) await terminal.print(line);
  },
});

const remove = managersCommand({
  name: "remove",
  summary: "remove a user",
  details:
    "Its connections lose their rights within moments. After the last user all is open again.",
  examples: ["trilog user remove shop", "trilog user remove shop --json"],
  positionals: userName,
  async run({ args: { name: user }, json, terminal }, ask) {
    await ask(removeUserMethod, { requestId: newRequestId(), user });
    await terminal.print(json ? JSON.stringify({ user }) : `removed user ${user}`);
  },
});

const password = defineCommand({
  name: "password",
  summary: "change a user's password",
  details: "A user may change its own, an administrator any.",
  examples: [
    "trilog user password shop",
    "trilog user password shop --user shop --password-file old --new-password-file new",
  ],
  positionals: userName,
  flags: { ...newPasswordFlags, ...queueFlags },
  run: async ({ flags, args: { name: user }, json, terminal }) => {
    const verifiers = verifiersOf(await readNewPassword(terminal, flags.newPasswordFile), newSalt);
    return await withManagers(flags, async (ask) => {
      await ask(setPasswordMethod, { requestId: newRequestId(), user, verifiers });
      const text = `changed the password of user ${user}`;
      await terminal.print(json ? JSON.stringify({ user }) : text);
      return 0;
    });
  },
});

export const command = defineCommand({
  name: "user",
  summary: "add, list and remove users, and change their passwords",
  examples: ["trilog user add root --admin", "trilog user list"],
  subcommands: [add, list, remove, password],
});

/** Such as `produce logs-*, consume orders`; `-` for none. */
export function rightsText(grants: readonly Grant[]): string {
  return grants.map(({ right, topics }) => `${right} ${topics}`).join(", ") || "-";
}
