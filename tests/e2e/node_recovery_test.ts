/** `trilog recover`: one node is all that is left of a cluster. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { type Answer, AtmCluster, threeAtms } from "./atm_cluster.ts";
import { assertFails, eventually, processes } from "./harness.ts";
import { asText, numberedLines, QueueCluster, withTopic } from "./queue_cluster.ts";

async function memberNames(cluster: AtmCluster, asked: string): Promise<string[]> {
  const { members } = await cluster.at(asked).done("status");
  return members.filter(({ role }: Answer) => role === "voter").map(({ name }: Answer) => name);
}

threeAtms.test(
  "an ATM that is all that is left goes on alone, and old ATMs never mix with it",
  async (cluster, harness) => {
    await cluster.at("a1").done("deposit alice 7");
    await cluster.level();
    const { data, address } = cluster.node("a1");
    assertFails(await harness.run(["recover", data, "--accept-loss"]), 1, "data_directory_locked");
    await cluster.kill("a1", "a2", "a3");
    const looked = await harness.run(["recover", data]);
    assertEquals(looked.code, 1);
    assertStringIncludes(looked.stdout, "would be lost");
    const recovered = await harness.done(["recover", data, "--accept-loss"]);
    assertStringIncludes(recovered, "a1 is the only member of group atm");
    assertEquals((await harness.run(["verify", data])).code, 0);
    await cluster.restart("a1");
    await cluster.at("a1").eventually("deposit alice 1");
    assertEquals(await cluster.balances("a1"), { alice: "8.00" });
    // The others return on their old data, against the warning.
    await cluster.restart("a2");
    await cluster.restart("a3");
    await cluster.at("a2").eventually("deposit alice 100");
    assertEquals(await memberNames(cluster, "a1"), ["a1"]);
    assertEquals(await cluster.balances("a1"), { alice: "8.00" });
    assertEquals(await cluster.balances("a2"), { alice: "107.00" });
    // With an empty disk one of them is taken in as a new ATM.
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
    await cluster.level(["a1", "a2"]);
  },
);

withTopic.test(
  "a manager that is all that is left serves brokers and clients that have newer metadata",
  async (cluster, harness) => {
    await cluster.allOk();
    const lines = asText(numberedLines(0, 100));
    await cluster.done(["produce", "t"], lines);
    const [left, ...lost] = cluster.managers;
    // It misses a topic, whose number must not be given to another one.
    await left.process.kill();
    await cluster.createTopic("forgotten");
    await cluster.allOk();
    await cluster.done(["produce", "forgotten"], lines);
    for (const manager of lost) await manager.process.kill();
    const directory = join(cluster.data, left.id);
    const recovered = await harness.done(["recover", directory, "--accept-loss", "--json"]);
    assertEquals(JSON.parse(recovered).group, "metadata");
    cluster.restart(left);
    cluster.turnTo([left]);
    await cluster.ready();
    assertEquals(await cluster.done(["topic", "list"]), "t\n");
    assertEquals(await cluster.done(["consume", "t"]), lines);
    await cluster.createTopic("new");
    await eventually("the new topic to be served", async () => {
      await cluster.allOk();
      return await cluster.done(["consume", "new"]) === "";
    });
    await cluster.done(["produce", "new"], "only this\n");
    assertEquals(await cluster.done(["consume", "new"]), "only this\n");
    // Two new managers make it three again.
    cluster.managers.splice(1);
    for (const id of ["m4", "m5"]) {
      const added = cluster.addManager(id);
      await cluster.done(["cluster", "add-manager", `${id}=${added.address}`]);
    }
    await left.process.kill();
    cluster.turnTo(cluster.managers.slice(1));
    await cluster.createTopic("last");
    const { managers } = await cluster.status();
    assertEquals(managers.map(({ id }) => id), ["m1", "m4", "m5"]);
  },
);

processes.test("what is no node of a cluster is refused by recover", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 1, { managers: 1 });
  await cluster.allOk();
  const [broker] = cluster.brokers;
  await broker.process.kill();
  const recover = (directory: string) => harness.run(["recover", directory, "--accept-loss"]);
  assertFails(await recover(join(cluster.data, broker.id)), 1, "it is a broker's");
  assertFails(await recover(harness.temporaryDirectory()), 1, "it is no data directory");
  cluster.restart(broker);
  await cluster.allOk();
});
