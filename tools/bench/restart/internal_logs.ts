/** The internal logs of a server are those of its manager, its coordinators and its store. */

import { walkSync } from "@std/fs";
import { join } from "@std/path";
import { readReplicaManifest } from "../../../lib/broker/replicas/replica_manifest.ts";
import { listGroups } from "../../../lib/consensus/storage/directory/groups.ts";
import { DenoDisk } from "../../../lib/consensus/storage/disks/deno_disk.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";

/** Returns the size of all their files, including checkpoints. The server must not be running. */
export function internalLogBytes(data: string): number {
  const broker = join(data, "broker");
  const disk = new DenoDisk(broker);
  const partitions = listGroups(disk)
    .filter(({ directory }) => readReplicaManifest(disk, directory)?.topic === COORDINATOR_TOPIC)
    .map(({ directory }) => join(broker, directory));
  return [join(data, "manager", "groups"), ...partitions]
    .flatMap((directory) => [...walkSync(directory, { includeDirs: false })])
    .reduce((sum, { path }) => sum + Deno.statSync(path).size, 0);
}
