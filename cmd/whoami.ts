/**
 * This module declares `trilog whoami`, which shows the client's authenticated identity and
 * permissions.
 */

import { whoami } from "../lib/cli/user/users.ts";
import { managersCommand } from "../lib/cli/shared/managers_client.ts";

export const command = managersCommand({
  name: "whoami",
  summary: "show who this client is authenticated as, and its permissions",
  examples: ["trilog whoami", "trilog whoami --user shop --password-file shop.password"],
  run: whoami,
});
