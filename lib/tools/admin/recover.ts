/** Prints what a node without its majority has, or has it go on alone. */

import type { Invocation, Words } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";
import { printResult } from "../cli/terminal.ts";
import { existingDataDirectory } from "../inspect/deno_data_directory.ts";
import { recoverNode, storedNode } from "../operations/node_recovery.ts";

export async function recoverDirectory(
  { flags, args, ...output }: Invocation<{ readonly acceptLoss: boolean }, Words<"directory">>,
): Promise<number> {
  const disk = existingDataDirectory(args.directory);
  const { object, lines } = flags.acceptLoss ? await recoverNode(disk) : storedNode(disk);
  await printResult(output, object, lines);
  return flags.acceptLoss ? exitStatus.done : exitStatus.failed;
}
