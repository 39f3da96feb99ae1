import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { assertFails, eventually, sleep } from "./harness.ts";
import {
  allCommitted,
  describeGroup,
  disorder,
  GroupMember,
  settled,
  Tally,
} from "./group_members.ts";
import { numberedLines, type QueueCluster } from "./queue_cluster.ts";
import { sharedCluster } from "./shared_cluster.ts";

const test = sharedCluster();

/** A member that a busy machine keeps from its heartbeats for so long prints messages again. */
const SHORT_SESSION = ["--session-timeout", "5s"];

/** Messages in every partition alike: `count` lines for each. */
async function produce(cluster: QueueCluster, topic: string, partitions: number, count: number) {
  const messages = numberedLines(0, count).flatMap((value) =>
    Array.from({ length: partitions }, (_, partition) => ({ value, partition }))
  );
  const input = messages.map((message) => `${JSON.stringify(message)}\n`).join("");
  await cluster.done(["produce", topic, "--input", "json"], input);
}

test("a group goes on where it was, shows its lag, and is reset while no member is active", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic, 3);
  await produce(cluster, topic, 3, 100);
  const consume = async (...flags: string[]) =>
    (await cluster.done(["consume", topic, "--group", group, ...flags])).split("\n").slice(0, -1);
  assertEquals((await consume("--max", "30")).length, 30);
  assertEquals((await consume()).length, 270);
  assertEquals(await consume(), []);
  await produce(cluster, topic, 3, 5);
  let view = await describeGroup(cluster, group);
  assertEquals(view.state, "empty");
  const positions = view.partitions.map(({ committed, end, lag }) => [committed, end, lag]);
  assertEquals(positions, [[100, 105, 5], [100, 105, 5], [100, 105, 5]]);
  assertStringIncludes(await cluster.done(["group", "describe", group]), "15 messages behind");
  const reset = ["group", "reset", group, "--topic", topic, "--to"];
  /** Messages that the group gets after a reset. */
  const after = async (to: string) => {
    await cluster.done([...reset, to]);
    return (await consume()).length;
  };
  assertEquals([await after("90"), await after("earliest")], [45, 315]);
  await cluster.done([...reset, "earliest"]);
  assertEquals(await after("latest"), 0);
  assertEquals([await after("2000-01-01T00:00Z"), await after("2200-01-01T00:00Z")], [315, 0]);
  assertEquals(await after("-5"), 15);
  await cluster.done([...reset.slice(0, -1), "--by", "-2", "--partition", "1"]);
  assertEquals((await consume()).length, 2);
  assertFails(await cluster.run([...reset, "106"]), 1, "offset_out_of_range");

  const member = new GroupMember(cluster, topic, group);
  view = await settled(cluster, group, 1);
  assertEquals(view.members.map(({ client }) => client), ["trilog-consume"]);
  assertFails(await cluster.run([...reset, "earliest"]), 1, "group_not_empty");
  assertFails(await cluster.run(["group", "delete", group]), 1, "group_not_empty");
  assertStringIncludes(await cluster.done(["group", "list"]), "stable");
  await member.leave();
  await cluster.done([...reset, "earliest"]);
  const { partitions } = await cluster.json(...reset, "2020-01-01T00:00:00Z");
  assertEquals(partitions.map(({ offset }: { offset: number }) => offset), [0, 0, 0]);
  assertEquals((await consume()).length, 315);
  await cluster.done(["group", "delete", group]);
  assertEquals((await consume()).length, 315, "a new group of the name begins at the start");
  assertFails(await cluster.run(["group", "describe", "none"]), 1, "no_such_group");
});

test("a member whose topic is deleted before the end says so", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic);
  await cluster.done(["produce", topic], `${"x".repeat(100_000)}\n`.repeat(300));
  const member = cluster.start("consume", topic, "--group", group);
  await member.line("stdout", /x/);
  member.signal("SIGSTOP");
  await cluster.done(["topic", "delete", topic]);
  member.signal("SIGCONT");
  await member.fails(1, "(no_such_topic)");
});

test("what a group cannot do is refused by name", async ({ cluster, topic, group }) => {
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
  await cluster.done(["consume", topic, "--group", group, "--from", "latest"]);
  assertEquals((await describeGroup(cluster, group)).partitions[0].committed, 0);
});

test("a member that is killed (-9) loses its partitions when its session ends", async ({ cluster, topic, group }) => {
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
  // Only what came in the moment between the look at the commits and the kill may come twice.
  assertEquals(tally.repeated.filter((key) => Number(key.split("/")[1]) < 200), []);
  assertEquals(both.partitions.filter(({ owner }) => owner === survivor).length, 2);
  assertEquals(disorder(other), []);
  await other.leave();
});

test("after a kill -9 the next run waits for what the dead member had", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic, 1);
  // Its session outlasts the start of two commands, on a busy machine too.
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

test("what lay in a broken pipe comes again, and what it has taken is said to be done", async ({ harness, cluster, topic, group }) => {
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

test("a member that was paused past its session cannot commit when it goes on", async ({ cluster, topic, group }) => {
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

test("a member whose topic was deleted says so, and goes on when it is there again", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic, 1);
  await produce(cluster, topic, 1, 1);
  const member = cluster.start("consume", topic, "--group", group, "--follow");
  await member.line("stdout", /./);
  await cluster.done(["topic", "delete", topic]);
  await member.line("stderr", new RegExp(`^waiting: there is no topic ${topic} any more`));
  await cluster.createTopic(topic, 1);
  await produce(cluster, topic, 1, 1);
  await member.line("stdout", /./, { from: 1 });
  assertEquals(await member.terminate(), 143);
});

test("a leading manager that dies during a rebalance leaves it to the next one", async ({ cluster, topic, group }) => {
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
  assertEquals([tally.distinct, tally.repeated], [900, []]);
  for (const member of members) assertEquals(disorder(member), []);
});
