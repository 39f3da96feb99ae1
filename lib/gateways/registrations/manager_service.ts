/**
 * This module implements the managers' methods for the producers and consumers of the HTTP API.
 * Each of these has a registration, which is a numeric id that belongs to one topic. Any manager
 * can create and look up registrations.
 */

import { logFailure } from "../../base/logging/failure_log.ts";
import type { Timer } from "../../base/time/clock.ts";
import { every } from "../../base/async/periodic.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import {
  recordUses,
  register,
  registrationView,
  retireConsumer,
  unknownRegistration,
  unregister,
} from "../../manager/metadata/registrations.ts";
import {
  registerMethod,
  type RegistrationKind,
  registrationMethod,
  retireConsumerMethod,
  unknownConsumersMethod,
  unregisterMethod,
} from "../../protocol/registrations/manager_methods.ts";
import { serve } from "../../protocol/calls.ts";
import { isReservedTopic, reservedTopicError } from "../../protocol/topics/reserved_topics.ts";
import type { GatedContext } from "../../manager/gate.ts";
import { serveCommand, type ServiceContext } from "../../manager/leadership.ts";
import { requireOpenCluster } from "../../protocol/backups/closed_cluster.ts";

interface Use {
  readonly kind: RegistrationKind;
  readonly id: number;
}

/**
 * Collects the ids of the registrations that have been used, and writes them to the managers' log
 * every 30 seconds. This protects them from eviction, which removes only unused registrations.
 */
class RegistrationUses {
  private readonly uses = new Map<string, Use>();
  private readonly timer: Timer;

  constructor(private readonly options: ServiceContext) {
    this.timer = every(options.clock, 30_000, () => this.store());
  }

  /** Records a use, if the last stored use is at least an hour old. */
  record(kind: RegistrationKind, id: number): void {
    const { machine: { state }, leadership } = this.options;
    const registration = (kind === "producer" ? state.producers : state.consumers).get(id);
    if (registration === undefined || leadership.logTimeMs() - registration.usedAtMs < 3_600_000) {
      return;
    }
    if (this.uses.size < 4_096) this.uses.set(`${kind} ${id}`, { kind, id });
  }

  stop(): void {
    this.timer.cancel();
  }

  private store(): void {
    if (this.uses.size === 0) return;
    const uses = [...this.uses.values()];
    this.uses.clear();
    // After a failure, the next use is recorded again.
    this.options.leadership.run(recordUses, { uses }).catch(
      logFailure(this.options.logger, "cannot record the use of registrations"),
    );
  }
}

export function serveRegistrations(context: GatedContext): { stop(): void } {
  const { rpc, machine, leadership, gate } = context;
  const uses = new RegistrationUses(context);
  const authorize = (kind: RegistrationKind, topic: string, call: Call) =>
    gate.require(call, kind === "producer" ? "produce" : "consume", topic);
  const find = (kind: RegistrationKind, id: number) =>
    (kind === "producer" ? machine.state.producers : machine.state.consumers).get(id);
  /**
   * Checks that the caller may delete a registration. An unknown id is refused here instead of by
   * the state machine. Otherwise a caller could request the deletion of the next unused id, and
   * another client could receive that id before the deletion is applied. A retried deletion passes
   * this check and gets its original response.
   */
  const authorizeDeletion = async (
    kind: RegistrationKind,
    id: number,
    call: Call,
    requestId = "",
  ) => {
    if (find(kind, id) === undefined) await leadership.barrier(call);
    const registration = find(kind, id);
    if (registration !== undefined) authorize(kind, registration.topic, call);
    else if (!machine.state.requests.has(requestId)) throw unknownRegistration("delete", kind, id);
  };
  serve(rpc, registerMethod, async (request, call) => {
    const { kind, topic, requestId } = request;
    await leadership.barrier(call);
    requireOpenCluster(machine.state, `register a ${kind}`);
    // Registering a producer creates a missing topic.
    const mayMakeTopic = !machine.state.topics.has(topic);
    if (mayMakeTopic) {
      gate.require(call, "admin", topic);
      if (kind === "producer" && isReservedTopic(topic)) throw reservedTopicError(topic);
      gate.reservePartitions(call, topic, 1);
    } else authorize(kind, topic, call);
    return await leadership.run(register, { ...request, mayMakeTopic }, requestId, call);
  });
  serveCommand(
    rpc,
    leadership,
    unregisterMethod,
    unregister,
    ({ kind, id, requestId }, call) => authorizeDeletion(kind, id, call, requestId),
  );
  serve(rpc, retireConsumerMethod, async (request, call) => {
    await leadership.awaitCurrentUsers(call);
    await authorizeDeletion("consumer", request.id, call);
    return await leadership.run(retireConsumer, request, "", call);
  });
  serve(rpc, unknownConsumersMethod, async ({ consumers }, call) => {
    await leadership.barrier(call);
    return { consumers: consumers.filter((id) => !machine.state.consumers.has(id)) };
  }, "peers");
  serve(rpc, registrationMethod, async ({ kind, id, topic }, call) => {
    await leadership.barrier(call);
    authorize(kind, topic, call);
    uses.record(kind, id);
    return registrationView(machine.state, kind, id, topic);
  });
  return uses;
}
