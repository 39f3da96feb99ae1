/** These tests check `trilog recover`, which restarts a cluster from its only surviving node. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import {
  AtmCluster,
  type TerminalResponse,
  threeAtms,
} from "../../../tools/harness/atm_cluster.ts";
import { assertFails, eventually, processes } from "../../../tools/harness/harness.ts";
import {
  asText,
  numberedLines,
  QueueCluster,
  withTopic,
} from "../../../tools/harness/queue_cluster.ts";

async function memberNames(cluster: AtmCluster, asked: string): Promise<string[]> {
  const { members } = await cluster.at(asked).sendOk("status");
  return members.filter(({ role }: TerminalResponse) => role === "voter").map((
    { name }: TerminalResponse,
  ) => name);
}

threeAtms.test(
  "the only surviving ATM continues alone, and the old ATMs never join it",
  async (cluster, harness) => {
    await cluster.at("a1").sendOk("deposit alice 7");
    await cluster.waitUntilCaughtUp();
    const { data, address } = cluster.node("a1");
    assertFails(await harness.run(["recover", data, "--accept-loss"]), 1, "data_directory_locked");
    await cluster.kill("a1", "a2", "a3");
    const looked = await harness.run(["recover", data]);
    assertEquals(looked.code, 1);
    assertStringIncludes(looked.stdout, "would be lost");
    const recovered = await harness.runOk(["recover", data, "--accept-loss"]);
    assertStringIncludes(recovered, "a1 is the only member of group atm");
    assertEquals((await harness.run(["verify", data])).code, 0);
    await cluster.restart("a1");
    await cluster.at("a1").eventually("deposit alice 1");
    assertEquals(await cluster.balances("a1"), { alice: "8.00" });
    // Restart the other ATMs with their old data, which the command warns against.
    await cluster.restart("a2");
    await cluster.restart("a3");
    await cluster.at("a2").eventually("deposit alice 100");
    assertEquals(await memberNames(cluster, "a1"), ["a1"]);
    assertEquals(await cluster.balances("a1"), { alice: "8.00" });
    assertEquals(await cluster.balances("a2"), { alice: "107.00" });
    // With an empty disk, one of them is accepted as a new ATM.
    await cluster.kill("a2", "a3");
    Deno.removeSync(cluster.node("a2").data, { recursive: true });
    const words = ["member", "add", `a2=${cluster.node("a2").advertised}`];
    await harness.run(["atm", "--connect", address, "--", ...words]);
    await cluster.restart("a2");
    await eventually(
      "a2 to vote",
      async () => (await memberNames(cluster, "a1")).join() === "a1,a2",
    );
    await cluster.at("a1").eventually("deposit alice 1");
    await cluster.waitUntilCaughtUp(["a1", "a2"]);
  },
);

withTopic.test(
  "the only surviving manager serves brokers and clients that have newer metadata",
  async (cluster, harness) => {
    await cluster.allOk();
    const lines = asText(numberedLines(0, 100));
    await cluster.runOk(["produce", "t"], lines);
    const [left, ...lost] = cluster.managers;
    // The survivor misses a topic, whose id must not be reused for another topic.
    await left.process.kill();
    await cluster.createTopic("forgotten");
    await cluster.allOk();
    await cluster.runOk(["produce", "forgotten"], lines);
    for (const manager of lost) await manager.process.kill();
    const directory = join(cluster.data, left.id);
    const recovered = await harness.runOk(["recover", directory, "--accept-loss", "--json"]);
    assertEquals(JSON.parse(recovered).group, "metadata");
    cluster.restart(left);
    cluster.useManagers([left]);
    await cluster.ready();
    assertEquals(await cluster.runOk(["topic", "list"]), "t\n");
    assertEquals(await cluster.runOk(["consume", "t"]), lines);
    await cluster.createTopic("new");
    await eventually("the new topic to be served", async () => {
      await cluster.allOk();
      return await cluster.runOk(["consume", "new"]) === "";
    });
    await cluster.runOk(["produce", "new"], "only this\n");
    assertEquals(await cluster.runOk(["consume", "new"]), "only this\n");
    // Add two managers, so that there are three again.
    cluster.managers.splice(1);
    for (const id of ["m4", "m5"]) {
      const added = cluster.addManager(id);
      await cluster.runOk(["cluster", "add-manager", `${id}=${added.address}`]);
    }
    await left.process.kill();
    cluster.useManagers(cluster.managers.slice(1));
    await cluster.createTopic("last");
    const { managers } = await cluster.status();
    assertEquals(managers.map(({ id }) => id), ["m1", "m4", "m5"]);
  },
);

processes.test("recover refuses a directory that does not belong to a cluster node", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 1, { managers: 1 });
  await cluster.allOk();
  const [broker] = cluster.brokers;
  await broker.process.kill();
  const recover = (directory: string) => harness.run(["recover", directory, "--accept-loss"]);
  assertFails(await recover(join(cluster.data, broker.id)), 1, "it belongs to a broker");
  assertFails(await recover(harness.temporaryDirectory()), 1, "it is not the data directory");
  cluster.restart(broker);
  await cluster.allOk();
});
