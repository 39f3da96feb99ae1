/**
 * This script prints how many batches of the old partition are stored in each of the given
 * directories of brokers, or null for one without a replica. It changes nothing, so they may be in use.
 */

import { DenoDisk } from "../../../lib/consensus/storage/disks/deno_disk.ts";
import { inspectDirectory } from "../../../lib/consensus/storage/recovery/inspect.ts";
import { EntryKind } from "../../../lib/consensus/raft/types.ts";
import { readReplicaManifest } from "../../../lib/broker/replicas/replica_manifest.ts";
import { decodeCommand, isBatch } from "../../../lib/partition/commands.ts";
import { TOPIC } from "../../../tools/bench/age/generate.ts";

function holdsBatch(data: Uint8Array): boolean {
  if (isBatch(data)) return true;
  const { kind, batch } = decodeCommand(data);
  return kind === "place" || (kind === "restore_at" && batch !== null);
}

function countIn(root: string): number | null {
  const disk = new DenoDisk(root);
  const group = inspectDirectory(disk).groups
    .find(({ directory }) => readReplicaManifest(disk, directory)?.topic === TOPIC);
  if (group === undefined) return null;
  if (group.faults.length > 0) throw new Error(`Cannot read ${root}: ${group.faults[0].problem}`);
  let count = 0;
  for (const { kind, data } of group.log!.entries(0)) {
    if (kind === EntryKind.command && holdsBatch(data)) count += 1;
  }
  return count;
}

console.log(JSON.stringify(Deno.args.map(countIn)));
