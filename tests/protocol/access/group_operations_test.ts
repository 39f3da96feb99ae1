/** This test checks the authorized operations that Kafka's requests report for groups. */

import { assertEquals } from "@std/assert";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { joinOf, subscription } from "../../gateways/kafka/groups/fixture.ts";
import { SecuredCluster, type UserSession } from "./secured_cluster.ts";

const { none, groupAuthorizationFailed } = kafkaError;
const DELETE = 1 << 6;
/** The bits of Kafka's READ, DELETE, DESCRIBE and DESCRIBE_CONFIGS operations. */
const OF_CONSUMER = 1 << 3 | DELETE | 1 << 8 | 1 << 10;
const ALTER_CONFIGS = 1 << 11;
const NOT_REPORTED = -(2 ** 31);

/** Returns the operations on a classic group, a consumer group and a share group. */
async function operationsOf(user: UserSession, includeAuthorizedOperations: boolean) {
  const kafka = await user.kafka();
  const of = (group: string) => ({ groupIds: [group], includeAuthorizedOperations });
  const responses = [
    await kafka.ask("DescribeGroups", 4, { groups: ["classic"], includeAuthorizedOperations }),
    await kafka.ask("ConsumerGroupDescribe", 0, of("consumers")),
    await kafka.ask("ShareGroupDescribe", 1, of("workers")),
  ];
  return responses.map(({ groups }) => groups[0].authorizedOperations);
}

Deno.test("each kind of group reports the operations that the user's grants allow", () =>
  SecuredCluster.run(async (cluster) => {
    const shop = await cluster.addUser("shop", "consume orders");
    const other = await cluster.addUser("other", "consume other");
    const kafka = await shop.kafka();
    const partitions = [{ partitionIndex: 0, committedOffset: 0, committedMetadata: "" }];
    const commit = { groupId: "classic", generationId: -1, memberId: "", retentionTimeMs: -1 };
    await kafka.ask("OffsetCommit", 2, { ...commit, topics: [{ name: "orders", partitions }] });
    await shop.join("consumers", "member", ["orders"]);
    await shop.work("workers", ["orders"]);
    const each = (operations: number) => [operations, operations, operations];
    assertEquals(await operationsOf(shop, true), each(OF_CONSUMER));
    assertEquals(await operationsOf(cluster.root, true), each(OF_CONSUMER | ALTER_CONFIGS));
    assertEquals(await operationsOf(shop, false), each(NOT_REPORTED));
    assertEquals(await operationsOf(other, true), each(NOT_REPORTED));

    // Deleting a group that has no recorded topics needs the permission for all topics.
    await kafka.ask("JoinGroup", 3, joinOf("new", subscription("orders")));
    const request = { groups: ["new"], includeAuthorizedOperations: true };
    const { groups } = await kafka.ask("DescribeGroups", 4, request);
    assertEquals(groups[0].authorizedOperations, OF_CONSUMER & ~DELETE);
    const { results } = await kafka.ask("DeleteGroups", 1, { groupsNames: ["new", "classic"] });
    assertEquals(results.map(({ errorCode }) => errorCode), [groupAuthorizationFailed, none]);

    await shop.join("idle", "member", []);
    const idle = { groupIds: ["idle"], includeAuthorizedOperations: true };
    const [described] = (await kafka.ask("ConsumerGroupDescribe", 0, idle)).groups;
    assertEquals(described.authorizedOperations, OF_CONSUMER & ~DELETE);
  }));
