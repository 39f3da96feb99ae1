/**
 * This module creates the objects that the operations in the table act on. It creates them as
 * `root`, for the topic `orders`.
 */

import { assertEquals } from "@std/assert";
import * as protocol from "../../../../lib/protocol/mod.ts";
import {
  registerMethod,
  type RegistrationKind,
} from "../../../../lib/protocol/registrations/manager_methods.ts";
import { joinOf, subscription } from "../../../gateways/kafka/groups/fixture.ts";
import type { UserSession } from "../secured_cluster.ts";

export const topic = "orders";

/** Creates a consumer group of the native protocol with one member. */
export async function consumerGroup({ cluster }: UserSession) {
  const named = { group: cluster.newName(), member: "m" };
  await cluster.root.join(named.group, named.member, [topic]);
  return named;
}

/** Creates a work group without workers. */
export async function workGroup({ cluster }: UserSession): Promise<string> {
  const group = cluster.newName();
  await cluster.root.work(group, [topic]);
  return group;
}

/** Creates a work group that has settings and no topics. */
export async function settingsOnlyGroup({ cluster }: UserSession): Promise<string> {
  const group = cluster.newName();
  await cluster.root.work(group, [], { settings: { ...protocol.UNCHANGED_SETTINGS, retries: 1 } });
  return group;
}

/** Creates a group of Kafka's classic protocol and returns its only member. */
export async function classicMember({ cluster }: UserSession) {
  const groupId = cluster.newName();
  const join = { ...joinOf(groupId, subscription(topic)), sessionTimeoutMs: 600_000 };
  const joined = await (await cluster.root.kafka()).ask("JoinGroup", 3, join);
  assertEquals(joined.errorCode, 0);
  return { groupId, memberId: joined.memberId, generationId: joined.generationId };
}

/** Registers an HTTP producer or consumer and returns its id. */
export async function registration({ cluster }: UserSession, kind: RegistrationKind) {
  const { id } = await cluster.administer(registerMethod, {
    kind,
    topic,
    partition: null,
  });
  return id;
}

/** Appends an entry to the managers' log whose text names the topic. */
export async function entryWithText(user: UserSession): Promise<void> {
  await registration(user, "producer");
}

/** Makes sure that the topic `scratch` exists, which operations may change or delete. */
export async function scratchTopic({ cluster }: UserSession): Promise<string> {
  const { topics } = await cluster.root.client.refresh();
  if (!topics.some(({ name }) => name === "scratch")) await cluster.createTopic("scratch");
  return "scratch";
}

/** Makes sure that there is no topic `fresh`, which operations may create. */
export async function missingTopic({ cluster }: UserSession): Promise<string> {
  const { topics } = await cluster.root.client.refresh();
  const name = "fresh";
  if (topics.some((one) => one.name === name)) {
    await cluster.administer(protocol.deleteTopicMethod, { name });
  }
  return name;
}

/** Creates a transactional id that belongs to `root`. */
export async function foreignTransactionalId({ cluster }: UserSession): Promise<string> {
  const id = cluster.newName();
  await (await cluster.root.kafka()).ask("InitProducerId", 4, {
    transactionalId: id,
    transactionTimeoutMs: 60_000,
  });
  return id;
}
