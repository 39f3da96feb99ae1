/** This module serves the managers' methods for routine backups, and reports their age. */

import { beginBackup, confirmBackup, setBackupRoutine } from "./metadata/backup_routine.ts";
import type { Command } from "./metadata/command.ts";
import type { MetadataView } from "./metadata/state.ts";
import { serve } from "../protocol/calls.ts";
import * as protocol from "../protocol/mod.ts";
import type { GatedContext } from "./gate.ts";
import type { Leadership } from "./leadership.ts";

export function serveBackupRoutine({ rpc, machine, leadership, gate }: GatedContext): void {
  const serveChange = <Request, Fields>(
    method: protocol.CommandMethod<Request, protocol.Changed>,
    command: Command<Fields, protocol.Changed>,
    fieldsOf: (request: Request, dateMs: number) => NoInfer<Fields>,
  ) =>
    serve(rpc, method, async (request, call) => {
      await leadership.barrier(call);
      gate.cluster(request, call);
      const fields = fieldsOf(request, dateMsOf(leadership));
      return await leadership.run(command, fields, request.requestId, call);
    });
  serveChange(
    protocol.setBackupRoutineMethod,
    setBackupRoutine,
    ({ everyMs }, dateMs) => ({ everyMs, dateMs }),
  );
  serveChange(protocol.beginBackupMethod, beginBackup, (_, dateMs) => ({ dateMs }));
  serveChange(protocol.confirmBackupMethod, confirmBackup, () => ({}));
  serve(rpc, protocol.backupRoutineMethod, async (_, call) => {
    await leadership.barrier(call);
    return { routine: routineStatusOf(machine.state, leadership) };
  });
}

export function routineStatusOf(
  { backupRoutine }: MetadataView,
  leadership: Leadership,
): protocol.RoutineStatus | null {
  if (backupRoutine === null) return null;
  const { everyMs, storedAtMs, setUpAtMs } = backupRoutine;
  const ageMs = Math.max(0, dateMsOf(leadership) - (storedAtMs ?? setUpAtMs));
  return { everyMs, storedAtMs, ageMs };
}

function dateMsOf({ node }: Leadership): number {
  return Math.floor(node.replica?.time.nowMs() ?? 0);
}
