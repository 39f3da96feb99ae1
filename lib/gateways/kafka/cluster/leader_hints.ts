/**
 * This module adds leader hints (KIP-951) to Produce and Fetch responses. A client that has asked
 * the wrong broker then retries at the leader at once, instead of pausing and refreshing its
 * metadata. A hint is given only if the local replica follows a leader that this broker can reach,
 * because a hint at a dead leader would delay the client longer than no hint.
 */

import type { ClusterView } from "./cluster_view.ts";
import type { Handler, RequestContext } from "../dispatcher.ts";
import { kafkaError } from "../wire/error_codes.ts";
import type { KafkaHost } from "../host.ts";
import { findName } from "../produce/producing.ts";
import { NO_UUID } from "../wire/schema.ts";

const FIRST_PRODUCE_VERSION = 10;
const FIRST_FETCH_VERSION = 16;

type LeaderSource = Pick<ClusterView, "cachedNode">;
type Endpoint = NonNullable<ReturnType<LeaderSource["cachedNode"]>>;

function needsHint({ errorCode }: { readonly errorCode: number }): boolean {
  return errorCode === kafkaError.notLeaderOrFollower || errorCode === kafkaError.fencedLeaderEpoch;
}

/** Collects the hints of one response, and the addresses of the brokers that they name. */
class LeaderHints {
  private readonly nodes = new Map<number, Endpoint>();

  constructor(
    private readonly host: KafkaHost,
    private readonly view: LeaderSource,
    private readonly context: RequestContext,
  ) {}

  get endpoints(): { nodeEndpoints?: Endpoint[] } {
    return this.nodes.size === 0 ? {} : { nodeEndpoints: [...this.nodes.values()] };
  }

  /** Returns the response for a partition, with a hint if it needs one and the leader is known. */
  add<Response extends { readonly errorCode: number }>(
    response: Response,
    { name = "", topicId = NO_UUID }: { name?: string | undefined; topicId?: string | undefined },
    index: number,
  ): Response {
    const { host, view } = this;
    const topic = needsHint(response) ? findName(host, { name, topicId }, index) : undefined;
    const replica = topic === undefined ? undefined : host.served(topic, index)?.replica;
    const leader = replica?.raft.leader ?? null;
    if (replica === undefined || leader === null) return response;
    // A leader that cannot serve yet must not make the client retry without a pause.
    const isUseful = replica.isLeader
      ? response.errorCode === kafkaError.fencedLeaderEpoch
      : host.hasConnection(leader);
    const node = isUseful ? view.cachedNode(leader, this.context.peer.origin) : undefined;
    if (node === undefined) return response;
    this.nodes.set(node.nodeId, node);
    return {
      ...response,
      currentLeader: { leaderId: node.nodeId, leaderEpoch: replica.raft.term },
    };
  }
}

export function withProduceHints(
  host: KafkaHost,
  view: LeaderSource,
  produce: Handler<"Produce">,
): Handler<"Produce"> {
  return async (request, context) => {
    const response = await produce(request, context);
    if (response === null || context.version < FIRST_PRODUCE_VERSION) return response;
    if (!response.responses.some((topic) => topic.partitionResponses.some(needsHint))) {
      return response;
    }
    const hints = new LeaderHints(host, view, context);
    const responses = response.responses.map((topic) => ({
      ...topic,
      partitionResponses: topic.partitionResponses.map((one) => hints.add(one, topic, one.index)),
    }));
    return { ...response, responses, ...hints.endpoints };
  };
}

export function withFetchHints(
  host: KafkaHost,
  view: LeaderSource,
  fetch: Handler<"Fetch">,
): Handler<"Fetch"> {
  return async (request, context) => {
    const response = await fetch(request, context);
    if (response === null || context.version < FIRST_FETCH_VERSION) return response;
    if (!response.responses.some((topic) => topic.partitions.some(needsHint))) return response;
    const hints = new LeaderHints(host, view, context);
    const responses = response.responses.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((one) => hints.add(one, topic, one.partitionIndex)),
    }));
    return { ...response, responses, ...hints.endpoints };
  };
}
