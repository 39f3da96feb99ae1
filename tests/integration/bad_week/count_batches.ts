/**
 * This script prints how many batches and messages of the old partition are stored in each of the given
 * directories of brokers, or null for one without a replica. It changes nothing, so they may be in use.
 */

import { DenoDisk } from "../../../lib/consensus/storage/disks/deno_disk.ts";
import { inspectDirectory } from "../../../lib/consensus/storage/recovery/inspect.ts";
import { EntryKind } from "../../../lib/consensus/raft/types.ts";
import { readReplicaManifest } from "../../../lib/broker/replicas/replica_manifest.ts";
import { decodeCommand, isBatch } from "../../../lib/partition/commands.ts";
import { readBatchHeader } from "../../../lib/protocol/batch/batch_header.ts";
import { TOPIC } from "../../../tools/bench/age/generate.ts";

function batchOf(data: Uint8Array): Uint8Array | null {
  if (isBatch(data)) return data;
  const { kind, batch } = decodeCommand(data);
  return kind === "place" || kind === "restore_at" ? batch : null;
}

function countIn(root: string): { batches: number; messages: number } | null {
  const disk = new DenoDisk(root);
  const group = inspectDirectory(disk).groups
    .find(({ directory }) => readReplicaManifest(disk, directory)?.topic === TOPIC);
  if (group === undefined) return null;
  if (group.faults.length > 0) throw new Error(`Cannot read ${root}: ${group.faults[0].problem}`);
  const count = { batches: 0, messages: 0 };
  for (const { kind, data } of group.log!.entries(0)) {
    const batch = kind === EntryKind.command ? batchOf(data) : null;
    if (batch === null) continue;
    count.batches += 1;
    count.messages += readBatchHeader(batch).count;
  }
  return count;
}

console.log(JSON.stringify(Deno.args.map(countIn)));
