/** The form that `trilog grant` and `trilog revoke` share. */

import { rights } from "../../lib/queue/protocol/mod.ts";
import { changeRight } from "../../lib/tools/admin/users.ts";
import type { Command } from "../../lib/tools/cli/command.ts";
import { managersCommand } from "../../lib/tools/operations/managers_client.ts";

/** A command that gives or takes one right. */
export function grantCommand(name: "grant" | "revoke", summary: string, details: string): Command {
  return managersCommand({
    name,
    summary,
    details,
    examples: [`trilog ${name} shop produce orders`, `trilog ${name} shop consume 'orders-*'`],
    positionals: {
      name: { help: "the user" },
      right: { help: "produce, consume or admin", choices: rights },
      topics: { help: "a topic, or the beginning of names and *" },
    },
    run: (context, ask) => changeRight(name === "grant", context, ask),
  });
}
