/** These tests check which group members a client may act as. */

import { assertEquals } from "@std/assert";
import { ANY_TOPIC } from "../../../../lib/protocol/access/access.ts";
import type { KafkaPeer, RequestContext } from "../../../../lib/gateways/kafka/dispatcher.ts";
import type { GroupsHost } from "../../../../lib/gateways/kafka/groups/host.ts";
import {
  MemberPermissions,
  type NamedMember,
} from "../../../../lib/gateways/kafka/groups/permissions.ts";
import { storedGroupName } from "../../../../lib/protocol/groups/group_names.ts";
import { NATIVE_PROTOCOL_TYPE } from "../../../../lib/protocol/groups/kafka_groups.ts";
import type { KafkaGroupView } from "../../../../lib/protocol/mod.ts";
import { subscription } from "./fixture.ts";

const REFUSED = 30;

Deno.test("attack: a client that may act as one member acts as others through their instance ids", async () => {
  const member = (id: string, instance: string | null, topic: string) => ({
    id,
    instance,
    client: "",
    host: "",
    metadata: subscription(topic),
    assignment: new Uint8Array(0),
  });
  const view: KafkaGroupView = {
    name: "g",
    state: "stable",
    born: 1,
    generation: 1,
    protocolType: "consumer",
    protocol: "range",
    topics: [],
    members: [member("own", null, "u"), member("victim", "place", "t")],
  };
  const groups = { request: () => Promise.resolve({ groups: [view] }) };
  const rights = new MemberPermissions({ groups } as unknown as GroupsHost);
  const allows = (_: string, topic: string) => topic === "u" || topic === ANY_TOPIC;
  const peer = { allows } as unknown as KafkaPeer;
  const context = { peer } as RequestContext;
  const refusal = (id: string, instance: string | null) =>
    rights.accessError(context, "g", [{ id, instance }]);
  const spokenFor: NamedMember[] = [{ id: "own", instance: null }, { id: "", instance: null }];
  for (const own of spokenFor) {
    assertEquals(await refusal(own.id, own.instance), 0);
    rights.rememberMember(peer, "g", own);
    assertEquals(await refusal(own.id, own.instance), 0);
    assertEquals(await refusal(own.id, "place"), REFUSED);
  }
});

Deno.test("a classic member of an upgraded group is found by an instance id that is stored escaped", async () => {
  const member = { id: "other", instance: storedGroupName("host 1"), metadata: subscription("t") };
  const view = { protocolType: NATIVE_PROTOCOL_TYPE, topics: ["t"], members: [member] };
  const groups = { request: () => Promise.resolve({ groups: [view] }) };
  const permissions = new MemberPermissions({ groups } as unknown as GroupsHost);
  const allows = (_: string, topic: string) => topic === "u" || topic === ANY_TOPIC;
  const context = { peer: { allows } } as unknown as RequestContext;
  const identities = [{ id: "", instance: "host 1" }];
  assertEquals(await permissions.accessError(context, "g", identities), REFUSED);
});
