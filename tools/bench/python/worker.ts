/** This module starts the server and the Python workers of a benchmark. */

import { join } from "@std/path";
import { Client } from "../../../lib/client/mod.ts";
import { PACKAGE, pythonWithTools } from "../../harness/python_tools.ts";
import type { Harness, RunningProcess } from "../../harness/harness.ts";

export interface Setting {
  readonly server: RunningProcess;
  readonly address: string;
  readonly client: Client;
  /** Starts the worker command, whose modules are in this folder. */
  startWorker(...words: string[]): RunningProcess;
}

export async function startSetting(harness: Harness): Promise<Setting> {
  const data = harness.temporaryDirectory();
  const server = harness.start("server", "--data", data, "--listen", "127.0.0.1:0", "--json");
  await server.line("stderr", /registered/);
  const { address } = JSON.parse((await server.line("stdout", /./)).text);
  const client = await Client.connect({ bootstrap: [address] });
  harness.defer(() => client.close());
  const command = [
    ...["env", `PYTHONPATH=${import.meta.dirname}:${join(PACKAGE, "src")}`],
    ...[`TRILOG_BOOTSTRAP=${address}`, await pythonWithTools(), "-B", "-m", "trilog", "worker"],
  ];
  return {
    server,
    address,
    client,
    startWorker: (...words) => harness.startCommand(...command, ...words),
  };
}
