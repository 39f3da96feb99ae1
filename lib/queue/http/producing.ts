/** Routes of producers. */

import { utf8 } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { RecentMap } from "../../base/lru.ts";
import { sendOneMessage } from "../client/one_message.ts";
import { forgetMethod } from "../protocol/mod.ts";
import type { Exchange, Queue } from "./exchange.ts";
import { RequestHash } from "./identities.ts";
import { success } from "./message.ts";
import { type Registered, type Registrations } from "./registrations.ts";

export function producerHandlers(queue: Queue, registrations: Registrations) {
  /** Partition of each producer's last message without a request id. */
  const lastPartitions = new RecentMap<number, number>(limits.registeredProducers);
  /**
   * With a request id a pure function of it, so that its repeat meets the partition that remembers
   * it, even if the topic has got more partitions in between; else round robin.
   */
  const choose = (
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
      const { parameters, leftMs } = exchange;
      const value = utf8(parameters.text("message"));
      const wanted = parameters.optionalWhole("partition");
      const requestId = parameters.requestId();
      if (value.length > limits.messageBytes) {
        const state = `${value.length} bytes exceed the limit of ${limits.messageBytes}`;
        throw new TrilogError("message_too_large", `Cannot produce message: ${state}`);
      }
      return await registrations.use(exchange, "producer", async (producer) => {
        // A repeat of our own making is recognised in any case, one of the client's only by its id.
        const unique = requestId ?? `own ${queue.newRequestId()}`;
        const hash = new RequestHash("produce", producer.id, requestId === null ? 0 : 1, unique);
        const partition = wanted ?? choose(producer, requestId === null ? null : hash);
        const { topic } = producer;
        const pin = producer.pinOf(partition);
        const sent = sendOneMessage(
          queue,
          topic,
          partition,
          { value },
          hash.number52,
          leftMs(),
          pin,
        );
        return success({ partition, offset: (await sent).offset });
      });
    },
    async "DELETE /producer"({ parameters, managers, leftMs }: Exchange) {
      const id = parameters.whole("producer_id", "id");
      const request = { requestId: queue.newRequestId(), kind: "producer", id } as const;
      await managers.request(forgetMethod, request, leftMs());
      await registrations.outlived();
      return success({ message: `Producer ${id} deleted` });
    },
  };
}
