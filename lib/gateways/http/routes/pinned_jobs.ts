/**
 * This module lets an HTTP caller pin an address to its partition, because a later topic of the same
 * name reuses the address.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { type JobTarget, targetOf } from "../../../client/jobs/job_status_reader.ts";
import type { ApiClient, Exchange } from "../exchange.ts";
import { type JsonFields, requestError } from "../message.ts";

export function wantsPins({ headers }: Exchange): boolean {
  return headers["trilog-pin"] === "true";
}

/** Returns the field that pins the jobs that have just been stored. */
export async function pinFields(
  client: ApiClient,
  topic: string,
): Promise<(partition: number) => JsonFields> {
  const metadata = await client.topic(topic).catch(
    ignoreBecause("the jobs are stored, so the request must succeed", null),
  );
  return (partition) => {
    const id = metadata?.partitions[partition]?.raftGroupId;
    return id === undefined ? {} : { partition_id: id };
  };
}

export function pinnedTargetOf({ headers }: Exchange, address?: string, id?: string): JobTarget {
  const target = targetOf(address ?? { id: id! });
  const raftGroupId = headers["trilog-partition-id"]?.toString();
  if (raftGroupId === undefined) return target;
  if (target.address === null || !/^[\w/]{1,64}$/.test(raftGroupId)) {
    const reason = "the header trilog-partition-id needs an address and that job's partition_id";
    throw requestError("invalid_argument", reason);
  }
  return { ...target, address: { ...target.address, raftGroupId } };
}
