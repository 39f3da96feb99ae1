/** Prints the managers' record of administrative acts. */

import { auditMethod } from "../../queue/protocol/mod.ts";
import type { Invocation } from "../cli/command.ts";
import { tableLines } from "../cli/table.ts";
import { printLines } from "../cli/terminal.ts";
import type { Ask } from "../operations/managers_client.ts";

interface AuditFlags {
  readonly last: number;
}

export async function showAudit(
  { flags, json, terminal }: Invocation<AuditFlags>,
  ask: Ask,
): Promise<void> {
  const { entries } = await ask(auditMethod, { consistency: "linearizable" });
  const shown = entries.slice(-flags.last)
    .map(({ timeMs, ...entry }) => ({ time: new Date(timeMs).toISOString(), ...entry }));
  const lines = json
    ? shown.map((entry) => JSON.stringify(entry))
    : tableLines(["TIME", "WHO", "FROM", "ACT", "OUTCOME"], shown.map(Object.values));
  await printLines(terminal, lines);
}
