/** This module declares `trilog grant`, which gives a user a permission. */

import { grantCommand } from "./shared/grants.ts";

export const command = grantCommand(
  "grant",
  "give a user a permission on topics",
  "The permissions are:\n" + "  produce  append messages\n" +
    "  consume  read messages, commit offsets and join groups\n" +
    "  admin    produce and consume, and create, alter and delete topics\n" + "\n" +
    "A user with admin on '*' is an administrator of the whole cluster.",
);
