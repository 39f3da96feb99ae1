/** `trilog cluster level`: what the servers of a cluster agree on, and who keeps it from more. */

import { showLevel } from "../../lib/tools/admin/level.ts";
import { managersCommand } from "../../lib/tools/operations/managers_client.ts";

export const level = managersCommand({
  name: "level",
  summary: "what the servers agree on, and who is missing for more",
  details:
    "A cluster of servers of several releases does what all of them know: its level. It rises\n" +
    "by itself when every server has been connected for an hour and knows a higher one, or at\n" +
    "once with --raise. After that an older trilog does not start on its data any more.\n" +
    "--bootstrap may also name a node of a bank or a store.",
  examples: [
    "trilog cluster level",
    "trilog cluster level --raise",
    "trilog cluster level --bootstrap 127.0.0.1:7001",
  ],
  flags: { raise: { type: "boolean", help: "raise it now, or say who is missing" } },
  run: showLevel,
});
