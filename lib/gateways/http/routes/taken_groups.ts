/**
 * The route `take` creates a missing queue, for which it must know whether the group exists. A
 * worker that polls regularly causes only one lookup, because each of its polls proves that again.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { resolvesWithin } from "../../../base/async/retry.ts";
import { RecentMap } from "../../../base/collections/lru.ts";
import { prepareWorkerGroup } from "../../../client/queues/worker_groups.ts";
import type { WorkResponse } from "../../../protocol/mod.ts";
import type { ApiClient, Exchange } from "../exchange.ts";
import { callerClient } from "./caller_client.ts";

/** A group can be deleted through another server as soon as its polls have ended. */
const TRUST_MS = 5_000;
const METADATA_WAIT_MS = 200;
const MAX_GROUPS = 10_000;

interface Take {
  readonly topic: string;
  readonly group: string;
  readonly start?: "earliest" | "latest" | undefined;
}

export class TakenGroups {
  /** When the last poll ended. The key has a partition's id, which a new topic does not share. */
  private readonly polledAtMs = new RecentMap<string, number>(MAX_GROUPS);

  constructor(private readonly client: ApiClient) {}

  /** Calls `poll` once the group may be used. */
  async poll(
    exchange: Exchange,
    { topic, group, start }: Take,
    poll: () => Promise<WorkResponse>,
  ): Promise<WorkResponse> {
    // The coordinator refuses such a caller, who must not learn what exists.
    if (!exchange.may("consume", topic)) return await poll();
    const { client, client: { clock }, polledAtMs } = this;
    const key = `${group} ${await this.identityOf(topic)}`;
    const isKnown = clock.monotonicMs() - (polledAtMs.get(key) ?? -Infinity) < TRUST_MS;
    let warning: string | null = null;
    if (!isKnown) {
      const target = { topic, group, settings: { from: start }, fromName: "the parameter start" };
      await prepareWorkerGroup(callerClient(client, exchange), target, (text) => warning = text);
    }
    const response = await poll();
    polledAtMs.set(key, clock.monotonicMs());
    return warning === null ? response : { ...response, warning: response.warning ?? warning };
  }

  /** The metadata is usually cached. Without it, workers must still get jobs while the managers are down. */
  private async identityOf(topic: string): Promise<string> {
    const id = this.client.topic(topic).then(
      ({ partitions }) => partitions[0].raftGroupId,
      ignoreBecause("the poll reports a missing topic", topic),
    );
    return await resolvesWithin(this.client.clock, METADATA_WAIT_MS, id) ? await id : topic;
  }
}
