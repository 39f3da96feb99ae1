/**
 * This module refuses batches under the producer id of another user. Every consumer of a topic can
 * read those ids. A forged batch could join the owner's transaction, fence its producer, or make its
 * next batch look like a duplicate.
 *
 * A transactional producer belongs to the owner of its transactional id. An idempotent producer is
 * registered nowhere, so its id belongs to the first user from whom this replica has accepted it.
 * That ends when the user may no longer produce to the topic, because a Kafka producer keeps its id
 * when its application switches to another user.
 */

import { TrilogError } from "../../base/errors.ts";
import { RecentMap } from "../../base/collections/lru.ts";
import { type Access, CLUSTER, type Principal } from "../../protocol/access/access.ts";
import { mayActAs } from "../../protocol/access/stored_owners.ts";
import {
  type BatchHeader,
  FIRST_SINGLE_BATCH_PRODUCER_ID,
  NO_PRODUCER,
} from "../../protocol/batch/batch_header.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";

const MAX_REMEMBERED = 1_000;

export class ProducerOwners {
  /** It is null in a partition that serves no users. */
  access: Access | null = null;
  private readonly users = new RecentMap<number, string>(MAX_REMEMBERED);

  constructor(private readonly partition: { readonly label: string; readonly topic: string }) {}

  /**
   * Throws `not_authorized` if a batch's producer belongs to another user. `owner` is the stored
   * owner of its transactional id, or null if it has none or the coordinator does not report it.
   */
  admit({ producerId }: BatchHeader, sender: Principal | null, owner: string | null): void {
    const { access } = this;
    if (access === null || sender?.kind !== "user") return;
    // The id of a single batch is derived from a request id, which several users may share.
    if (producerId === NO_PRODUCER || producerId >= FIRST_SINGLE_BATCH_PRODUCER_ID) return;
    const isOwn = owner === null
      ? this.isFreeFor(access, sender.name, producerId)
      : mayActAs(access, sender, owner);
    if (isOwn) return this.users.set(producerId, sender.name);
    if (access.allows(sender, "admin", CLUSTER)) return;
    const reason = `producer ${producerId} belongs to another user`;
    throw new TrilogError(
      "not_authorized",
      sentence`Cannot produce to ${partitionNoun(this.partition.label)}: ${reason}`,
    );
  }

  private isFreeFor(access: Access, sender: string, producerId: number): boolean {
    const name = this.users.get(producerId) ?? sender;
    return name === sender ||
      !access.allows({ kind: "user", name }, "produce", this.partition.topic);
  }
}
