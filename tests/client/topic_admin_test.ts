/** These tests check the library's administration of topics, on virtual time. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { Prng } from "../../lib/base/prng.ts";
import { ClientProcess } from "../../lib/verify/sim/deployment/clients.ts";
import {
  alterTopicMethod,
  configureTopicMethod,
  removeUserMethod,
} from "../../lib/protocol/mod.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const DEFAULTS = {
  partitions: 1,
  untilDone: false,
  retentionMs: 0,
  retentionBytes: 0,
  compact: false,
  autoCreate: true,
  maxMessageBytes: 1024 * 1024,
};

Deno.test("a program creates, alters, lists and deletes topics, and sees each change at once", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1 });
  const { client } = cluster.program;
  const refuses = async (code: string, call: Promise<unknown>) =>
    assertEquals((await assertRejects(() => call, TrilogError)).code, code);
  await cluster.settle((async () => {
    assertEquals(await client.createTopic("mail", { untilDone: true, retentionMs: 5_000 }), true);
    await client.createTopic("last", { compact: true, autoCreate: false, partitions: 2 });
    await refuses("topic_exists", client.createTopic("mail"));
    assertEquals(await client.createTopic("mail", { ifNotExists: true, partitions: 9 }), false);
    assertEquals(await client.listTopics(), [
      { ...DEFAULTS, name: "last", compact: true, autoCreate: false, partitions: 2 },
      { ...DEFAULTS, name: "mail", untilDone: true, retentionMs: 5_000 },
    ]);
    await client.topic("mail");
    const altered = await client.alterTopic("mail", { partitions: 3, untilDone: false });
    assertEquals(altered, { ...DEFAULTS, name: "mail", partitions: 3, retentionMs: 5_000 });
    assertEquals(client.partitionCount("mail"), 3);
    await refuses("invalid_argument", client.alterTopic("mail", { partitions: 2 }));
    assertEquals([await client.deleteTopic("mail"), await client.deleteTopic("mail")], [
      true,
      false,
    ]);
    await refuses("no_such_topic", client.topic("mail"));
    await refuses("no_such_topic", client.alterTopic("mail", {}));
    for (
      const wrong of [{ partitions: 0 }, { retentionMs: 1.5 }, { untilDone: "no" }, { ttl: 1 }]
    ) {
      await refuses("invalid_argument", client.createTopic("other", wrong as object));
    }
  })());
});

Deno.test("a new client gets a refusal as it is while one manager cannot be reached", async () => {
  const cluster = await VirtualCluster.start(1, { brokers: 1 });
  const { deployment } = cluster;
  const codes = [];
  // The clients try the managers in the same order, so one of them begins with the unreachable one.
  for (const { name } of deployment.managers) {
    const { client } = new ClientProcess(deployment, `without-${name}`, new Prng(1));
    deployment.links.isolate(`without-${name}`, [name]);
    const removal = client.managers.request(
      removeUserMethod,
      { requestId: name, user: "u" },
      9_000,
    );
    codes.push(await cluster.settle(removal.catch(({ code }) => code)));
  }
  assertEquals(codes, ["no_such_user", "no_such_user", "no_such_user"]);
});

Deno.test("the change of a topic that is deleted before its settings are read is no refusal", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1 });
  const { client } = cluster.program;
  await cluster.settle((async () => {
    await client.createTopic("mail");
    const request = client.managers.request.bind(client.managers);
    client.managers.request = async (method, ...rest) => {
      const response = await request(method, ...rest);
      if (method === alterTopicMethod) await client.deleteTopic("mail");
      return response;
    };
    const alter = () =>
      assertRejects(() => client.alterTopic("mail", { partitions: 2 }), TrilogError);
    assertEquals([(await alter()).code, (await alter()).code], [
      "outcome_unknown",
      "no_such_topic",
    ]);
  })());
});

Deno.test("a change of a topic is refused only if no part of it has taken effect", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1 });
  const { client } = cluster.program;
  await cluster.settle((async () => {
    await client.createTopic("mail");
    const changed = await client.alterTopic("mail", { retentionMs: 1_000, untilDone: true });
    assertEquals([changed.retentionMs, changed.untilDone], [1_000, true]);
    const request = client.managers.request.bind(client.managers);
    client.managers.request = (method, ...rest) =>
      method === configureTopicMethod
        ? Promise.reject(new TrilogError("not_authorized", "Cannot alter topic mail: revoked"))
        : request(method, ...rest);
    for (
      const [settings, code, partitions] of [
        [{ retentionMs: 2_000 }, "not_authorized", 1],
        [{ partitions: 2 }, "outcome_unknown", 2],
      ]
    ) {
      const alter = () => client.alterTopic("mail", { ...settings, untilDone: false });
      assertEquals((await assertRejects(alter, TrilogError)).code, code);
      assertEquals(await client.alterTopic("mail", {}), { ...changed, partitions });
    }
  })());
});

Deno.test("the deletion of a group whose response is lost does not report it as missing", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1 });
  const { client } = cluster.program;
  const askLeader = client.askLeader.bind(client);
  let losses = 0;
  client.askLeader = async (...request) => {
    const response = await askLeader(...request);
    if (request[1].name !== "groups.delete_work" || losses === 0) return response;
    losses -= 1;
    throw new TrilogError("connection_closed", "Cannot send: it was reset");
  };
  await cluster.settle((async () => {
    const [queue, group] = [client.queue("mail"), client.jobs("mail")];
    await queue.add(1);
    losses = 1;
    assertEquals(await queue.delete(), true);
    await queue.add(2);
    losses = 1;
    assertEquals(await group.delete().catch(({ code }) => code), true);
    assertEquals(await group.delete(), false);
  })());
});
