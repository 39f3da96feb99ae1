/**
 * This module implements `trilog up`, which runs a whole cluster on this machine and reports when
 * it is ready.
 */

import { join } from "@std/path";
import { unlessAborted } from "../../base/async/abort.ts";
import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { DenoDisk } from "../../consensus/storage/disks/deno_disk.ts";
import { LOCK_FILE } from "../../consensus/storage/directory/layout.ts";
import { ManagerChanges } from "../cluster/managers.ts";
import type { Context } from "../../terminal/command.ts";
import { DenoSignals } from "../../terminal/deno_signals.ts";
import { right, tableLines } from "../../terminal/table.ts";
import { printError, printResult, type ResultOutput } from "../../terminal/terminal.ts";
import { clientAccess } from "../credentials/caller.ts";
import { belongsToCluster, refuseRunningServers } from "../inspect/deno_data_directory.ts";
import { withManagers } from "../shared/managers_client.ts";
import { forwardableFlags, type Plan, planCluster } from "./deno_cluster_plan.ts";
import { refuseOtherKind } from "../server/deno_directory_kind.ts";
import { isAddressInUse, SUSPENSION_ADVICE } from "../server/deno_ports.ts";
import { LocalCluster, whenReady } from "./local_cluster.ts";
import { BASE_PORT, MAX_LOCAL_BROKERS } from "../server/node_defaults.ts";

export const upFlags = {
  data: {
    type: "path",
    default: "./trilog-data",
    help: "directory for the data and logs of all servers",
  },
  managers: { type: "integer", min: 1, max: 9, default: "3", help: "number of managers" },
  brokers: {
    type: "integer",
    min: 1,
    max: MAX_LOCAL_BROKERS,
    default: "3",
    help: "number of brokers",
  },
  basePort: {
    type: "integer",
    min: 1_024,
    max: 65_000,
    default: String(BASE_PORT),
    help: "base port; manager N listens on this port + N, and broker N on this port + 100 + N",
  },
  restart: { type: "boolean", help: "restart a server if it dies" },
  ...forwardableFlags,
} as const;

export async function runCluster(
  { flags, rawFlags, ...output }: Context<typeof upFlags>,
): Promise<number> {
  const { json, terminal, signal } = output;
  refuseOtherKind("up", flags.data);
  const plan = planCluster(flags, rawFlags);
  const lock = new DenoDisk(flags.data).lock(LOCK_FILE);
  const cluster = new LocalCluster(terminal, flags.restart);
  if (flags.tlsCert !== undefined) new DenoSignals().listen("SIGHUP", () => cluster.reload());
  try {
    refuseRunningServers(flags.data);
    const emptyManagers = plan.managers.filter(({ id }) => !belongsToCluster(join(flags.data, id)));
    const startedMs = systemClock.monotonicMs();
    const report = (text: string) => printError(terminal, text);
    if (!json) report(`data and logs: ${flags.data}`);
    const ready = startOnFreePorts(cluster, plan, report)
      .then(() => whenReady(plan, clientAccess(flags), report, startedMs));
    if (await unlessAborted(ready, signal) === null) return 0;
    // An earlier run may have created the cluster with fewer managers. The new managers, whose data
    // directories are empty, must then be added to the cluster.
    const newMembers = emptyManagers.map(({ id, address }) => ({ name: id, address }));
    const areAdded = await withManagers(
      { ...flags, bootstrap: plan.bootstrap },
      (callManager, _, managers) =>
        new ManagerChanges(callManager, managers, output).addMissing(newMembers),
    );
    if (!areAdded) return 0;
    await showReady(plan, cluster, output);
    await unlessAborted(new Promise(() => {}), signal);
    return 0;
  } finally {
    await cluster.stop();
    lock.release();
  }
}

/**
 * Starts no server unless all ports are free. The brokers could otherwise register for good with
 * the managers that hold those ports.
 */
async function startOnFreePorts(
  cluster: LocalCluster,
  { managers, brokers }: Plan,
  report: (text: string) => void,
): Promise<void> {
  const servers = [...managers, ...brokers];
  for (const { id, address, http } of servers) {
    const taken = [address, http].find((one) => one && isAddressInUse(one));
    if (taken === undefined) continue;
    const advice = `use --base-port to choose other ports${SUSPENSION_ADVICE}`;
    const reason = `cannot listen on ${taken}: the address is in use; ${advice}`;
    throw new TrilogError("address_in_use", `Cannot start ${id}: ${reason}`);
  }
  await cluster.start(servers, report);
}

async function showReady(plan: Plan, cluster: LocalCluster, output: ResultOutput): Promise<void> {
  const processes = [...plan.managers, ...plan.brokers]
    .map(({ role, id, address, http }) => ({ role, id, address, http, pid: cluster.pidOf(id) }));
  const bootstrap = plan.bootstrap.join(",");
  const rows = processes.map((
    server,
  ) => [server.role, server.id, server.address, server.http ?? "", server.pid]);
  const titles = ["ROLE", "ID", "ADDRESS", "HTTP", right("PID")];
  await printResult(output, { bootstrap, processes }, [...tableLines(titles, rows), "ready"]);
  await output.terminal.flush();
}
