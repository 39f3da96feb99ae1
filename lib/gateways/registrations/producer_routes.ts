/** This module implements the HTTP routes of producers. */

import { utf8 } from "../../base/encoding/bytes.ts";
import { limits } from "../../base/limits.ts";
import { RecentMap } from "../../base/collections/lru.ts";
import { sendOneMessage } from "../../client/producer/one_message.ts";
import { unregisterMethod } from "../../protocol/registrations/manager_methods.ts";
import type { ApiClient, Exchange } from "../http/exchange.ts";
import { RequestHash } from "../http/routes/identities.ts";
import { success } from "../http/message.ts";
import { type Registered, type Registrations } from "./cache.ts";

export function producerHandlers(client: ApiClient, registrations: Registrations) {
  /** The partition of each producer's last message without a request id. */
  const lastPartitions = new RecentMap<number, number>(limits.registeredProducers);
  /**
   * Chooses a partition. With a request id, the choice depends only on that id, so a retry reaches
   * the same partition even if partitions have been added. Without a request id, the partitions are
   * used in turn.
   */
  const choosePartition = (
    { id, partitions, registeredPartitions }: Registered,
    hash: RequestHash | null,
  ) => {
    if (hash !== null) return hash.below(registeredPartitions);
    const partition = ((lastPartitions.get(id) ?? -1) + 1) % partitions;
    lastPartitions.set(id, partition);
    return partition;
  };
  return {
    "POST /producer/register": (exchange: Exchange) => registrations.register(exchange, "producer"),
    async "POST /producer/produce"(exchange: Exchange) {
      const { parameters, remainingMs } = exchange;
      const value = utf8(parameters.text("message"));
      const requestedPartition = parameters.optionalWhole("partition");
      const requestId = parameters.requestId();
      return await registrations.use(exchange, "producer", async (producer) => {
        // This server's own retries are always deduplicated. The client's retries are deduplicated
        // only if they have a request id.
        const uniqueId = requestId ?? `own ${client.newRequestId()}`;
        const hash = new RequestHash("produce", producer.id, requestId === null ? 0 : 1, uniqueId);
        const partition = requestedPartition ??
          choosePartition(producer, requestId === null ? null : hash);
        const { topic } = producer;
        const pin = producer.pinOf(partition);
        const result = sendOneMessage(
          client,
          topic,
          partition,
          { value },
          hash.number52,
          remainingMs(),
          pin,
          exchange.received,
        );
        return success({ partition, offset: (await result).offset });
      });
    },
    async "DELETE /producer"({ parameters, managers, remainingMs }: Exchange) {
      const id = parameters.whole("producer_id", "id");
      const request = { requestId: client.newRequestId(), kind: "producer", id } as const;
      await managers.request(unregisterMethod, request, remainingMs());
      await registrations.waitForCacheExpiry();
      return success({ message: `Producer ${id} deleted` });
    },
  };
}
