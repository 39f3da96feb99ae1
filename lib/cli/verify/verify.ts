/**
 * This module implements `trilog verify`. It checks a data directory, or checks receipts against a
 * cluster, and prints the problems.
 */

import { join } from "@std/path";
import { TrilogError } from "../../base/errors.ts";
import { faultsUnderJournal, withJournal } from "../../consensus/storage/journal/journal_view.ts";
import { type Fault, verifyDirectory } from "../../consensus/storage/recovery/inspect.ts";
import type { Invocation, OutputContext } from "../../terminal/command.ts";
import { type QueueFlags } from "../../terminal/common_flags.ts";
import { exitStatus } from "../../terminal/program.ts";
import { printError, printLines, printResults } from "../../terminal/terminal.ts";
import { counted, groupedNumber } from "../../base/text/units.ts";
import {
  checks,
  faultLine,
  serverSubdirectoriesOf,
  storedDataDirectory,
} from "../inspect/deno_data_directory.ts";
import { withClient } from "../shared/queue_client.ts";
import { readReceipts } from "./deno_receipt_file.ts";
import { topicsOf } from "./topics.ts";

type VerifyFlags = QueueFlags & { readonly receipts: string | undefined; readonly timeout: number };

export async function verify(
  { args, flags, ...output }: Invocation<VerifyFlags, { readonly directory: string | undefined }>,
): Promise<number> {
  if ((args.directory === undefined) === (flags.receipts === undefined)) {
    throw new TrilogError(
      "usage",
      "Cannot verify: give either a data directory or --receipts FILE",
    );
  }
  if (args.directory === undefined) return await verifyReceipts(flags, output);
  const faults = faultsIn(args.directory);
  await printResults(output, faults, faults.map(textOf));
  const { length } = faults.filter(({ harmless }) => !harmless);
  const count = length === 1 ? "1 fault" : `${length} faults`;
  const verdict = `${args.directory}: ${length === 0 ? "sound" : count}`;
  if (!output.json) printError(output.terminal, verdict);
  return length === 0 ? exitStatus.done : exitStatus.failed;
}

/** The paths of the faults are relative to `directory`, which may belong to a node or to a whole server. */
function faultsIn(directory: string): Fault[] {
  const parts = serverSubdirectoriesOf(directory);
  if (parts.length > 0) {
    return parts.flatMap((part) =>
      faultsIn(join(directory, part)).map((fault) => ({ ...fault, file: `${part}/${fault.file}` }))
    );
  }
  const disk = storedDataDirectory(directory);
  return [...verifyDirectory(withJournal(disk), checks), ...faultsUnderJournal(disk)];
}

async function verifyReceipts(
  flags: VerifyFlags,
  { json, terminal }: OutputContext,
): Promise<number> {
  const receipts = await readReceipts(flags.receipts!);
  const { named, ...count } = await withClient(
    flags,
    (client) => receipts.check(topicsOf(client, flags.timeout)),
    { connectMs: flags.timeout, terminal: json ? null : terminal },
  );
  if (json) await terminal.print(JSON.stringify({ ...count, named }));
  else {
    await printLines(terminal, named);
    const { acknowledged, lost, changed, dropped, unfinished } = count;
    if (unfinished > 0) {
      printError(terminal, `${counted(unfinished, "receipt")} cut off, and not checked`);
    }
    const droppedText = dropped === 0
      ? ""
      : `; retention or compaction has dropped ${groupedNumber(dropped)}`;
    const [totalText, lostText, changedText] = [acknowledged, lost, changed].map(groupedNumber);
    await terminal.print(`${lostText} of ${totalText} lost, ${changedText} changed${droppedText}`);
  }
  return count.lost + count.changed === 0 ? exitStatus.done : exitStatus.failed;
}

function textOf(fault: Fault): string {
  return fault.harmless ? `harmless: ${faultLine(fault)}` : faultLine(fault);
}
