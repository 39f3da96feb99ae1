/** This module counts the large checkpoints that servers write, and the elections meanwhile. */

import { walkSync } from "@std/fs";
import { parseSnapshotName } from "../../lib/consensus/storage/directory/layout.ts";
import type { Client } from "../../lib/client/mod.ts";
import { clusterStatusMethod, isStorePartition } from "../../lib/protocol/mod.ts";
import { sleep } from "../harness/harness.ts";

/** The managers learn of a new term with the next heartbeat. */
const HEARTBEATS_MS = 2_500;

/** Returns the sum of the terms of the queue's partitions, and the term of the store. */
export async function terms(client: Client): Promise<{ queue: number; store: number }> {
  await sleep(HEARTBEATS_MS);
  const request = { consistency: "linearizable" } as const;
  const { partitions } = await client.managers.request(clusterStatusMethod, request, 10_000);
  const sum = (some: typeof partitions) => some.reduce((all, one) => all + one.leaderTerm, 0);
  const store = sum(partitions.filter(isStorePartition));
  return { queue: sum(partitions) - store, store };
}

/** Counts the distinct complete checkpoints of at least `minBytes` that have appeared in a directory. */
export class Checkpoints {
  private readonly files = new Set<string>();

  constructor(private readonly directory: string, private readonly minBytes: number) {}

  count(): number {
    try {
      for (const { name, path } of walkSync(this.directory, { includeDirs: false })) {
        // A checkpoint gets its final name, which contains its log index, only when it is complete.
        if (parseSnapshotName(name) === null) continue;
        if (Deno.statSync(path).size >= this.minBytes) this.files.add(path);
      }
    } catch (thrown) {
      // The server has just deleted a file. The next count sees the remaining ones.
      if (!(thrown instanceof Deno.errors.NotFound)) throw thrown;
    }
    return this.files.size;
  }
}
