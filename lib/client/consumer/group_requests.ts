/**
 * This module routes requests about consumer groups to their coordinators. A request about many
 * groups is split by coordinator partition, and the responses are merged.
 */

import type { Clock } from "../../base/time/clock.ts";
import {
  COORDINATOR_PARTITIONS,
  COORDINATOR_TOPIC,
  deletedGroupsMethod,
  groupRequestMethod,
  kafkaGroupsMethod,
  listGroupsMethod,
  type Method,
  type Requester,
} from "../../protocol/mod.ts";
import { carrying } from "../../protocol/method.ts";
import type { RequestOptions } from "../connection/access.ts";
import {
  callCoordinatorPartition,
  type CoordinatorAccess,
  coordinatorPartitionOf,
  isCoordinatorTopicMissing,
} from "../connection/coordinators.ts";

/** Describes how to split a request about many groups and merge the responses. */
interface RequestSplitter<Request, Result> {
  /** Returns the part of the request for one coordinator partition, or null if there is none. */
  partFor(request: Request, coordinatorPartition: number): Request | null;
  merge(responses: readonly Result[], request: Request): Result;
}

const splitters = new Map<string, RequestSplitter<unknown, unknown>>();

function registerSplitter<Request, Result>(
  { name }: Method<Request, Result>,
  splitter: RequestSplitter<Request, Result>,
): void {
  splitters.set(name, splitter as RequestSplitter<unknown, unknown>);
}

function byName(left: { readonly name: string }, right: { readonly name: string }): number {
  return left.name < right.name ? -1 : 1;
}

registerSplitter(listGroupsMethod, {
  partFor: (request) => request,
  merge: (responses) => ({ groups: responses.flatMap(({ groups }) => groups).sort(byName) }),
});
registerSplitter(kafkaGroupsMethod, {
  partFor({ groups }, coordinatorPartition) {
    const selected = groups?.filter((group) =>
      coordinatorPartitionOf(group) === coordinatorPartition
    ) ?? null;
    return selected?.length === 0 ? null : { groups: selected };
  },
  merge(responses, { groups: requested }) {
    const groups = responses.flatMap(({ groups }) => groups);
    if (requested === null) return { groups: groups.sort(byName) };
    const groupsByName = new Map(groups.map((group) => [group.name, group]));
    return { groups: requested.map((name) => groupsByName.get(name)!) };
  },
});
registerSplitter(deletedGroupsMethod, {
  partFor({ groups }, coordinatorPartition) {
    const selected = groups.filter(({ group }) =>
      coordinatorPartitionOf(group) === coordinatorPartition
    );
    return selected.length === 0 ? null : { groups: selected };
  },
  merge: (responses) => ({
    neverIssued: responses.flatMap(({ neverIssued }) => neverIssued),
    groups: responses.flatMap(({ groups }) => groups),
  }),
});

/**
 * How long requests go to the managers after the coordinator partitions were found not to exist.
 */
const FALLBACK_MS = 10_000;

/**
 * Sends requests to the coordinators of groups, or to the managers if the cluster has no
 * coordinator partitions.
 */
export class GroupRequests {
  private fallbackUntilMs = -Infinity;

  constructor(private readonly clock: Clock, private readonly access: CoordinatorAccess) {}

  /**
   * Returns a sender that acts on behalf of a server's client, so that the client's permissions
   * apply.
   */
  onBehalfOf(requester: Requester): Pick<GroupRequests, "request"> {
    return {
      request: (method, request, deadlineMs) =>
        callCoordinators(this.access, method, request, { deadlineMs }, requester),
    };
  }

  /**
   * Sends a request like `Managers.request`. Do not use it for operations that the audit log
   * records.
   */
  async request<Request, Result>(
    method: Method<Request, Result>,
    request: Request,
    deadlineMs: number,
    longPollMs?: number,
  ): Promise<Result> {
    if (this.clock.monotonicMs() >= this.fallbackUntilMs) {
      try {
        return await callCoordinators(this.access, method, request, { deadlineMs }, null);
      } catch (thrown) {
        if (!isCoordinatorTopicMissing(thrown)) throw thrown;
        this.fallbackUntilMs = this.clock.monotonicMs() + FALLBACK_MS;
      }
    }
    return await this.access.managers.request(method, request, deadlineMs, longPollMs);
  }
}

/**
 * Sends an idempotent group request of the managers' protocol to the coordinators and returns the
 * response. `requester` is the client on whose behalf a manager forwards the request, or null if
 * the caller acts for itself. Missing coordinator partitions are created only for a forwarded
 * request.
 */
export async function callCoordinators<Request, Result>(
  access: CoordinatorAccess,
  method: Method<Request, Result>,
  request: Request,
  requestOptions: RequestOptions,
  requester: Requester | null,
): Promise<Result> {
  const { name } = method;
  const sendPart = async (part: Request, coordinatorPartition: number) => {
    const { maxWaitMs = 0 } = part as { readonly maxWaitMs?: number };
    const wrapped = {
      method: name,
      request: method.request.encode(part),
      asker: requester,
      maxWaitMs,
    };
    const wrapperMethod = carrying(groupRequestMethod, method);
    const response = requester === null
      ? access.partitionRequest(
        COORDINATOR_TOPIC,
        coordinatorPartition,
        wrapperMethod,
        wrapped,
        requestOptions,
      )
      : callCoordinatorPartition(
        access,
        coordinatorPartition,
        wrapperMethod,
        wrapped,
        requestOptions,
      );
    return method.answer.decode(await response, name);
  };
  const splitter = splitters.get(name) as RequestSplitter<Request, Result> | undefined;
  if (splitter === undefined) {
    return await sendPart(
      request,
      coordinatorPartitionOf((request as { readonly group: string }).group),
    );
  }
  const responses = Array.from({ length: COORDINATOR_PARTITIONS }, (_, coordinatorPartition) => {
    const part = splitter.partFor(request, coordinatorPartition);
    return part === null ? [] : [sendPart(part, coordinatorPartition)];
  }).flat();
  return splitter.merge(await Promise.all(responses), request);
}
