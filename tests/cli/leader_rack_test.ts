/** These tests run `trilog cluster leader-rack` against three servers, on virtual time. */

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { showLeaderRack } from "../../lib/cli/cluster/leader_rack.ts";
import { managerCaller } from "../../lib/cli/shared/managers_client.ts";
import { serversOptions } from "../server/virtual_servers.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { FakeTerminal, runCommandLine } from "../terminal/fake_terminal.ts";

Deno.test("leader-rack sets, shows and clears the rack, and refuses an unknown one", async () => {
  const maintenance = { replaceAfterMs: 600_000, rebalancing: "auto" } as const;
  const options = { ...serversOptions(3), racks: 3, maintenance, hasOracles: false };
  const cluster = await VirtualCluster.start(1, options);
  const { client } = cluster.program;
  const run = async ({ rack = undefined, clear = false, off = false, json = false } = {}) => {
    const terminal = new FakeTerminal();
    const invocation = { flags: { clear, off }, args: { rack }, terminal, json };
    await cluster.settle(showLeaderRack(invocation, managerCaller(client.managers)));
    return json ? JSON.parse(terminal.stdout) : terminal.stdout;
  };
  await cluster.settle(client.createTopic("orders", { partitions: 3 }));
  const { rack } = cluster.deployment.brokers[0];
  assertEquals(await run(), "no leader rack is set, so queues follow their workers\n");
  assertMatch(await run({ rack }), new RegExp(`^leader rack: ${rack}\\. `));
  await assertRejects(() => run({ rack: "moon" }), Error, "Choose one of r0, r1, r2");
  await cluster.run(10_000);
  // The 16 coordinator partitions count too.
  assertEquals(await run(), `leader rack: ${rack}, which leads 19 of 19 partitions\n`);
  assertEquals(
    await run({ json: true }),
    { rack, partitions: 19, ledInRack: 19, onProbation: [], reason: null },
  );
  assertMatch(await run({ off: true }), /^leader rack: off/);
  assertEquals(await run({ clear: true, json: true }), { rack: null, isOff: false, nearRacks: [] });
});

Deno.test("leader-rack refuses wrong arguments before it connects", async () => {
  const commands = { cluster: () => import("../../cmd/cluster.ts") };
  const cases = [[["east", "--clear"], /either a rack or --clear/], [["a b"], /not the name/]];
  for (const [words, reason] of cases) {
    const { status, stderr } = await runCommandLine(commands, "cluster", "leader-rack", ...words);
    assertEquals(status, 2);
    assertMatch(stderr, reason);
  }
});
