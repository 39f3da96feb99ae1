/** Runs a whole cluster on this machine, and says when it is ready. */

import { join } from "node:path";
import { unlessAborted } from "../../base/abort.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import { DenoDisk } from "../../consensus/storage/deno_disk.ts";
import { LOCK_FILE } from "../../consensus/storage/layout.ts";
import { ManagerChanges } from "../admin/managers.ts";
import type { Invocation, Telling } from "../cli/command.ts";
import type { FlagValues } from "../cli/flags.ts";
import { tableLines } from "../cli/table.ts";
import { printError, printResult, type ResultOutput } from "../cli/terminal.ts";
import { clientAccess } from "../credentials/caller.ts";
import type { SecretFlags } from "../credentials/secrets.ts";
import type { TlsFlags } from "../credentials/tls_files.ts";
import {
  belongsToCluster,
  refuseDataOf,
  refuseRunningServers,
  SERVER_PARTS,
} from "../inspect/deno_data_directory.ts";
import { withManagers } from "../operations/managers_client.ts";
import { type passedFlags, type Plan, planCluster, type Server } from "./deno_cluster_plan.ts";
import { LocalCluster, whenReady } from "./local_cluster.ts";

interface UpFlags extends FlagValues<typeof passedFlags> {
  readonly data: string;
  readonly managers: number;
  readonly brokers: number;
  readonly basePort: number;
  readonly restart: boolean;
}

export async function runCluster(
  { flags, given, json, terminal, signal }: Invocation<UpFlags>,
): Promise<number> {
  const plan = planCluster(flags, given);
  const lock = new DenoDisk(flags.data).lock(LOCK_FILE);
  const cluster = new LocalCluster(terminal, flags.restart);
  try {
    refuseRunningServers(flags.data);
    refuseDataOf("trilog server", flags.data, SERVER_PARTS, ["m1"]);
    const blank = plan.managers.filter(({ id }) => !belongsToCluster(join(flags.data, id)));
    const startedMs = systemClock.monotonicMs();
    const report = (text: string) => printError(terminal, text);
    if (!json) report(`data and logs: ${flags.data}`);
    const ready = cluster.start([...plan.managers, ...plan.brokers], report)
      .catch(withOtherPorts)
      .then(() => whenReady(plan, clientAccess(flags), report, startedMs));
    if (await aborted(signal, ready)) return 0;
    if (!await addManagers(blank, plan, flags, { json, terminal, signal })) return 0;
    await showReady(plan, cluster, { json, terminal });
    await aborted(signal, new Promise(() => {}));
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

/** Blank managers beside those of an earlier start are added; false where the signal came first. */
async function addManagers(
  blank: readonly Server[],
  { bootstrap }: Plan,
  flags: SecretFlags & TlsFlags,
  telling: Telling,
): Promise<boolean> {
  const wanted = blank.map(({ id, address }) => ({ name: id, address }));
  return await withManagers(
    { ...flags, bootstrap },
    (ask, _, managers) => new ManagerChanges(ask, managers, telling).addMissing(wanted),
  );
}

async function showReady(plan: Plan, cluster: LocalCluster, output: ResultOutput): Promise<void> {
  const processes = [...plan.managers, ...plan.brokers].map((server) => {
    const { role, id, address, http } = server;
    return { role, id, address, ...(http === null ? {} : { http }), pid: cluster.pidOf(id) };
  });
  const bootstrap = plan.bootstrap.join(",");
  const rows = processes.map(({ role, id, address, http, pid }) => {
    return [role, id, address, http ?? "", pid];
  });
  const titles = ["ROLE", "ID", "ADDRESS", "HTTP", { title: "PID", align: "right" }] as const;
  await printResult(output, { bootstrap, processes }, [...tableLines(titles, rows), "ready"]);
  await output.terminal.flush();
}

/** Waits for `work` or for the signal; true: the signal came first. */
async function aborted(signal: AbortSignal, work: Promise<unknown>): Promise<boolean> {
  return await unlessAborted(work.then(() => false), signal) ?? true;
}
