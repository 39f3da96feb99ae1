/**
 * This module declares `trilog user` and its subcommands, which add, list and remove users,
 * change their passwords and print their SQS keys.
 */

import { addUser, changePassword, listUsers, removeUser, showKey } from "../lib/cli/user/users.ts";
import { defineCommand } from "../lib/terminal/command.ts";
import { queueFlags } from "../lib/terminal/common_flags.ts";
import { newPasswordFlags } from "../lib/cli/credentials/new_password.ts";
import { managersCommand } from "../lib/cli/shared/managers_client.ts";

const userName = { name: { help: "name of the user" } } as const;

const add = defineCommand({
  name: "add",
  summary: "add a user",
  details: "The first user must be an administrator. Once a user exists, the cluster accepts\n" +
    "only clients that log in or present a token. The password never leaves this\n" +
    "machine, because the managers receive only the data needed to verify it.",
  examples: [
    "trilog user add root --admin",
    "trilog user add shop --new-password-file shop.password",
  ],
  positionals: { name: { help: "name of the new user" } },
  flags: {
    admin: {
      type: "boolean",
      help: "make the user an administrator; the same as `trilog grant NAME admin '*'`",
    },
    ...newPasswordFlags,
    ...queueFlags,
  },
  run: addUser,
});

const list = managersCommand({
  name: "list",
  summary: "list the users and their permissions",
  examples: ["trilog user list", "trilog user list --json"],
  run: listUsers,
});

const remove = managersCommand({
  name: "remove",
  summary: "remove a user",
  details: "The user's open connections lose their permissions after a short delay. Once the\n" +
    "last user is removed, clients no longer need to log in.",
  examples: ["trilog user remove shop", "trilog user remove shop --json"],
  positionals: userName,
  run: removeUser,
});

const password = defineCommand({
  name: "password",
  summary: "change a user's password",
  details: "Users can change their own password. An administrator can change any password.",
  examples: [
    "trilog user password shop",
    "trilog user password shop --user shop --password-file old --new-password-file new",
  ],
  positionals: userName,
  flags: { ...newPasswordFlags, ...queueFlags },
  run: changePassword,
});

const key = managersCommand({
  name: "key",
  summary: "print the keys with which a user signs SQS requests",
  details: "The keys have the user's permissions. They stay the same until the user's password\n" +
    "or the cluster's token changes. Users can print their own keys, and an\n" +
    "administrator can print anyone's.",
  examples: ["trilog user key shop", "trilog user key shop --json"],
  positionals: userName,
  run: showKey,
});

export const command = defineCommand({
  name: "user",
  summary: "add, list and remove users, and change their passwords",
  details: "A new user has no permissions. `trilog grant` gives them for topics, such as\n" +
    "orders-*, and for keys of the key-value store, such as kv:app/*.",
  examples: ["trilog user add root --admin", "trilog user list"],
  subcommands: [add, list, remove, password, key],
});
