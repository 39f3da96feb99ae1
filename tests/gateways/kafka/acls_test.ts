/** These tests check which permissions the ACLs of `kafka-acls --producer` grant. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { aclHandlers } from "../../../lib/gateways/kafka/security/acls.ts";
import { Operation } from "../../../lib/gateways/kafka/security/authorized_operations.ts";
import { Dispatcher } from "../../../lib/gateways/kafka/dispatcher.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { grantMethod } from "../../../lib/protocol/users.ts";
import { dispatch, HOST, PEER } from "./peer.ts";

const [TOPIC, TRANSACTIONAL_ID] = [2, 5];
const [LITERAL, PREFIXED] = [3, 4];

/** Sends the tool's ACLs to a cluster whose only topic is `orders`. */
async function addProducer(topic, resourcePatternType) {
  const grants = [];
  const request = (method, { grant }) => {
    if (method === grantMethod) grants.push(grant);
    return Promise.resolve({ users: [{ name: "shop", grants: [] }] });
  };
  const view = { read: () => Promise.resolve({ topics: [{ name: "orders" }] }) };
  const allowed = { principal: "User:shop", host: "*", permissionType: 3, resourcePatternType };
  const creations = [
    [TOPIC, topic, Operation.create],
    [TOPIC, topic, Operation.write],
    [TOPIC, topic, Operation.describe],
    [TRANSACTIONAL_ID, "checkout", Operation.write],
    [TRANSACTIONAL_ID, "checkout", Operation.describe],
  ].map(([resourceType, resourceName, operation]) => (
    { ...allowed, resourceType, resourceName, operation }
  ));
  const dispatcher = new Dispatcher(aclHandlers(HOST, view));
  const peer = { ...PEER, managers: { request } };
  const { results } = await dispatch(dispatcher, "CreateAcls", 3, { creations }, peer);
  return { refused: results.filter(({ errorCode }) => errorCode !== kafkaError.none), grants };
}

Deno.test("a producer's ACLs for an existing topic are accepted, and grant only produce", async () => {
  const grants = [{ right: "produce", topics: "orders" }];
  assertEquals(await addProducer("orders", LITERAL), { refused: [], grants });
});

Deno.test("CREATE is refused where a producer could need it, and never grants admin", async () => {
  for (const [topic, pattern] of [["missing", LITERAL], ["*", LITERAL], ["orders", PREFIXED]]) {
    const { refused, grants } = await addProducer(topic, pattern);
    assertEquals(refused.map(({ errorCode }) => errorCode), [kafkaError.invalidRequest]);
    assertStringIncludes(refused[0].errorMessage, "Create the topic first");
    assertEquals(grants.map(({ right }) => right), ["produce"]);
  }
});
