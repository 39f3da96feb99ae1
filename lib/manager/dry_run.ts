/** A dry run applies an operator's command to a copy of the metadata, so it has the same checks. */

import { dryRunMethod } from "../protocol/cluster/maintenance.ts";
import { serve } from "../protocol/calls.ts";
import type { GatedContext } from "./gate.ts";
import { type Command, decodeCommandResult, encodeCommand } from "./metadata/command.ts";
import { drain } from "./metadata/drains.ts";
import { MetadataMachine } from "./metadata/machine.ts";
import { movePartition } from "./metadata/moves.ts";
import type { ReplicaMover } from "./replica_mover.ts";

export function serveDryRuns(
  { rpc, machine, leadership, gate }: GatedContext,
  mover: Pick<ReplicaMover, "previewRebalance">,
): void {
  const tryCommand = <Fields, Reply>(command: Command<Fields, Reply>, fields: Fields) => {
    const copy = new MetadataMachine();
    copy.restore(machine.snapshot());
    const context = { index: 0, term: 0, timeMs: leadership.logTimeMs(), level: leadership.level };
    decodeCommandResult(command, copy.apply(encodeCommand(command, fields), context));
  };
  serve(rpc, dryRunMethod, async (request, call) => {
    await leadership.barrier(call);
    gate.cluster(request, call);
    if (request.move !== null) tryCommand(movePartition, request.move);
    if (request.drain !== null) tryCommand(drain, request.drain);
    if (request.rebalance) leadership.require("plan a rebalance");
    return { rebalance: request.rebalance ? mover.previewRebalance() : null };
  });
}
