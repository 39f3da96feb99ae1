/**
 * `trilog cluster add-manager`, `replace-manager`, `remove-manager`: the managers, changed live.
 */

import { admitManager, dismissManager, exchangeManager } from "../../lib/tools/admin/managers.ts";
import { managersCommand } from "../../lib/tools/operations/managers_client.ts";

const newArgument = { manager: { help: "NEW=HOST:PORT of a manager that was never one before" } };

const addManager = managersCommand({
  name: "add-manager",
  summary: "add a manager",
  details:
    "Start it with an empty data directory and --peers naming the others and itself, before\n" +
    "or after this. It votes as soon as it has caught up. Ctrl-C ends the waiting only.",
  examples: [
    "trilog cluster add-manager m4=127.0.0.1:9004",
    "trilog cluster add-manager m4=127.0.0.1:9004 --json",
  ],
  interruption: "graceful",
  positionals: newArgument,
  run: admitManager,
});

const replaceManager = managersCommand({
  name: "replace-manager",
  summary: "put a new manager in the place of another, dead or alive",
  details: "Start the new one with an empty data directory and --peers naming the others and\n" +
    "itself, before or after this. When it has caught up and votes, the old one is removed;\n" +
    "if it still runs, it ends. Ctrl-C leaves it where it is; the same command again goes\n" +
    "on. The new one must not be a manager already.",
  examples: [
    "trilog cluster replace-manager m1 m4=127.0.0.1:9004",
    "trilog cluster replace-manager m1 m4=127.0.0.1:9004 --json",
  ],
  interruption: "graceful",
  positionals: {
    old: { help: "name of the manager that leaves", completion: "manager" },
    ...newArgument,
  },
  run: exchangeManager,
});

const removeManager = managersCommand({
  name: "remove-manager",
  summary: "remove a manager, such as from five to three",
  details: "The managers that stay must have a majority that is alive. The removed one ends if\n" +
    "it runs. Ctrl-C ends the waiting only.",
  examples: ["trilog cluster remove-manager m5", "trilog cluster remove-manager m5 --json"],
  interruption: "graceful",
  positionals: { manager: { help: "name of the manager that leaves" } },
  run: dismissManager,
});

export const managerCommands = [addManager, replaceManager, removeManager];
