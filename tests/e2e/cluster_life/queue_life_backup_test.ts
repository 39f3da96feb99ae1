/** These tests back up a whole cluster and restore it into another cluster. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { existsSync } from "@std/fs";
import { assertFails, eventually, processes } from "../../../tools/harness/harness.ts";
import { asText, numberedLines, QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { Servers } from "../../../tools/harness/servers.ts";

/** Returns all messages of a topic with their offsets, keys, timestamps, headers and values. */
async function allMessages(cluster: QueueCluster, topic: string): Promise<string[]> {
  const printed = await cluster.runOk(["consume", topic, "--with-metadata", "--json"]);
  return printed.trim().split("\n").sort();
}

async function settings(cluster: QueueCluster, topic: string): Promise<unknown> {
  const { partitions, ...rest } = await cluster.json("topic", "describe", topic);
  return { ...rest, partitions: partitions.length };
}

processes.test("topics, messages and offsets are the same in a cluster restored from a backup", async (harness) => {
  const source = await QueueCluster.started(harness, { managers: 1 });
  const flags = ["--partitions", "2", "--retention-time", "7d", "--retention-bytes", "1GiB"];
  await source.runOk(["topic", "create", "orders", ...flags]);
  await source.runOk(["topic", "create", "empty"]);
  const lines = numberedLines(0, 5_000).map((line, at) => `key${at % 7}:${line}`);
  const produce = ["produce", "orders", "--key-separator", ":", "--compression", "gzip"];
  await source.runOk(produce, asText(lines) + "no newline at the end");
  const consume = ["consume", "orders", "--group", "billing", "--max", "1000"];
  assertEquals((await source.runOk(consume)).split("\n").length, 1_001);
  await source.runOk(["topic", "create", "deleted"]);
  await source.runOk(["consume", "deleted", "--group", "gone"]);
  await source.runOk(["topic", "delete", "deleted"]);
  const file = harness.temporaryPath("all.backup");
  const printed = await source.runOk(["cluster", "backup", file]);
  assertEquals(printed, "2 topics and 5,001 messages backed up\n");

  const copy = await QueueCluster.started(harness, { managers: 1 });
  const restored = await copy.runOk(["cluster", "restore", file, "--json"]);
  assertEquals(JSON.parse(restored), { file, topics: 2, messages: 5_001 });
  assertEquals(await allMessages(copy, "orders"), await allMessages(source, "orders"));
  assertEquals(await copy.runOk(["consume", "empty"]), "");
  assertEquals(await settings(copy, "orders"), await settings(source, "orders"));
  const lag = async (cluster: QueueCluster) => {
    const { partitions } = await cluster.json("group", "describe", "billing");
    return partitions.map((one: { lag: number }) => one.lag);
  };
  const [left, right] = await lag(copy);
  assertEquals([left, right], await lag(source));
  assertEquals(left + right, 4_001);
  assertFails(await copy.run(["cluster", "restore", file]), 1, "topic_exists");
});

processes.test("a log that no longer starts at offset 0 keeps its offsets after a restore", async (harness) => {
  const source = await QueueCluster.oneServer(harness, "--segment-bytes", "64KiB");
  await source.runOk(["topic", "create", "t", "--retention-bytes", "64KiB"]);
  for (let at = 0; at < 6; at += 1) {
    await source.runOk(["produce", "t"], asText(numberedLines(at * 2_000, 2_000)));
  }
  const first = async (cluster: QueueCluster) => (await cluster.status()).partitions[0];
  await eventually("retention to drop the first messages", async () => {
    await source.runOk(["produce", "t"], asText(numberedLines(0, 2_000)));
    return (await first(source)).startOffset > 0;
  });
  // Once the leader receives the new limit, it deletes no more messages.
  await source.runOk(["topic", "alter", "t", "--retention-bytes", "1GiB"]);
  const { file, expected } = await eventually("a backup of a log that stays", async () => {
    const file = harness.temporaryPath("t.backup");
    const expected = await allMessages(source, "t");
    await source.runOk(["cluster", "backup", file]);
    return (await allMessages(source, "t")).length === expected.length ? { file, expected } : null;
  });
  const copy = await QueueCluster.oneServer(harness);
  await copy.runOk(["cluster", "restore", file]);
  assertEquals(await allMessages(copy, "t"), expected);
});

processes.test("a backup without data restores only topics, and a damaged backup is refused entirely", async (harness) => {
  const cluster = await QueueCluster.oneServer(harness);
  await cluster.createTopic("t", 3);
  await cluster.runOk(["produce", "t"], asText(numberedLines(0, 10)));
  const file = harness.temporaryPath("topics.backup");
  assertEquals(
    await cluster.runOk(["cluster", "backup", file, "--no-with-data"]),
    "1 topic and 0 messages backed up\n",
  );
  await cluster.runOk(["topic", "delete", "t"]);
  const bytes = Deno.readFileSync(file);
  const damaged = bytes.slice();
  damaged[30] ^= 1;
  const faults: [Uint8Array, string][] = [
    [bytes.subarray(0, bytes.length - 1), "its end is missing"],
    [damaged, "fails its checksum"],
    [new TextEncoder().encode("something else"), "it is not a trilog backup"],
  ];
  for (const [content, reason] of faults) {
    Deno.writeFileSync(`${file}.bad`, content);
    assertFails(await cluster.run(["cluster", "restore", `${file}.bad`]), 1, reason);
  }
  for (const flags of [[], ["--check"], ["--only", "t"]]) {
    assertFails(await cluster.run(["cluster", "restore", file, ...flags]), 1, "add --no-with-data");
  }
  assertEquals(await cluster.runOk(["topic", "list"]), "");
  await cluster.runOk(["cluster", "restore", file, "--no-with-data"]);
  await cluster.allOk();
  const { partitions } = await cluster.status();
  assertEquals(partitions.filter(({ topic }) => topic === "t").length, 3);
  assertEquals(await cluster.runOk(["consume", "t"]), "");
  const nowhere = await cluster.run(["cluster", "backup", "/no/such/place"]);
  assertEquals([nowhere.code, existsSync("/no/such/place")], [1, false]);
});

processes.test("settings of topics and work groups are restored, and a cluster at a lower feature level refuses the backup", async (harness) => {
  const source = await QueueCluster.oneServer(harness);
  await source.runOk(["topic", "create", "jobs", "--auto-create", "off"]);
  await source.runOk(["produce", "jobs"], asText(["a", "fails", "c"]));
  const work = (cluster: QueueCluster, jobs: number, script: string) => {
    const flags = ["--bootstrap", cluster.bootstrap, "--group", "mail", "--max", String(jobs)];
    return harness.run(["work", "jobs", ...flags, "--retries", "0", "--", "sh", "-c", script]);
  };
  assertEquals((await work(source, 3, 'read -r job; test "$job" != fails')).code, 0);
  await source.runOk(["produce", "jobs"], asText(["later"]));
  const file = harness.temporaryPath("work.backup");
  await source.runOk(["cluster", "backup", file]);

  const copy = await QueueCluster.oneServer(harness);
  await copy.runOk(["cluster", "restore", file]);
  assertEquals(await settings(copy, "jobs"), await settings(source, "jobs"));
  const described = async (cluster: QueueCluster) => {
    const { settings, lanes } = await cluster.json("group", "describe", "mail");
    // The restore has moved the offsets at the end of the topic into another range. It has also
    // scanned the last job, which the source counts only as open.
    const comparable = (name: string, value: unknown) =>
      name === "next" || name === "waiting"
        ? undefined
        : typeof value === "number"
        ? value % 1e12
        : value;
    return { settings, lanes: JSON.parse(JSON.stringify(lanes, comparable)) };
  };
  await eventually("both homes to know the end of the topic", async () => {
    const [restored, original] = [await described(copy), await described(source)];
    const [lane] = restored.lanes;
    assertEquals([lane.finished, lane.dead, lane.open], [2, 1, 1]);
    assertEquals(restored, original);
    return true;
  });
  assertStringIncludes((await work(copy, 1, "cat")).stdout, "later");
});

processes.test("clients of a lost cluster exit with an error, and its backup is checked and restored", async (harness) => {
  const servers = new Servers(harness);
  const { cluster, addresses: [address] } = servers;
  const lost = await servers.started(1);
  await cluster.runOk(["topic", "create", "prices"]);
  await cluster.runOk(["produce", "prices", "--key-separator", ":"], "a:1\n");
  const programs = [
    cluster.start("consume", "prices", "--follow"),
    cluster.start("consume", "prices", "--follow", "--group", "readers"),
    harness.start(
      "work",
      "prices",
      "--bootstrap",
      address,
      "--group",
      "workers",
      "--",
      "echo",
      "1",
    ),
  ];
  for (const program of programs) await program.line("stdout", /1/);
  const file = harness.temporaryPath("all.backup");
  await cluster.runOk(["cluster", "backup", file]);
  await lost.kill();
  const checked = await harness.runOk(["cluster", "restore", file, "--check"]);
  assertStringIncludes(checked, "can be restored: 1 topic and 1 message");
  await programs[2].line("stderr", /^waiting: /);

  const data = harness.temporaryDirectory();
  await harness.start("server", "--listen", address, "--data", data).line("stderr", /registered/);
  for (const program of programs) await program.assertExitsWith(1, "wrong_cluster");
  const abandoned = await cluster.json("cluster", "restore", file, "--abandon");
  assertEquals(abandoned, { file, deleted: [] });
  await cluster.runOk(["cluster", "restore", file]);
  assertEquals(await cluster.runOk(["consume", "prices"]), "1\n");
});
