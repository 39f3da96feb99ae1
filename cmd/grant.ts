/** This module declares `trilog grant`, which gives a user a permission. */

import { grantCommand } from "./shared/grants.ts";

export const command = grantCommand(
  "grant",
  "give a user a permission on topics or keys",
  "The permissions are:\n" + "  produce  append messages\n" +
    "  inspect  read work groups and the state of their jobs, but no message\n" +
    "  consume  inspect, and read messages, commit offsets and join groups\n" +
    "  admin    produce and consume, and create, alter and delete topics\n" + "\n" +
    "kv:app/* names the keys of the key-value store that start with app/, and kv:app/mode\n" +
    "names one key. produce writes them, consume reads them, and admin does both. produce and\n" +
    "consume on '*' cover no keys.\n" + "\n" +
    "A user with admin on '*' is an administrator of the whole cluster.",
);
