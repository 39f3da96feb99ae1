/**
 * This module passes each request for a partition to its handler. It finds the replica, checks the
 * caller's permission, and quarantines a replica that turns out to be corrupt.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Call, RpcServer } from "../../consensus/net/rpc.ts";
import { type Access, CLUSTER } from "../../protocol/access/access.ts";
import type { PartitionRequest } from "../../client/connection/access.ts";
import { serve } from "../../protocol/calls.ts";
import { internalTopicError, type Method } from "../../protocol/mod.ts";
import type { Permission } from "../../protocol/users.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";
import type { ReplicaClass, ReplicaLookup } from "../replicas/replica_lookup.ts";
import { ServedPartition } from "../served_partition.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";

export class PartitionRouter {
  constructor(
    private readonly rpc: RpcServer,
    private readonly access: Access,
    private readonly replicas: ReplicaLookup,
    private readonly quarantine: (group: string, error: TrilogError) => void,
  ) {}

  /**
   * Registers the handler of a method that addresses one message partition by Raft group id and
   * epoch. The caller must have the permission `permission` for the partition's topic.
   */
  handle<Request extends PartitionRequest, Reply>(
    method: Method<Request, Reply>,
    permission: Permission,
    run: (partition: ServedPartition, request: Request, call: Call) => Promise<Reply>,
  ): void {
    this.handleIn(ServedPartition, method, permission, (partition, request, call) => {
      if (partition.holdsValues) throw internalTopicError();
      return run(partition, request, call);
    });
  }

  /**
   * Registers the handler of a method that addresses a value partition. Only servers may call it, or
   * the administrators of the cluster if it belongs to a backup.
   */
  handleForValues<Request extends PartitionRequest, Reply>(
    method: Method<Request, Reply>,
    run: (partition: ServedPartition, request: Request) => Promise<Reply>,
    callers: "peers" | "administrators" = "peers",
  ): void {
    serve(this.rpc, method, async (request, call: Call) => {
      if (callers === "administrators") this.access.authorize(call.principal, "admin", CLUSTER);
      const partition = this.replicas.requireReplica(
        request.raftGroupId,
        request.epoch,
        ServedPartition,
      );
      if (!partition.holdsValues) {
        throw new TrilogError(
          "invalid_argument",
          sentence`Cannot use ${partitionNoun(partition.label)}: it holds no values`,
        );
      }
      try {
        return await run(partition, request);
      } catch (thrown) {
        throw this.quarantineIfCorrupt(partition, thrown);
      }
    }, callers === "peers" ? callers : undefined);
  }

  /** Does the same as {@link handle} for the replicas of the class `kind`. */
  handleIn<Served extends ServedReplica, Request extends PartitionRequest, Reply>(
    kind: ReplicaClass<Served>,
    method: Method<Request, Reply>,
    permission: Permission,
    run: (servedReplica: Served, request: Request, call: Call) => Promise<Reply>,
  ): void {
    serve(this.rpc, method, async (request, call: Call) => {
      const partition = this.replicas.requireReplica(request.raftGroupId, request.epoch, kind);
      // Consumers ask for offsets first, so a refusal names the permission that they need.
      if (
        permission === "inspect" && !this.access.allows(call.principal, permission, partition.topic)
      ) {
        this.access.authorize(call.principal, "consume", partition.topic);
      }
      this.access.authorize(call.principal, permission, partition.topic);
      try {
        const response = await run(partition, request, call);
        // A read may have waited for messages, and the permission may have been revoked meanwhile.
        // A write is acknowledged regardless, because it has already taken effect.
        if (method.isRead) this.access.authorize(call.principal, permission, partition.topic);
        return response;
      } catch (thrown) {
        throw this.quarantineIfCorrupt(partition, thrown);
      }
    });
  }

  private quarantineIfCorrupt(partition: ServedReplica, thrown: unknown): unknown {
    if (!(thrown instanceof TrilogError) || thrown.code !== "corrupt") return thrown;
    this.quarantine(partition.replica.group, thrown);
    const message = sentence`Cannot serve ${
      partitionNoun(partition.label)
    }: its replica on this broker is corrupt`;
    return new TrilogError("unknown_group", message, { cause: thrown });
  }
}
