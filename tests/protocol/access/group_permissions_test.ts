/**
 * These tests check that a user cannot use the grants for its own topics against another user's
 * group.
 */

import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { DEFAULT_WORK_SETTINGS } from "../../../lib/coordinator/jobs/work_rules.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { joinOf, subscription } from "../../gateways/kafka/groups/fixture.ts";
import { SecuredCluster, type UserSession } from "./secured_cluster.ts";
import { codesIn, shareFetchOf } from "./table/kafka.ts";

const { none, topicAuthorizationFailed, groupAuthorizationFailed } = kafkaError;
const group = "billing";

/** Tries to add the topic `other` to the group in every protocol, and expects this refusal. */
async function requireAddingRefused(user: UserSession, refusal: string): Promise<void> {
  await assertRejects(() => user.work(group, ["other"]), TrilogError, refusal);
  const page = {
    topic: "other",
    partition: 0,
    first: 0,
    finished: 0,
    lost: 0,
    jobs: [],
    totals: null,
  };
  const restore = { group, settings: DEFAULT_WORK_SETTINGS, page };
  const restored = user.callCoordinator(group, protocol.restoreJobsMethod, restore);
  await assertRejects(() => restored, TrilogError, refusal);
  for (const route of ["take", "renew", "done", "retry", "release", "reject"]) {
    const parameters = route === "take" ? {} : { job: "w.1.0.1" };
    const response = await user.http(`POST /topics/other/groups/${group}/${route}`, parameters);
    assertEquals(response.status, 403, route);
    assertStringIncludes(response.body, refusal);
  }
  const kafka = await user.kafka();
  const fetched = await kafka.ask("ShareFetch", 1, await shareFetchOf(user, group, "other"));
  assertEquals(codesIn(fetched), [none, topicAuthorizationFailed]);
  const topics = [{ topicName: "other", partitions: [{ partitionIndex: 0, startOffset: 0 }] }];
  const altered = await kafka.ask("AlterShareGroupOffsets", 0, { groupId: group, topics });
  assertEquals(altered.errorCode, topicAuthorizationFailed);
}

async function topicsOfGroup(user: UserSession): Promise<string[]> {
  const { lanes: sharePartitions } = await user.callCoordinator(
    group,
    protocol.describeWorkMethod,
    { group },
  );
  return sharePartitions.map(({ topic }) => topic).sort();
}

Deno.test("a topic enters a work group only with the permission for its dead letters", () =>
  SecuredCluster.run(async (cluster) => {
    const shop = await cluster.addUser("shop", "consume orders", "produce dead");
    const eve = await cluster.addUser("eve", "consume orders", "admin other");
    const settings = { ...protocol.UNCHANGED_SETTINGS, deadLetters: "dead" };
    await shop.work(group, ["orders"], { settings });
    await requireAddingRefused(eve, "eve lacks the produce permission for dead");
    assertEquals(await topicsOfGroup(shop), ["orders"]);
    // A topic that the group already has needs no such permission.
    assertEquals((await eve.http(`POST /topics/orders/groups/${group}/take`)).status, 200);
    await cluster.setGrant(eve, "produce dead", true);
    assertEquals((await eve.http(`POST /topics/other/groups/${group}/take`)).status, 200);
    assertEquals(await topicsOfGroup(eve), ["orders", "other"]);
  }));

Deno.test("a stranger cannot lock the owner of a work group out by adding a topic", () =>
  SecuredCluster.run(async (cluster) => {
    const shop = await cluster.addUser("shop", "consume orders");
    await shop.work(group, ["orders"]);
    const eve = await cluster.addUser("eve", "admin other");
    await requireAddingRefused(eve, "eve lacks the consume permission for orders");
    assertEquals(await topicsOfGroup(shop), ["orders"]);
  }));

Deno.test("the id of another user's worker does not give its jobs", () =>
  SecuredCluster.run(async (cluster) => {
    await cluster.produce("orders", "secret");
    const request = { worker: "known", sequence: 1, maxJobs: 1, maxWaitMs: 1_000 };
    assertEquals((await cluster.root.work(group, ["orders", "other"], request)).jobs.length, 1);
    const eve = await cluster.addUser("eve", "consume other");
    await assertRejects(() => eve.work(group, ["other"], request), TrilogError, "for orders");
  }));

Deno.test("each user of a shared consumer group sees only the members of its own topics", () =>
  SecuredCluster.run(async (cluster) => {
    const shop = await cluster.addUser("shop", "consume orders");
    const eve = await cluster.addUser("eve", "consume other");
    await shop.join(group, "of-shop", ["orders"]);
    await eve.join(group, "of-eve", ["other"]);
    for (const [user, topic] of [[shop, "orders"], [eve, "other"]] as const) {
      const members = [`of-${user.name}`];
      const found = await user.ask(protocol.describeGroupMethod, { group });
      assertEquals(found.members.map(({ id }) => id), members);
      assertEquals([found.group.topics, found.partitions.map((one) => one.topic)], [[topic], [
        topic,
      ]]);
      const page = JSON.parse((await user.http("GET /dashboard/group", { group })).body);
      assertEquals(page.members.map(({ id }: { id: string }) => id), members);
      const kafka = await user.kafka();
      const request = { groupIds: [group], includeAuthorizedOperations: false };
      const [described] = (await kafka.ask("ConsumerGroupDescribe", 0, request)).groups;
      assertEquals(described.members.map(({ memberId }) => memberId), members);
      // This request has no access to the topics of such members.
      const [classic] = (await kafka.ask("DescribeGroups", 4, { groups: [group] })).groups;
      assertEquals([classic.errorCode, classic.members], [none, []]);
    }
  }));

Deno.test("a stranger cannot join a classic group, whose leader sees and assigns everything", () =>
  SecuredCluster.run(async (cluster) => {
    const shop = await (await cluster.addUser("shop", "consume orders")).kafka();
    const eve = await (await cluster.addUser("eve", "consume other")).kafka();
    const join = joinOf(group, subscription("orders"));
    const { errorCode, memberId } = await shop.ask("JoinGroup", 3, join);
    assertEquals(errorCode, none);
    const refused = await eve.ask("JoinGroup", 3, joinOf(group, subscription("other")));
    assertEquals(refused.errorCode, groupAuthorizationFailed);
    assertEquals((await shop.ask("JoinGroup", 3, { ...join, memberId })).errorCode, none);
  }));

Deno.test("a grant for a prefix does not cover the internal topic", () =>
  SecuredCluster.run(async (cluster) => {
    const user = await cluster.addUser("eve", "admin t*");
    const survey = (by: UserSession) => by.callCoordinator(group, protocol.surveyMethod, {});
    await assertRejects(() => survey(user), TrilogError, "eve lacks the admin permission");
    await survey(cluster.root);
  }));
