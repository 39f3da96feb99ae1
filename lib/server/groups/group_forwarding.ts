/**
 * The managers forward group requests to the coordinator partitions. Clients send them here while
 * those partitions do not exist, and always if the audit log must record the request.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { principalName } from "../../protocol/access/access.ts";
import { requesterOf } from "../../protocol/access/delegation.ts";
import { callCoordinators } from "../../client/consumer/group_requests.ts";
import type {
  GroupContext,
  GroupLeadership,
  ServeGroups,
} from "../../coordinator/consumer_groups/context.ts";
import type { AnyCommand } from "../../manager/metadata/command.ts";
import { deleteGroup } from "../../manager/metadata/groups/group_removal.ts";
import { reserveGeneration } from "../../manager/metadata/groups/groups.ts";
import { type MetadataState } from "../../manager/metadata/state.ts";
import {
  COORDINATOR_TOPIC,
  deleteGroupMethod,
  type GroupAssignment,
  groupHeartbeatMethod,
  type GroupHeartbeatRequest,
  type Method,
  reserveGenerationMethod,
} from "../../protocol/mod.ts";
import { requireLogin, serve } from "../../protocol/calls.ts";
import { STARTED } from "../../protocol/users.ts";
import type { ExtensionContext } from "../../manager/extension.ts";
import { RESPONSE_MARGIN_MS } from "../../manager/leadership.ts";

/** The commands that are recorded in the audit log, by method name. */
const auditedCommands: ReadonlyMap<string, AnyCommand> = new Map<string, AnyCommand>([
  [deleteGroupMethod.name, deleteGroup],
  [reserveGenerationMethod.name, reserveGeneration],
]);

export class GroupForwarder {
  constructor(private readonly options: ExtensionContext) {}

  /** Returns the context in which the group coordinators run on this manager. */
  newContext(): GroupContext {
    const { machine, clock, logger } = this.options;
    return {
      machine,
      clock,
      logger,
      leadership: this.newLeadership(),
      serve: this.serve,
      isWorkGroup: () => false,
      canReceiveHeartbeats: () => true,
      refreshTopics: () => Promise.resolve(),
    };
  }

  /** Returns a leadership without a term, so that the manager's coordinators change no group. */
  private newLeadership(): GroupLeadership {
    const { leadership, machine } = this.options;
    return {
      term: null,
      onChange: () => {},
      require: (operation) => {
        leadership.require(operation);
        // A request that has been waiting must not be answered from a state that is out of date.
        if (!machine.state.topics.has(COORDINATOR_TOPIC)) return;
        const reason = "groups have moved from the managers to the coordinator partitions";
        throw new TrilogError("unavailable", `Cannot ${operation}: ${reason}`);
      },
      run: (...args) => leadership.run(...args),
      barrier: (...args) => leadership.barrier(...args),
      awaitCurrentUsers: (call) => leadership.awaitCurrentUsers(call),
      logTimeMs: () => leadership.logTimeMs(),
      corrected: (timestampMs) => leadership.corrected(timestampMs),
    };
  }

  private readonly serve: ServeGroups = (method, run, reach) => {
    serve(
      this.options.rpc,
      method,
      (request, call: Call) => this.answer(method, run, request, call),
      reach,
    );
  };

  /** An async function would keep the request in memory during a long poll. */
  private answer<Request, Reply>(
    method: Method<Request, Reply>,
    run: (request: Request, call: Call) => Promise<Reply>,
    request: Request,
    call: Call,
  ): Promise<Reply> {
    const { machine, leadership } = this.options;
    // Forwarding without a read barrier keeps sessions alive even if the managers have no majority.
    const canForwardNow = !auditedCommands.has(method.name) &&
      (!method.isRead || machine.state.topics.has(COORDINATOR_TOPIC));
    if (canForwardNow) return this.forward(method, request, call);
    return leadership.barrier()
      .then(() => {
        requireLogin(call);
        return this.canAnswerLocally(method, request);
      })
      .then((isLocal) => isLocal ? run(request, call) : this.forward(method, request, call));
  }

  /**
   * Returns whether this manager can answer the request itself. The manager can answer a read if no
   * coordinator partition exists yet. It can answer a retry if it has stored the response to the
   * first attempt.
   */
  private canAnswerLocally<Request>({ name, isRead }: Method<Request, unknown>, request: Request) {
    const { topics, requests } = this.options.machine.state;
    if (isRead === true) return !topics.has(COORDINATOR_TOPIC);
    const { requestId } = request as { readonly requestId?: string };
    return requests.get(requestId ?? "")?.command === auditedCommands.get(name)!.name;
  }

  private forward<Request, Reply>(
    method: Method<Request, Reply>,
    request: Request,
    call: Call,
  ): Promise<Reply> {
    const { coordinatorPartitions, gate } = this.options;
    if (coordinatorPartitions === null) {
      const reason = "this manager has no connection to the group's coordinator";
      throw new TrilogError("unavailable", `Cannot forward group request: ${reason}`);
    }
    const { principal, from } = call;
    const recordOutcome = this.auditRecorder(method, request, call);
    const send = (part: Request) => {
      const bounds = {
        deadlineMs: Math.max(1, call.deadlineMs - RESPONSE_MARGIN_MS),
        signal: call.signal,
        origin: call.received,
      };
      return callCoordinators(
        coordinatorPartitions,
        method,
        part,
        bounds,
        requesterOf(principal, from),
      );
    };
    return forwardInParts(method, request, send).then(async (response) => {
      // The caller of a reservation has yet to store the offsets.
      await recordOutcome?.(method.name === reserveGenerationMethod.name ? STARTED : "done");
      return response;
    }, async (thrown) => {
      const { code, retryable } = toTrilogError(thrown);
      const isDenied = code === "not_authorized" || code === "unauthorized";
      if (isDenied) {
        gate.recordDenial({ who: principalName(principal), from, act: method.name, outcome: code });
      } else if (!retryable) await recordOutcome?.(code);
      throw thrown;
    });
  }

  /**
   * Returns a function that records the outcome of an administrative operation in the audit log, or
   * null for other requests. If the client retries, each outcome is recorded only once.
   */
  private auditRecorder<Request>(
    { name }: Method<Request, unknown>,
    request: Request,
    call: Call,
  ): ((outcome: string) => Promise<unknown>) | null {
    const { leadership, machine } = this.options;
    const operation = call.principal.kind === "peer"
      ? null
      : auditedCommands.get(name)?.audit?.(request, machine.state as MetadataState) ?? null;
    if (operation === null) return null;
    const { requestId } = request as { readonly requestId: string };
    return (outcome) => leadership.recordInAuditLog(call, operation, outcome, requestId);
  }
}

/**
 * Forwards a request. A group member's heartbeat may list partitions that the member has released
 * (stopped consuming). Such a heartbeat is split into an immediate request with that list and a
 * long poll without it, so that thousands of partitions are not kept in memory during the poll.
 */
function forwardInParts<Request, Reply>(
  { name }: Method<Request, Reply>,
  request: Request,
  send: (part: Request) => Promise<Reply>,
): Promise<Reply> {
  const heartbeat = request as unknown as GroupHeartbeatRequest;
  if (name !== groupHeartbeatMethod.name || heartbeat.released.length === 0) return send(request);
  const longPoll = { ...heartbeat, released: [] };
  // A partition that the member lists several times is forwarded only once.
  const distinct = new Map(
    heartbeat.released.map((release) => [`${release.raftGroupId} ${release.generation}`, release]),
  );
  const released = [...distinct.values()].slice(0, limits.groupPartitions);
  return send({ ...heartbeat, released, maxWaitMs: 0 } as Request).then((response) => {
    const hasChanged = (response as unknown as GroupAssignment).generation !== longPoll.generation;
    return hasChanged || longPoll.maxWaitMs === 0 ? response : send(longPoll as unknown as Request);
  });
}
