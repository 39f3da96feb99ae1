/** This module declares the arguments that `trilog grant` and `trilog revoke` share. */

import { permissions } from "../../lib/protocol/mod.ts";
import { changePermission } from "../../lib/cli/user/users.ts";
import type { Command } from "../../lib/terminal/command.ts";
import { managersCommand } from "../../lib/cli/shared/managers_client.ts";

/** Declares a command that grants or revokes one permission. */
export function grantCommand(name: "grant" | "revoke", summary: string, details: string): Command {
  return managersCommand({
    name,
    summary,
    details,
    examples: [
      `trilog ${name} shop produce orders`,
      `trilog ${name} shop consume 'orders-*'`,
      `trilog ${name} shop consume 'kv:app/*'`,
    ],
    positionals: {
      name: { help: "name of the user" },
      right: { help: "the permission", choices: permissions },
      topics: {
        help: "a topic name, or a prefix followed by *; with kv: in front, keys of the store",
      },
    },
    run: (context, callManager) => changePermission(name === "grant", context, callManager),
  });
}
