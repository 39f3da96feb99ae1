/** This module implements `trilog cluster replicas`, which shows or sets the number of replicas. */

import { TrilogError } from "../../base/errors.ts";
import { replicaProgressOf } from "../../monitor/explain/reports/replica_progress.ts";
import { setReplicaCountMethod } from "../../protocol/mod.ts";
import type { Invocation } from "../../terminal/command.ts";
import { waitUntilDone } from "../../terminal/progress.ts";
import { printResult } from "../../terminal/terminal.ts";
import { type ManagerCall, newRequestId, readCurrentStatus } from "../shared/managers_client.ts";
import { adviseOnce, riseAdviceOf, roomAdviceOf } from "./waiting_advice.ts";

export async function showReplicas(
  { args, ...output }: Invocation<unknown, { readonly count: string | undefined }>,
  callManager: ManagerCall,
): Promise<void> {
  if (args.count !== undefined) {
    const count = Number(args.count);
    await callManager(setReplicaCountMethod, { requestId: newRequestId(), count });
    const adviseOnRoom = adviseOnce(output.terminal);
    const adviseOnDead = adviseOnce(output.terminal);
    const poll = async () => {
      const status = await readCurrentStatus(callManager);
      if (status.replicaCount !== count) {
        const reason = `another command has set the number to ${status.replicaCount}`;
        throw new TrilogError("superseded", `Cannot wait for ${count} replicas: ${reason}`);
      }
      adviseOnRoom(roomAdviceOf(status));
      adviseOnDead(riseAdviceOf(status));
      const { text, summary } = replicaProgressOf(status);
      return { text, done: summary.complete };
    };
    if (!await waitUntilDone(output, poll)) return;
  }
  const { text, summary, notes } = replicaProgressOf(await readCurrentStatus(callManager));
  await printResult(output, summary, [text, ...notes]);
}
