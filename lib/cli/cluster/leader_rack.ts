/** This module implements `trilog cluster leader-rack`, which shows, sets or clears the leader rack. */

import { TrilogError } from "../../base/errors.ts";
import { leaderRackOf, leaderRackText } from "../../monitor/explain/reports/leader_rack.ts";
import { nearRackLines } from "../../monitor/explain/reports/near_racks.ts";
import { setLeaderRackMethod } from "../../protocol/mod.ts";
import type { Invocation } from "../../terminal/command.ts";
import { printResult } from "../../terminal/terminal.ts";
import { type ManagerCall, newRequestId, readCurrentStatus } from "../shared/managers_client.ts";

export async function showLeaderRack(
  { flags: { clear, off }, args: { rack }, ...output }: Invocation<
    { readonly clear: boolean; readonly off: boolean },
    { readonly rack: string | undefined }
  >,
  callManager: ManagerCall,
): Promise<void> {
  const usage = (reason: string) =>
    new TrilogError("usage", `Cannot set the leader rack: ${reason}`);
  if (rack !== undefined && clear) throw usage("give either a rack or --clear");
  if (off && (rack !== undefined || clear)) throw usage("give --off without a rack or --clear");
  if (rack !== undefined && !/^[!-~]{1,249}$/.test(rack)) {
    throw usage("that is not the name of a rack. `trilog cluster status` shows the racks");
  }
  if (rack !== undefined || clear || off) {
    const request = { requestId: newRequestId(), rack: rack ?? null, isOff: off };
    await callManager(setLeaderRackMethod, request);
  }
  const status = await readCurrentStatus(callManager);
  const report = leaderRackOf(status);
  if (report === null) {
    const { nearRacks, isLeaderRackOff: isOff } = status;
    const lines = [
      ...isOff ? [] : ["no leader rack is set, so queues follow their workers"],
      ...nearRackLines(status),
    ];
    return await printResult(
      output,
      { rack: null, isOff, nearRacks: nearRacks ?? [] },
      lines.join("\n"),
    );
  }
  const text = rack === undefined
    ? leaderRackText(report)
    : `leader rack: ${report.rack}. \`trilog cluster leader-rack\` shows how many leaders are there`;
  await printResult(output, report, text);
}
