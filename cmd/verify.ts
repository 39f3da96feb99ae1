/** `trilog verify`: every checksum and invariant of a data directory, or what was acknowledged. */

import { TrilogError } from "../lib/base/errors.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";
import { queueFlags } from "../lib/tools/cli/common_flags.ts";
import type { FlagValues } from "../lib/tools/cli/flags.ts";
import { exitStatus } from "../lib/tools/cli/program.ts";
import { printError, type Terminal } from "../lib/tools/cli/terminal.ts";
import { counted, groupedNumber } from "../lib/tools/cli/units.ts";
import { type Fault, verifyDirectory } from "../lib/consensus/storage/inspect.ts";
import {
  checks,
  existingDataDirectory,
  faultLine,
} from "../lib/tools/inspect/deno_data_directory.ts";
import { withClient } from "../lib/tools/operations/queue_client.ts";
import { topicsOf } from "../lib/tools/receipts/topics.ts";
import { readReceipts } from "./shared/receipt_file.ts";

export const command = defineCommand({
  name: "verify",
  summary: "check a data directory, or that nothing acknowledged was lost",
  details: [
    "Prints the place of each fault, and exits with 1 if there is one. Changes nothing,",
    "and needs no lock: a directory in use may be looked at. What was written last and",
    "never synced is no fault. Damage to files that only save work, and that the next",
    "start creates again, is printed as harmless and leaves the exit status 0.",
    "With --receipts it reads the topics of a running cluster instead, and counts messages",
    "that `trilog produce --receipts FILE` was told are stored, and that are lost or changed.",
  ].join("\n"),
  examples: [
    "trilog verify ./trilog-data/b1",
    "trilog verify --json ./a1",
    "trilog verify --receipts sent.jsonl",
  ],
  positionals: {
    directory: { help: "data directory of one node", completion: "file", optional: true },
  },
  flags: {
    receipts: {
      type: "path",
      placeholder: "FILE",
      help: "check that the topics have what this file says was acknowledged",
    },
    ...queueFlags,
  },
  async run({ args, flags, json, terminal }) {
    if ((args.directory === undefined) === (flags.receipts === undefined)) {
      throw new TrilogError("usage", "Cannot verify: name a data directory, or --receipts FILE");
    }
    if (args.directory === undefined) return await verifyReceipts(flags, json, terminal);
    const found = verifyDirectory(existingDataDirectory(args.directory), checks);
    for (const fault of found) {
      await terminal.print(json ? JSON.stringify(fault) : textOf(fault));
    }
    const { length } = found.filter(({ harmless }) => !harmless);
    if (!json) {
      const count = length === 1 ? "1 fault" : `${length} faults`;
      printError(terminal, `${args.directory}: ${length === 0 ? "sound" : count}`);
    }
    return length === 0 ? exitStatus.done : exitStatus.failed;
  },
});

async function verifyReceipts(
  flags: FlagValues<typeof queueFlags> & { readonly receipts: string | undefined },
  json: boolean,
  terminal: Terminal,
): Promise<number> {
  const receipts = await readReceipts(flags.receipts!);
  const { named, ...count } = await withClient(flags, (client) => receipts.check(topicsOf(client)));
  if (json) await terminal.print(JSON.stringify({ ...count, named }));
  else {
    for (const line of named) await terminal.print(line);
    const { acknowledged, lost, changed, dropped, unfinished } = count;
    if (unfinished > 0) {
      printError(terminal, `${counted(unfinished, "receipt")} cut off, and not checked`);
    }
    const gone = dropped === 0
      ? ""
      : `; retention or compaction has dropped ${groupedNumber(dropped)}`;
    const [all, ...rest] = [acknowledged, lost, changed].map(groupedNumber);
    await terminal.print(`${rest[0]} of ${all} lost, ${rest[1]} changed${gone}`);
  }
  return count.lost + count.changed === 0 ? exitStatus.done : exitStatus.failed;
}

function textOf(fault: Fault): string {
  return fault.harmless ? `harmless: ${faultLine(fault)}` : faultLine(fault);
}
