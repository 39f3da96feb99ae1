/** This module implements `trilog cluster leader-rack`, which shows, sets or clears the leader rack. */

import { TrilogError } from "../../base/errors.ts";
import { leaderRackOf, leaderRackText } from "../../monitor/explain/reports/leader_rack.ts";
import { setLeaderRackMethod } from "../../protocol/mod.ts";
import type { Invocation } from "../../terminal/command.ts";
import { printResult } from "../../terminal/terminal.ts";
import { type ManagerCall, newRequestId, readCurrentStatus } from "../shared/managers_client.ts";

export async function showLeaderRack(
  { flags: { clear }, args: { rack }, ...output }: Invocation<
    { readonly clear: boolean },
    { readonly rack: string | undefined }
  >,
  callManager: ManagerCall,
): Promise<void> {
  const usage = (reason: string) =>
    new TrilogError("usage", `Cannot set the leader rack: ${reason}`);
  if (rack !== undefined && clear) throw usage("give either a rack or --clear");
  if (rack !== undefined && !/^[!-~]{1,249}$/.test(rack)) {
    throw usage("that is not the name of a rack. `trilog cluster status` shows the racks");
  }
  if (rack !== undefined || clear) {
    await callManager(setLeaderRackMethod, { requestId: newRequestId(), rack: rack ?? null });
  }
  const report = leaderRackOf(await readCurrentStatus(callManager));
  if (report === null) return await printResult(output, { rack: null }, "no leader rack is set");
  const text = rack === undefined
    ? leaderRackText(report)
    : `leader rack: ${report.rack}. \`trilog cluster leader-rack\` shows how many leaders are there`;
  await printResult(output, report, text);
}
