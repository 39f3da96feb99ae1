/** Runs a whole cluster on this machine, and says when it is ready. */

import { join } from "node:path";
import { unlessAborted } from "../../base/abort.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import { DenoDisk } from "../../consensus/storage/deno_disk.ts";
import { LOCK_FILE } from "../../consensus/storage/layout.ts";
import { ManagerChanges } from "../admin/managers.ts";
import type { Context } from "../cli/command.ts";
import { right, tableLines } from "../cli/table.ts";
import { printError, printResult, type ResultOutput } from "../cli/terminal.ts";
import { clientAccess } from "../credentials/caller.ts";
import { belongsToCluster, refuseRunningServers } from "../inspect/deno_data_directory.ts";
import { withManagers } from "../operations/managers_client.ts";
import { passedFlags, type Plan, planCluster } from "./deno_cluster_plan.ts";
import { refuseOtherKind } from "./deno_directory_kind.ts";
import { LocalCluster, whenReady } from "./local_cluster.ts";

export const upFlags = {
  data: { type: "path", default: "./trilog-data", help: "directory of all data and logs" },
  managers: { type: "integer", min: 1, max: 9, default: "3", help: "how many managers" },
  brokers: { type: "integer", min: 1, max: 90, default: "3", help: "how many brokers" },
  basePort: {
    type: "integer",
    min: 1_024,
    max: 65_000,
    default: "9000",
    help: "manager i listens on this + i, broker i on this + 100 + i",
  },
  restart: { type: "boolean", help: "start a server again when it dies" },
  ...passedFlags,
} as const;

export async function runCluster(
  { flags, given, ...telling }: Context<typeof upFlags>,
): Promise<number> {
  const { json, terminal, signal } = telling;
  refuseOtherKind("up", flags.data);
  const plan = planCluster(flags, given);
  const lock = new DenoDisk(flags.data).lock(LOCK_FILE);
  const cluster = new LocalCluster(terminal, flags.restart);
  try {
    refuseRunningServers(flags.data);
    const blank = plan.managers.filter(({ id }) => !belongsToCluster(join(flags.data, id)));
    const startedMs = systemClock.monotonicMs();
    const report = (text: string) => printError(terminal, text);
    if (!json) report(`data and logs: ${flags.data}`);
    const ready = cluster.start([...plan.managers, ...plan.brokers], report)
      .catch(withOtherPorts)
      .then(() => whenReady(plan, clientAccess(flags), report, startedMs));
    if (await unlessAborted(ready, signal) === null) return 0;
    // Blank managers beside those of an earlier start are added.
    const wanted = blank.map(({ id, address }) => ({ name: id, address }));
    const areAdded = await withManagers(
      { ...flags, bootstrap: plan.bootstrap },
      (ask, _, managers) => new ManagerChanges(ask, managers, telling).addMissing(wanted),
    );
    if (!areAdded) return 0;
    await showReady(plan, cluster, telling);
    await unlessAborted(new Promise(() => {}), signal);
    return 0;
  } finally {
    await cluster.stop();
    lock.release();
  }
}

/** Says how to begin elsewhere where a port is taken. */
function withOtherPorts(thrown: unknown): never {
  const { code, message } = toTrilogError(thrown);
  if (!message.includes("the address is in use")) throw thrown;
  throw new TrilogError(code, `${message}; --base-port takes other ports`, { cause: thrown });
}

async function showReady(plan: Plan, cluster: LocalCluster, output: ResultOutput): Promise<void> {
  const processes = [...plan.managers, ...plan.brokers]
    .map(({ role, id, address, http }) => ({ role, id, address, http, pid: cluster.pidOf(id) }));
  const bootstrap = plan.bootstrap.join(",");
  const rows = processes.map((one) => [one.role, one.id, one.address, one.http ?? "", one.pid]);
  const titles = ["ROLE", "ID", "ADDRESS", "HTTP", right("PID")];
  await printResult(output, { bootstrap, processes }, [...tableLines(titles, rows), "ready"]);
  await output.terminal.flush();
}
