/** This module declares `trilog revoke`, which removes a permission from a user. */

import { grantCommand } from "./shared/grants.ts";

export const command = grantCommand(
  "revoke",
  "remove a permission from a user",
  "The permission and the topics must match an earlier grant exactly. The change also applies\n" +
    "to open connections, after a short delay.",
);
