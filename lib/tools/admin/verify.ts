/** Checks a data directory, or receipts against the topics, and prints what is wrong. */

import { TrilogError } from "../../base/errors.ts";
import { type Fault, verifyDirectory } from "../../consensus/storage/inspect.ts";
import type { Invocation, Telling } from "../cli/command.ts";
import { type QueueFlags } from "../cli/common_flags.ts";
import { exitStatus } from "../cli/program.ts";
import { printError, printLines, printResults } from "../cli/terminal.ts";
import { counted, groupedNumber } from "../cli/units.ts";
import { checks, existingDataDirectory, faultLine } from "../inspect/deno_data_directory.ts";
import { withClient } from "../operations/queue_client.ts";
import { readReceipts } from "../receipts/deno_receipt_file.ts";
import { topicsOf } from "../receipts/topics.ts";

type VerifyFlags = QueueFlags & { readonly receipts: string | undefined; readonly timeout: number };

export async function verify(
  { args, flags, ...output }: Invocation<VerifyFlags, { readonly directory: string | undefined }>,
): Promise<number> {
  if ((args.directory === undefined) === (flags.receipts === undefined)) {
    throw new TrilogError("usage", "Cannot verify: name a data directory, or --receipts FILE");
  }
  if (args.directory === undefined) return await verifyReceipts(flags, output);
  const found = verifyDirectory(existingDataDirectory(args.directory), checks);
  await printResults(output, found, found.map(textOf));
  const { length } = found.filter(({ harmless }) => !harmless);
  const count = length === 1 ? "1 fault" : `${length} faults`;
  const verdict = `${args.directory}: ${length === 0 ? "sound" : count}`;
  if (!output.json) printError(output.terminal, verdict);
  return length === 0 ? exitStatus.done : exitStatus.failed;
}

async function verifyReceipts(flags: VerifyFlags, { json, terminal }: Telling): Promise<number> {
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
