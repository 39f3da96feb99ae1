/** These tests check that `trilog mirror` copies topics to another cluster. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { allCommitted, describeGroup } from "../../e2e/group_members.ts";
import { eventually, type Harness, processes, skippedIf } from "../../../tools/harness/harness.ts";
import { installedClients } from "./kafka_consumers.ts";
import { numberedLines, QueueCluster } from "../../../tools/harness/queue_cluster.ts";

/** Returns all messages of a topic, independently of how they are batched. */
async function contents(cluster: QueueCluster, topic: string): Promise<string[]> {
  return (await cluster.runOk(["consume", topic, "--json"])).trim().split("\n").sort();
}

/** Returns the name of the only consumer group of a cluster. */
async function groupOf(cluster: QueueCluster): Promise<string> {
  return JSON.parse(await cluster.runOk(["group", "list", "--json"])).group;
}

async function source(harness: Harness): Promise<QueueCluster> {
  const cluster = await QueueCluster.oneServer(harness);
  await cluster.createTopic("t", 3);
  const keyed = ["--key-separator", " ", "--header", "source=web"];
  const lines = numberedLines(0, 400).map((line) => `${line.replace(" ", "")} value\n`).join("");
  await cluster.runOk(["produce", "t", ...keyed, "--compression", "lz4"], lines);
  await cluster.runOk(["produce", "t"], "no key\n");
  return cluster;
}

/** Starts a source cluster, and a mirror that has already copied the source's topic to `to`. */
async function mirrored(harness: Harness, to: QueueCluster) {
  const from = await source(harness);
  const servers = to.brokerAddresses;
  const follower = from.start("mirror", "--to", servers, "--follow", "t");
  await eventually("the copy", async () => (await contents(to, "t")).length === 401);
  return { from, servers, follower };
}

processes.test("mirror copies topics to another cluster, and resumes after it is killed", async (harness) => {
  const to = await QueueCluster.started(harness, { managers: 1 });
  const { from, servers, follower } = await mirrored(harness, to);
  assertEquals(await contents(to, "t"), await contents(from, "t"));
  // The mirror commits its offsets about once per second.
  await allCommitted(from, await eventually("its group", () => groupOf(from)));
  await follower.kill();
  await from.runOk(["produce", "t"], "after the kill\n");
  const { code, stderr } = await from.run(["mirror", "--to", servers, "t"]);
  assertEquals(code, 0, stderr);
  assertStringIncludes(stderr, "1 message copied");
  assertEquals(await contents(to, "t"), await contents(from, "t"));
  await from.runOk(["produce", "t", "--partition", "2"], "one\ntwo\n");
  const [line, ...others] = (await from.runOk(["mirror", "--to", servers, "t", "--json"])).trim()
    .split("\n").map((text) => JSON.parse(text));
  const end = (await from.runOk(["consume", "t", "--partition", "2"])).trim().split("\n").length;
  assertEquals(line, { topic: "t", partition: 2, offset: end - 2, messages: 2 });
  assertEquals(others, []);
  const waiting = from.start("mirror", "--to", servers, "--follow", "t");
  await from.runOk(["produce", "t"], "last\n");
  await eventually("the last copy", async () => (await contents(to, "t")).length === 405);
  await Promise.all(from.brokers.map(({ process }) => process.kill()));
  await waiting.line("stderr", /^waiting: no broker of t\/\d answers/);
});

processes.test("on SIGTERM, mirror leaves its group and exits with status 143", async (harness) => {
  const { from, follower } = await mirrored(harness, await QueueCluster.oneServer(harness));
  assertEquals(await follower.terminate(), 143);
  assertEquals((await describeGroup(from, await groupOf(from))).members, []);
});

processes.test("after SIGTERM, the next mirror copies nothing twice", async (harness) => {
  const to = await QueueCluster.oneServer(harness);
  const { from, servers, follower } = await mirrored(harness, to);
  await follower.terminate();
  await from.runOk(["mirror", "--to", servers, "t"]);
  assertEquals(await contents(to, "t"), await contents(from, "t"));
});

processes.test("a running mirror reports a new partition that the target lacks", async (harness) => {
  const { from, follower } = await mirrored(harness, await QueueCluster.oneServer(harness));
  await from.runOk(["topic", "alter", "t", "--partitions", "4"]);
  await from.runOk(["produce", "t", "--partition", "3"], "new\n");
  await follower.line(
    "stderr",
    /has 3 partitions in the target cluster, but 4 partitions are needed/,
  );
});

const kcat = installedClients().get("kcat");
const withKcat = skippedIf(!kcat);

withKcat.test("mirror copies to librdkafka's own cluster", async (harness) => {
  const from = await source(harness);
  // This mock cluster runs inside kcat, which also consumes from it.
  const args = ["-C", "-u", "-b", "none", "-X", "test.mock.num.brokers=3", "-t", "t"];
  const target = harness.startCommand(kcat!, ...args, "-f", "%p %o %T %k %h %s\\n");
  const { text } = await target.line("stderr", /Mock cluster enabled/);
  const [servers] = /127\.0\.0\.1:\d+(,127\.0\.0\.1:\d+)*/.exec(text)!;
  await from.runOk(["mirror", "--to", servers, "t"]);
  await eventually("the copy", () => target.lines("stdout").length === 401);
  const format = "%p %o %T %k %h %s\\n";
  const sent = (await from.runOk(["consume", "t", "--format", format])).trimEnd().split("\n");
  assertEquals([...target.lines("stdout")].sort(), sent.sort());
  const refused = await from.run(["mirror", "--to", "127.0.0.1:1", "t"]);
  assertEquals([refused.code !== 0, /127\.0\.0\.1:1/.test(refused.stderr)], [true, true]);
});
