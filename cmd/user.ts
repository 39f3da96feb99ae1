/** `trilog user`: add, list and remove the users of a cluster, and change their passwords. */

import { addUser, changePassword, listUsers, removeUser } from "../lib/tools/admin/users.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";
import { queueFlags } from "../lib/tools/cli/common_flags.ts";
import { newPasswordFlags } from "../lib/tools/credentials/new_password.ts";
import { managersCommand } from "../lib/tools/operations/managers_client.ts";

const userName = { name: { help: "the user" } } as const;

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
  run: addUser,
});

const list = managersCommand({
  name: "list",
  summary: "list the users and their rights",
  examples: ["trilog user list", "trilog user list --json"],
  run: listUsers,
});

const remove = managersCommand({
  name: "remove",
  summary: "remove a user",
  details:
    "Its connections lose their rights within moments. After the last user all is open again.",
  examples: ["trilog user remove shop", "trilog user remove shop --json"],
  positionals: userName,
  run: removeUser,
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
  run: changePassword,
});

export const command = defineCommand({
  name: "user",
  summary: "add, list and remove users, and change their passwords",
  examples: ["trilog user add root --admin", "trilog user list"],
  subcommands: [add, list, remove, password],
});
