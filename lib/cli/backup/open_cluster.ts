/** This module implements `trilog cluster open`, which opens a closed cluster without a restore. */

import { clusterStatusMethod, openClusterMethod } from "../../protocol/mod.ts";
import type { OutputContext } from "../../terminal/command.ts";
import { printResult } from "../../terminal/terminal.ts";
import type { ManagerCall } from "../shared/managers_client.ts";

/** The command usually follows the start of the servers, which must first form their cluster. */
const FOUNDING_MS = 30_000;

export async function openCluster(output: OutputContext, callManager: ManagerCall): Promise<void> {
  const request = { consistency: "linearizable" } as const;
  const { isClosed: wasClosed } = await callManager(clusterStatusMethod, request, FOUNDING_MS);
  if (wasClosed) await callManager(openClusterMethod, {});
  await printResult(
    output,
    { wasClosed },
    wasClosed ? "the cluster is open" : "the cluster was open already",
  );
}
