/**
 * This module notices when a partition's table of request ids or of producers is full. A plan may
 * lower them to a few entries. Each dead letter takes a request id, and each process a producer.
 */

import { toTrilogError } from "../../../base/errors.ts";
import { DEFAULT_LIMITS } from "../../../base/server_limits.ts";
import { ServedPartition } from "../../../queue/broker/served_partition.ts";
import { maxProducersOf } from "../../../queue/partition/producers.ts";
import type { MessageSource } from "../../../queue/coordinator/work_groups/message_source.ts";
import type { MixWorld } from "./world.ts";

export class RequestLimitWatch {
  /** The last time at which a full table refused a dead letter, which no client's call shows. */
  letterRefusedMs = -Infinity;

  constructor(private readonly world: MixWorld) {
    world.deployment.observeMessages = (source) => this.tap(source);
  }

  /** Returns whether a full table has refused a call of a client since then. */
  hasRefusedCall(fromMs: number): boolean {
    return this.world.history.calls.some(({ endMs, error }) =>
      endMs >= fromMs && error !== undefined && isTableFull(error)
    );
  }

  get refusesProducers(): boolean {
    const { plan, memberBrokers } = this.world;
    const maxProducers = maxProducersOf({ ...DEFAULT_LIMITS, ...plan.cluster.limits });
    return memberBrokers.flatMap(({ broker }) => [...broker?.hosting.served() ?? []])
      .filter((served) => served instanceof ServedPartition)
      .some(({ machine }) => machine.senderCounts.producers >= maxProducers);
  }

  private tap(source: MessageSource): void {
    const send = source.sendDeadLetter.bind(source);
    source.sendDeadLetter = (...given) => {
      // The coordinator gets the original promise, so that watching does not change the run.
      const sending = send(...given);
      sending.catch((thrown) => {
        if (isTableFull(toTrilogError(thrown))) this.letterRefusedMs = this.world.nowMs;
      });
      return sending;
    };
  }
}

function isTableFull({ message }: { readonly message: string }): boolean {
  return message.includes("must remember them");
}
