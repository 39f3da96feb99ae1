/** `trilog cluster audit`: administrative acts with their callers and outcomes. */

import { showAudit } from "../../lib/tools/admin/users.ts";
import { managersCommand } from "../../lib/tools/operations/managers_client.ts";

export const audit = managersCommand({
  name: "audit",
  summary: "show administrative acts with their callers and outcomes",
  details: "Refusals for lack of a right are among them. The managers keep the last 1,000 entries.",
  examples: ["trilog cluster audit", "trilog cluster audit --last 100 --json"],
  flags: {
    last: { type: "integer", min: 1, default: "20", help: "how many, newest last" },
  },
  run: showAudit,
});
