/** `trilog recover` on the directory of a lone `trilog server` makes its next start treat it as a copy. */

import { join } from "@std/path";
import { COPY_JUMP_LEVEL } from "../../base/levels.ts";
import { DenoDisk } from "../../consensus/storage/disks/deno_disk.ts";
import { COPY_CONSEQUENCES } from "../../protocol/cluster/copy_consequences.ts";
import { readLoneServer, recoverLoneServer } from "../../server/copies/copy_recovery.ts";
import { exitStatus } from "../../terminal/program.ts";
import { printResult } from "../../terminal/terminal.ts";
import { hasIdentity } from "../inspect/deno_data_directory.ts";

export function isServerDirectory(directory: string): boolean {
  return !hasIdentity(directory) && hasIdentity(join(directory, "manager"));
}

export async function recoverServer(
  directory: string,
  acceptLoss: boolean,
  output: Parameters<typeof printResult>[0],
): Promise<number> {
  const disk = new DenoDisk(join(directory, "manager"));
  const { name, level } = acceptLoss ? await recoverLoneServer(disk) : readLoneServer(disk);
  const start = acceptLoss ? "its next start" : "after --accept-loss, its next start";
  const rise =
    `${start} also raises the feature level from ${level} to ${COPY_JUMP_LEVEL}, which ` +
    "earlier releases cannot run";
  await printResult(output, { name, level, isMarkedAsCopied: acceptLoss }, [
    `${name} is the only server of its cluster`,
    `${start} makes the data consistent, and skips the offsets and tokens that may have been used`,
    ...level < COPY_JUMP_LEVEL ? [rise] : [],
    COPY_CONSEQUENCES,
    ...acceptLoss ? [] : ["nothing was changed"],
  ]);
  return acceptLoss ? exitStatus.done : exitStatus.failed;
}
