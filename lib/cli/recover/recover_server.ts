/** `trilog recover` on the directory of a lone `trilog server` makes its next start treat it as a copy. */

import { join } from "@std/path";
import { shellWord } from "../../base/text/shell_words.ts";
import { DenoDisk } from "../../consensus/storage/disks/deno_disk.ts";
import { COPY_CONSEQUENCES } from "../../protocol/cluster/copy_consequences.ts";
import { readLoneServer, recoverLoneServer } from "../../server/copies/copy_recovery.ts";
import { exitStatus } from "../../terminal/program.ts";
import { printResult } from "../../terminal/terminal.ts";
import { hasIdentity } from "../inspect/deno_data_directory.ts";

export function isServerDirectory(directory: string): boolean {
  return !hasIdentity(directory) && hasIdentity(join(directory, "manager"));
}

/** The recovery of a lone server's `manager` alone leaves a copy inconsistent, so these lines say so. */
export function loneServerLines(directory: string, members: readonly string[]): string[] {
  const parent = join(directory, "..");
  if (members.length !== 1 || !isServerDirectory(parent)) return [];
  return [
    "if this server is alone and its data is a copy or a snapshot, only this command makes it " +
    `consistent: trilog recover ${shellWord(parent)} --accept-loss`,
  ];
}

export async function recoverServer(
  directory: string,
  acceptLoss: boolean,
  output: Parameters<typeof printResult>[0],
): Promise<number> {
  const manager = join(directory, "manager");
  const disk = new DenoDisk(manager);
  const { name, level } = acceptLoss ? await recoverLoneServer(disk) : readLoneServer(disk);
  const start = acceptLoss ? "its next start" : "after --accept-loss, its next start";
  await printResult(output, { name, level, isMarkedAsCopied: acceptLoss }, [
    `${name} is the only server of its cluster`,
    `${start} makes the data consistent, and skips the offsets and tokens that may have been used`,
    COPY_CONSEQUENCES,
    ...acceptLoss ? [] : ["nothing was changed"],
  ]);
  return acceptLoss ? exitStatus.done : exitStatus.failed;
}
