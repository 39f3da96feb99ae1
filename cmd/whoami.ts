/** `trilog whoami`: what this client has proved to be, and what it may do. */

import { whoami } from "../lib/tools/admin/users.ts";
import { managersCommand } from "../lib/tools/operations/managers_client.ts";

export const command = managersCommand({
  name: "whoami",
  summary: "show what this client has proved to be, and what it may do",
  examples: ["trilog whoami", "trilog whoami --user shop --password-file shop.password"],
  run: whoami,
});
