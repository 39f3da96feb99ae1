/** These tests check a consumer group whose members join, leave and fail while producers run. */

import { assertEquals } from "@std/assert";
import { Feed } from "../feed.ts";
import { eventually, type Harness, processes, sleep } from "../../../tools/harness/harness.ts";
import {
  allCommitted,
  type Member,
  memberWithFile,
  outOfOrder,
  settled,
  Tally,
} from "../group_members.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { sweepSize } from "../../runner/sweeps.ts";

const PARTITIONS = 12;

/** Starts a server with producers and a consumer group. `flags` are passed to each member. */
async function startGroup(harness: Harness, ...flags: string[]) {
  const cluster = await QueueCluster.oneServer(harness);
  await cluster.createTopic("t", PARTITIONS);
  // These lists hold all members that ever joined, and the current members.
  const all: Member[] = [];
  const present: Member[] = [];
  const join = () => {
    const member = memberWithFile(harness, cluster, "t", "g", ...flags);
    all.push(member);
    present.push(member);
  };
  const feeds = [new Feed(cluster, "t"), new Feed(cluster, "t")];
  /**
   * Stops the producers, waits until the group has consumed all messages, and returns their number.
   */
  const allConsumed = async () => {
    for (const feed of feeds) await feed.finish();
    const given = feeds.reduce((sum, feed) => sum + feed.sentCount, 0);
    await eventually("every message to be printed", () => new Tally(all).distinct === given);
    await allCommitted(cluster, "g");
    return given;
  };
  const progress = () => feeds[0].progress(100);
  return { cluster, all, present, join, allConsumed, progress };
}

processes.test("five consumers join and leave while producers run, and each message arrives once and in order", async (harness) => {
  const { cluster, present, all, join, allConsumed, progress } = await startGroup(harness);
  join();
  await settled(cluster, "g", 1);
  for (let at = 0; at < 4; at += 1) {
    join();
    await sleep(300);
  }
  await settled(cluster, "g", 5);
  for (let round = 0; round < sweepSize({ sample: 2, full: 4 }); round += 1) {
    const [leaver] = present.splice(round % present.length, 1);
    await eventually("a part for the leaver", () => leaver.count > 0);
    await progress();
    await leaver.leave();
    await sleep(200);
    join();
    await sleep(200);
  }
  await settled(cluster, "g", 5);
  await eventually("a part for each member", () => all.every(({ count }) => count > 0));
  const given = await allConsumed();
  for (const member of present) await member.leave();
  const tally = new Tally(all);
  assertEquals([tally.distinct, tally.duplicates], [given, []]);
  for (const member of all) assertEquals(outOfOrder(member), []);
});

processes.test("consumers are killed and paused while producers run: nothing is skipped", async (harness) => {
  const { cluster, present, all, join, allConsumed, progress } = await startGroup(
    harness,
    "--session-timeout",
    "3s",
  );
  for (let at = 0; at < 5; at += 1) join();
  await settled(cluster, "g", 5);
  for (let round = 0; round < sweepSize({ sample: 1, full: 3 }); round += 1) {
    const [victim] = present.splice(0, 1);
    await progress();
    await victim.process.kill();
    present[0].process.signal("SIGSTOP");
    join();
    await sleep(4_000);
    present[0].process.signal("SIGCONT");
  }
  await settled(cluster, "g", 5);
  const given = await allConsumed();
  assertEquals(new Tally(all).distinct, given);
  for (const member of present) await member.leave();
});
