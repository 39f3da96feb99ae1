/** These tests check consumer groups whose members are real `trilog consume` processes. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { assertFails, eventually, sleep } from "../../../tools/harness/harness.ts";
import {
  allCommitted,
  describeGroup,
  GroupMember,
  outOfOrder,
  settled,
  Tally,
} from "../group_members.ts";
import { numberedLines, type QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { sharedCluster } from "../shared_cluster.ts";

const test = sharedCluster();

/**
 * A short session timeout. A member that a busy machine stalls for longer will print duplicates.
 */
const SHORT_SESSION = ["--session-timeout", "5s"];

/** Produces the same `count` lines to every partition. */
async function produce(cluster: QueueCluster, topic: string, partitions: number, count: number) {
  const messages = numberedLines(0, count).flatMap((value) =>
    Array.from({ length: partitions }, (_, partition) => ({ value, partition }))
  );
  const input = messages.map((message) => `${JSON.stringify(message)}\n`).join("");
  await cluster.runOk(["produce", topic, "--input", "json"], input);
}

test("a group resumes at its committed offsets, shows its lag, and can be reset while it has no members", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic, 3);
  await produce(cluster, topic, 3, 100);
  const consume = async (...flags: string[]) =>
    (await cluster.runOk(["consume", topic, "--group", group, ...flags])).split("\n").slice(0, -1);
  assertEquals((await consume("--max", "30")).length, 30);
  assertEquals((await consume()).length, 270);
  assertEquals(await consume(), []);
  await produce(cluster, topic, 3, 5);
  let view = await describeGroup(cluster, group);
  assertEquals(view.state, "empty");
  const positions = view.partitions.map(({ committed, end, lag }) => [committed, end, lag]);
  assertEquals(positions, [[100, 105, 5], [100, 105, 5], [100, 105, 5]]);
  assertStringIncludes(await cluster.runOk(["group", "describe", group]), "15 messages behind");
  const reset = ["group", "reset", group, "--topic", topic, "--to"];
  /** Resets the group and returns the number of messages that it then receives. */
  const countAfterReset = async (to: string) => {
    await cluster.runOk([...reset, to]);
    return (await consume()).length;
  };
  assertEquals([await countAfterReset("90"), await countAfterReset("earliest")], [45, 315]);
  await cluster.runOk([...reset, "earliest"]);
  assertEquals(await countAfterReset("latest"), 0);
  assertEquals([
    await countAfterReset("2000-01-01T00:00Z"),
    await countAfterReset("2200-01-01T00:00Z"),
  ], [315, 0]);
  assertEquals(await countAfterReset("-5"), 15);
  await cluster.runOk([...reset.slice(0, -1), "--by", "-2", "--partition", "1"]);
  assertEquals((await consume()).length, 2);
  assertFails(await cluster.run([...reset, "106"]), 1, "offset_out_of_range");

  const member = new GroupMember(cluster, topic, group);
  view = await settled(cluster, group, 1);
  assertEquals(view.members.map(({ client }) => client), ["trilog-consume"]);
  assertFails(await cluster.run([...reset, "earliest"]), 1, "group_not_empty");
  assertFails(await cluster.run(["group", "delete", group]), 1, "group_not_empty");
  assertStringIncludes(await cluster.runOk(["group", "list"]), "stable");
  await member.leave();
  await cluster.runOk([...reset, "earliest"]);
  const { partitions } = await cluster.json(...reset, "2020-01-01T00:00:00Z");
  assertEquals(partitions.map(({ offset }: { offset: number }) => offset), [0, 0, 0]);
  assertEquals((await consume()).length, 315);
  await cluster.runOk(["group", "delete", group]);
  assertEquals((await consume()).length, 315, "a new group of the name begins at the start");
  assertFails(await cluster.run(["group", "describe", "none"]), 1, "no_such_group");
});

test("a member reports that its topic was deleted before it reached the end", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic);
  await cluster.runOk(["produce", topic], `${"x".repeat(100_000)}\n`.repeat(300));
  const member = cluster.start("consume", topic, "--group", group);
  await member.line("stdout", /x/);
  member.signal("SIGSTOP");
  await cluster.runOk(["topic", "delete", topic]);
  member.signal("SIGCONT");
  await member.assertExitsWith(1, "(no_such_topic)");
});

test("invalid group operations are refused with specific errors", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic);
  const refused = async (code: string, status: number, ...args: string[]) =>
    assertFails(await cluster.run([...args, "--json"]), status, `"${code}"`);
  await refused("usage", 2, "consume", topic, "--group", group, "--partition", "0");
  await refused("usage", 2, "consume", topic, "--group", group, "--from", "5");
  await refused("usage", 2, "consume", topic, "--group", "../g");
  await refused("usage", 2, "group", "reset", group, "--topic", topic, "--to", "soon");
  await refused("usage", 2, "group", "reset", group, "--to", "latest");
  await refused("no_such_topic", 1, "consume", "none", "--group", group);
  await refused("no_such_topic", 1, "group", "reset", group, "--topic", "none", "--to", "latest");
  await refused("no_such_group", 1, "group", "describe", group);
  await refused("no_such_group", 1, "group", "delete", group);
  const short = ["--group", group, "--session-timeout", "10ms"];
  await refused("invalid_argument", 1, "consume", topic, ...short);
  await cluster.runOk(["consume", topic, "--group", group, "--from", "latest"]);
  assertEquals((await describeGroup(cluster, group)).partitions[0].committed, 0);
});

test("deleting a work group names the topics of its history", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic);
  const history = `${topic}.history`;
  const settings = ["--topic", topic, "--keep-results", "1h", "--history", history];
  await cluster.runOk(["group", "set", group, ...settings]);
  const { stderr } = await cluster.run(["group", "delete", group]);
  assertStringIncludes(stderr, `trilog topic delete ${history} --bootstrap `);
  assertStringIncludes(stderr, ` && trilog topic delete ${history}.logs --bootstrap `);
});

test("a queue is deleted whole, or its topic with its history, but never its group alone", async ({ harness, cluster, topic }) => {
  const topics = () => cluster.runOk(["topic", "list"]);
  const createQueue = async () => {
    await cluster.createTopic(topic);
    const flags = ["--group", topic, "--idle", "1ms", "--bootstrap", cluster.bootstrap];
    await harness.runOk(["work", topic, ...flags, "--", "true"]);
    assertStringIncludes(await topics(), `${topic}.history.logs`);
  };
  await createQueue();
  const refused = await cluster.run(["group", "delete", topic]);
  assertFails(refused, 1, "invalid_argument");
  assertStringIncludes(refused.stderr, `trilog job delete-queue ${topic}`);
  await harness.runOk(["produce", topic, "--bootstrap", cluster.bootstrap], "job\n");
  const kept = await cluster.run(["topic", "delete", topic]);
  assertFails(kept, 1, "invalid_argument");
  assertStringIncludes(
    kept.stderr,
    "destroy 1 unfinished job. To proceed anyway, add --accept-loss",
  );
  const { stderr } = await cluster.run(["topic", "delete", topic, "--accept-loss"]);
  assertStringIncludes(stderr, "also deleted its history");
  assertEquals((await topics()).includes(`${topic}.history`), false);
  await createQueue();
  await cluster.runOk(["job", "delete-queue", topic]);
  assertEquals((await topics()).includes(`${topic}.history`), false);
  assertFails(await cluster.run(["job", "delete-queue", topic]), 1, "no_such_group");
});

test("a member that is killed with SIGKILL loses its partitions when its session expires", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic, 4);
  await produce(cluster, topic, 4, 200);
  const victim = new GroupMember(cluster, topic, group, ...SHORT_SESSION);
  await settled(cluster, group, 1);
  const other = new GroupMember(cluster, topic, group);
  const both = await settled(cluster, group, 2);
  await eventually("everything to be printed", () => victim.count + other.count === 800);
  await allCommitted(cluster, group);
  await victim.process.kill();
  await produce(cluster, topic, 4, 50);
  await eventually("all partitions to be the other's", () => {
    return new Tally([victim, other]).distinct === 1_000;
  });
  const alone = await settled(cluster, group, 1);
  const survivor = alone.members[0].id;
  assertEquals(new Set(alone.partitions.map(({ owner }) => owner)), new Set([survivor]));
  const tally = new Tally([victim, other]);
  // Only messages that arrived between the check of the commits and the kill may be duplicated.
  assertEquals(tally.duplicates.filter((key) => Number(key.split("/")[1]) < 200), []);
  assertEquals(both.partitions.filter(({ owner }) => owner === survivor).length, 2);
  assertEquals(outOfOrder(other), []);
  await other.leave();
});

test("after a kill -9 the next consumer waits for the partitions of the dead member", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic, 1);
  // The session timeout is longer than the start of two commands, even on a busy machine.
  const victim = new GroupMember(cluster, topic, group, "--session-timeout", "25s");
  await settled(cluster, group, 1);
  await victim.process.kill();
  await produce(cluster, topic, 1, 10);
  const next = cluster.start("consume", topic, "--group", group);
  await next.line("stderr", /^waiting: member \w+ of group/);
  assertEquals([await next.status(), next.lines("stdout").length], [0, 10]);
});

test("SIGTERM commits what was printed", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic, 1);
  await produce(cluster, topic, 1, 100);
  const member = new GroupMember(cluster, topic, group);
  await eventually("the messages to be printed", () => member.count === 100);
  assertEquals(await member.process.terminate(), 143);
  assertEquals((await describeGroup(cluster, group)).partitions[0].committed, 100);
});

test("messages left in a broken pipe are redelivered, and those that the pipe accepted are reported as done", async ({ harness, cluster, topic, group }) => {
  await cluster.createTopic(topic, 1);
  await produce(cluster, topic, 1, 30_000);
  const script = '"$0" "$@" | head -700';
  const consume = ["consume", topic, "--group", group, "--bootstrap", cluster.bootstrap];
  const pipe = harness.startCommand("sh", "-c", script, harness.binary, ...consume);
  assertEquals([await pipe.status(), pipe.lines("stdout").length], [0, 700]);
  assertStringIncludes(pipe.text("stderr"), "--max N");
  const [{ committed }] = (await describeGroup(cluster, group)).partitions;
  assert((committed ?? 0) <= 700, `${committed} were committed, and 700 read`);
});

test("a member that was suspended past its session timeout cannot commit when it resumes", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic);
  const paused = new GroupMember(cluster, topic, group, ...SHORT_SESSION);
  await settled(cluster, group, 1);
  await produce(cluster, topic, 1, 100);
  await eventually("the messages to be printed", () => paused.count === 100);
  const committed = (offset: number) =>
    eventually(`a commit of ${offset}`, async () => {
      const { partitions } = await describeGroup(cluster, group);
      return partitions[0].committed === offset;
    });
  await committed(100);
  await produce(cluster, topic, 1, 1);
  await eventually("the last message to be printed", () => paused.count === 101);
  paused.process.signal("SIGSTOP");
  const other = new GroupMember(cluster, topic, group);
  await produce(cluster, topic, 1, 50);
  await eventually("the other to take over", () => other.printed.at(-1)?.offset === 150);
  const first = other.printed[0].offset;
  assert(first === 100 || first === 101, `it began at ${first}`);
  await committed(151);
  paused.process.signal("SIGCONT");
  await settled(cluster, group, 2);
  await sleep(1_500);
  await committed(151);
  await produce(cluster, topic, 1, 10);
  await eventually("the last messages to be printed", () => {
    return new Tally([paused, other]).distinct === 161;
  });
  const tally = new Tally([paused, other]);
  for (let offset = 151; offset < 161; offset += 1) assertEquals(tally.timesOf(0, offset), 1);
  await paused.leave();
  await other.leave();
});

test("a member reports that its topic was deleted, and resumes when the topic is recreated", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic, 1);
  await produce(cluster, topic, 1, 1);
  const member = cluster.start("consume", topic, "--group", group, "--follow");
  await member.line("stdout", /./);
  await cluster.runOk(["topic", "delete", topic]);
  await member.line("stderr", new RegExp(`^waiting: there is no topic ${topic} any more`));
  await cluster.createTopic(topic, 1);
  await produce(cluster, topic, 1, 1);
  await member.line("stdout", /./, { from: 1 });
  assertEquals(await member.terminate(), 143);
});

test("if the leading manager dies during a rebalance, the next leader completes it", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic, 6);
  await produce(cluster, topic, 6, 100);
  const members = [new GroupMember(cluster, topic, group)];
  await settled(cluster, group, 1);
  const leader = await cluster.leadingManager();
  for (let at = 0; at < 3; at += 1) members.push(new GroupMember(cluster, topic, group));
  await eventually("the first of them to join", async () => {
    return (await describeGroup(cluster, group)).members.length > 1;
  });
  await leader.process.kill();
  await settled(cluster, group, 4);
  await produce(cluster, topic, 6, 50);
  await eventually("all messages", () => new Tally(members).distinct === 900);
  cluster.restart(leader);
  for (const member of members) await member.leave();
  const tally = new Tally(members);
  assertEquals([tally.distinct, tally.duplicates], [900, []]);
  for (const member of members) assertEquals(outOfOrder(member), []);
});

test("the command adds no partitions to a compacted topic", async ({ cluster, topic }) => {
  await cluster.runOk(["topic", "create", topic, "--compact"]);
  const refused = await cluster.run(["topic", "alter", topic, "--partitions", "2"]);
  assertFails(refused, 1, "invalid_argument");
  assertStringIncludes(refused.stderr, "it is compacted");
  await cluster.runOk(["topic", "alter", topic, "--partitions", "1", "--retention-time", "1h"]);
});
