/** Prints the managers' record of administrative acts. */

import { auditMethod } from "../../queue/protocol/mod.ts";
import type { Invocation } from "../cli/command.ts";
import { tableLines } from "../cli/table.ts";
import { printResults } from "../cli/terminal.ts";
import type { Ask } from "../operations/managers_client.ts";

export async function showAudit(
  { flags, ...output }: Invocation<{ readonly last: number }>,
  ask: Ask,
): Promise<void> {
  const { entries } = await ask(auditMethod, { consistency: "linearizable" });
  const shown = entries.slice(-flags.last)
    .map(({ timeMs, ...entry }) => ({ time: new Date(timeMs).toISOString(), ...entry }));
  const titles = ["TIME", "WHO", "FROM", "ACT", "OUTCOME"];
  await printResults(output, shown, tableLines(titles, shown.map(Object.values)));
}
