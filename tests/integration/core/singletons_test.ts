/** Callers race with all three modes of singleton jobs, while each of three real servers is killed. */

import { assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { Client } from "../../../lib/client/mod.ts";
import { onLinux } from "../../../tools/harness/harness.ts";
import { Servers } from "../../../tools/harness/servers.ts";
import { raceSingletons } from "../../coordinator/workflows/singleton_race.ts";

onLinux.test("two jobs of one id never run together, and the last accepted one runs", async (harness) => {
  const servers = new Servers(harness);
  const bootstrap = servers.cluster.bootstrap = servers.addresses.join(",");
  const start = (at: number) => servers.start(at + 1, "--join", bootstrap);
  const processes = [0, 1, 2].map(start);
  await servers.waitForSize(3, 3);
  const connect = () => Client.connect({ bootstrap: servers.addresses });
  const clients = await Promise.all([connect(), connect()]);
  for (const client of clients) harness.defer(() => client.close());

  await raceSingletons(clients, new Prng(1), async () => {
    for (const [at, process] of processes.entries()) {
      await process.kill();
      await clients[0].queue("probe").add(at, { timeoutMs: 60_000 });
      await start(at).line("stderr", /registered/);
    }
  });

  const produce = ["produce", "probe", "--id", "x", "--json", "--bootstrap", bootstrap];
  const duplicates = [];
  for (const mode of ["skip", "skip", "replace"]) {
    const output = await harness.runOk([...produce, "--singleton", mode], "1\n");
    duplicates.push(JSON.parse(output).duplicate);
  }
  assertEquals(duplicates, [false, true, false]);
});
