/** The managers' methods for resumable restores; see `../metadata/restores.ts`. */

import { TrilogError } from "../../base/errors.ts";
import type { Command } from "../metadata/command.ts";
import { createClosedTopic, endRestore, openRestore, stageUsers } from "../metadata/restores.ts";
import { sortedValues } from "../metadata/state.ts";
import { serve } from "../protocol/calls.ts";
import * as protocol from "../protocol/mod.ts";
import type { GatedContext } from "./gate.ts";
import type { Check } from "./leadership.ts";
import { refuseCostlyVerifiers } from "./user_service.ts";

export function serveRestores({ rpc, machine, leadership, gate }: GatedContext): void {
  const serveChange = <Request>(
    method: protocol.Method<Request, protocol.Changed>,
    command: Command<Request, protocol.Changed>,
    check: Check<Request>,
  ) =>
    serve(rpc, method, async (request, call) => {
      // The checks read the state, which must include the caller's earlier requests.
      await leadership.barrier(call);
      await check(request, call);
      return await leadership.run(command, request, "", call);
    });
  // Whoever may create a backup's topics may restore it, unless it has users.
  const ownsRestore: Check<{ readonly restoreId: string }> = ({ restoreId }, call) => {
    const { restoredTopics, stagedUsers } = machine.state;
    const isOwn = (one: { readonly restoreId: string }) => one.restoreId === restoreId;
    const topics = [...restoredTopics.values()].filter(isOwn);
    if (topics.length === 0 || stagedUsers.values().some(isOwn)) gate.cluster(null, call);
    for (const { topic } of topics) gate.require(call, "admin", topic);
  };
  serveChange(protocol.createClosedTopicMethod, createClosedTopic, ({ name, partitions }, call) => {
    gate.require(call, "admin", name);
    if (name === protocol.HOMES_TOPIC) {
      const message = `Cannot restore topic ${name}: it belongs to the cluster itself`;
      throw new TrilogError("invalid_topic", message);
    }
    if (!machine.state.topics.has(name)) gate.requireRoom(name, partitions);
  });
  serveChange(protocol.stageUsersMethod, stageUsers, (request, call) => {
    gate.cluster(request, call);
    for (const { verifiers } of request.users) refuseCostlyVerifiers(verifiers);
  });
  serveChange(protocol.openRestoreMethod, openRestore, (request, call) => {
    if (request.users > 0) gate.cluster(request, call);
    return ownsRestore(request, call);
  });
  serveChange(protocol.endRestoreMethod, endRestore, ownsRestore);
  serve(rpc, protocol.restoredTopicsMethod, async (_, call) => {
    await leadership.barrier(call);
    return { topics: sortedValues(machine.state.restoredTopics) };
  });
}
