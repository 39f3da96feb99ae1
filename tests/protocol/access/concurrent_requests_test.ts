/**
 * These tests check requests whose permission depends on state that another request is changing, or
 * that the server knows only from an outdated copy.
 */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { toTrilogError } from "../../../lib/base/errors.ts";
import { MIN_ITERATIONS } from "../../../lib/consensus/net/handshake/credentials.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { Client } from "../../../lib/client/client.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { joinOf, subscription } from "../../gateways/kafka/groups/fixture.ts";
import { DEADLINE_MS, SecuredCluster, type UserSession } from "./secured_cluster.ts";
import { asRoot } from "./table/sqs.ts";

const outcomeOf = (promise: Promise<unknown>) =>
  promise.then(() => "done", (thrown) => toTrilogError(thrown).code);

/** The delays of a second request, which together cover the time that the first one takes. */
const DELAYS_MS = Array.from({ length: 24 }, (_, at) => at / 2);

Deno.test("of two users that initialize a new transactional id at once, one is refused", () =>
  SecuredCluster.run(async (cluster) => {
    const users = [
      await cluster.addUser("shop", "produce orders"),
      await cluster.addUser("other", "produce other"),
    ];
    const initialize = (user: UserSession, id: string) => {
      const request = { asker: null, id, timeoutMs: 60_000, former: null };
      return outcomeOf(user.callCoordinator(id, protocol.beginProducerMethod, request));
    };
    // The first requests also connect, which would keep the two users apart.
    for (const user of users) await initialize(user, user.name);
    for (const id of ["a", "b", "c"]) {
      const outcomes = await Promise.all(users.map((user) => initialize(user, id)));
      assertEquals(outcomes.sort(), ["done", "not_authorized"]);
    }
  }));

Deno.test("a user cannot join a new classic group while a member with a foreign topic is joining", () =>
  SecuredCluster.run(async (cluster) => {
    const shop = await cluster.addUser("shop", "consume orders");
    const other = await cluster.addUser("other", "consume other");
    const [first, second, third] = await Promise.all(
      [shop, other, shop].map((user) => user.newKafkaClient()),
    );
    const join = async (client: typeof first, topic: string, delayMs: number) => {
      await cluster.sleep(delayMs);
      return (await client.ask("JoinGroup", 3, joinOf("g", subscription(topic)))).errorCode;
    };
    const joins = [
      join(first, "orders", 0),
      join(second, "other", 100),
      join(third, "orders", 150),
    ];
    const { none, groupAuthorizationFailed } = kafkaError;
    assertEquals(await Promise.all(joins), [none, groupAuthorizationFailed, none]);
  }));

Deno.test("without users, a work group is configured while it is being deleted", async () => {
  const growth = { initialMembers: 1 };
  const cluster = await VirtualCluster.start(1, { managers: 0, brokers: 1, growth });
  const { client, clock } = cluster.program;
  await cluster.settle(cluster.createTopic("t"));
  const outcomes = new Set<string>();
  await cluster.settle((async () => {
    const jobs = client.jobs("g");
    for (let delayMs = 0; delayMs < 12; delayMs += 0.25) {
      await jobs.configure({ topics: ["t"] });
      const deleted = sleep(clock, delayMs).then(() => jobs.delete());
      await sleep(clock, 6);
      outcomes.add(await outcomeOf(jobs.configure({ retries: 2 })));
      await deleted;
    }
  })());
  assertEquals([...outcomes], ["done"]);
});

Deno.test("a consumer group that is being created cannot be deleted without its topic", () =>
  SecuredCluster.run(async (cluster) => {
    const other = await cluster.addUser("other", "consume other");
    const reserve = (user: UserSession, group: string, topic: string) =>
      user.ask(protocol.reserveGenerationMethod, { requestId: cluster.newName(), group, topic });
    for (const delayMs of DELAYS_MS) {
      for (const hasOtherTopic of [false, true]) {
        const group = cluster.newName();
        if (hasOtherTopic) await reserve(other, group, "other");
        const request = { requestId: cluster.newName(), group };
        await Promise.all([
          reserve(cluster.root, group, "orders"),
          outcomeOf(
            cluster.sleep(delayMs).then(() => other.ask(protocol.deleteGroupMethod, request)),
          ),
        ]);
        const described = cluster.root.ask(protocol.describeGroupMethod, { group });
        assertEquals(await outcomeOf(described), "done", `after ${delayMs} ms`);
      }
    }
  }));

Deno.test("a work group that is gaining a topic cannot be deleted without that topic", () =>
  SecuredCluster.run(async (cluster) => {
    const other = await cluster.addUser("other", "consume other");
    const failures: string[] = [];
    for (const delayMs of DELAYS_MS) {
      const group = cluster.newName();
      await other.client.jobs(group).configure({ topics: ["other"] });
      const jobs = cluster.root.client.jobs(group);
      const [outcome] = await Promise.all([
        outcomeOf(jobs.configure({ topics: ["orders"] })),
        outcomeOf(cluster.sleep(delayMs).then(() => other.client.jobs(group).delete())),
      ]);
      const { topics } = await jobs.describe().catch(() => ({ topics: [] as string[] }));
      if (outcome !== "done" || !topics.includes("orders")) failures.push(`${delayMs}: ${outcome}`);
    }
    assertEquals(failures, []);
  }));

Deno.test("a running worker cannot add a topic to the group of a queue that was just created", () =>
  SecuredCluster.run(async (cluster) => {
    const reader = await cluster.addUser("reader", "consume *");
    // This request makes the coordinator cache the list of queues.
    await reader.work("sqs.news", ["orders"]);
    await asRoot(cluster.root, "CreateQueue", { QueueName: "mail" });
    await rejectsWith("not_authorized", () => reader.work("sqs.mail", ["orders"], { sequence: 9 }));
  }));

Deno.test("a topic can be added to a restore only by a user that may finish the restore", () =>
  SecuredCluster.run(async (cluster) => {
    const lab = await cluster.addUser("lab", "admin lab-*");
    const settings = { retentionBytes: 0, retentionMs: 0 };
    const create = (user: UserSession, restoreId: string, name: string) =>
      user.ask(protocol.createClosedTopicMethod, {
        ...{ restoreId, name, partitions: 1, settings, options: [] },
      });
    await create(cluster.root, "monday", "invoices");
    await rejectsWith("not_authorized", () => create(lab, "monday", "lab-1"));
    await cluster.root.ask(protocol.openRestoreMethod, {
      restoreId: "monday",
      topics: 1,
      users: 0,
    });
    for (const name of ["lab-1", "lab-2"]) await create(lab, "tuesday", name);
  }));

Deno.test("a manager that was disconnected does not act on a password that was changed meanwhile", async () => {
  const cluster = await VirtualCluster.start(1, { brokers: 1 });
  const { deployment, program: { clock, random, sockets, client: anonymous } } = cluster;
  const verifiers = (password: string) =>
    verifiersOf(password, () => utf8(password.padEnd(16)), MIN_ITERATIONS);
  const passwordOf = (password: string) => {
    return { requestId: password, user: "root", verifiers: verifiers(password) };
  };
  const logIn = (address: string, password: string) =>
    Client.unconnected({
      ...{ bootstrap: [address], user: "root", password },
      ...{ clock, random: random.fork(), sockets },
    });
  const grants = [{ right: "admin", topics: "*" }] as const;
  await cluster.settle((async () => {
    const root = { ...passwordOf("old"), grants };
    await anonymous.managers.request(protocol.addUserMethod, root, DEADLINE_MS);
    await sleep(clock, 500);
    const leader = deployment.leader("metadata")!.machine;
    const { name, address } = deployment.managers.find((machine) => machine !== leader)!;
    const others = deployment.managers.map((one) => one.name).filter((one) => one !== name);
    const reconnect = deployment.links.isolate(name, others);
    const ask = <Request>(
      at: string,
      method: protocol.Method<Request, unknown>,
      request: Request,
    ) => outcomeOf(logIn(at, "old").askServer(at, method, request, DEADLINE_MS));
    assertEquals(await ask(leader.address, protocol.setPasswordMethod, passwordOf("new")), "done");
    const outcomes = Promise.all([
      ask(address, protocol.setPasswordMethod, passwordOf("third")),
      ask(address, protocol.userKeyMethod, { user: "root" }),
      ask(address, protocol.addUserMethod, { ...passwordOf("second"), user: "second", grants }),
    ]);
    await sleep(clock, 200);
    reconnect();
    assertEquals(await outcomes, ["unavailable", "unavailable", "unavailable"]);
    const whoami = logIn(address, "new")
      .askServer(address, protocol.whoamiMethod, { consistency: "linearizable" }, DEADLINE_MS);
    assertEquals(await outcomeOf(whoami), "done");
  })());
});

Deno.test("a group is configured with a topic that was just deleted and created again", () =>
  SecuredCluster.run(async (cluster) => {
    const jobs = cluster.root.client.jobs("mail");
    await jobs.configure({ topics: ["orders"] });
    const topicsByIdleTime = [];
    for (const idleMs of [0, 700, 1_400, 15_000]) {
      await cluster.sleep(idleMs);
      await cluster.administer(protocol.deleteTopicMethod, { name: "orders" });
      await cluster.createTopic("orders");
      await jobs.configure({ topics: ["orders"] });
      await cluster.produce("orders", "1");
      await cluster.sleep(12_000);
      const { topics, counts } = await jobs.describe();
      topicsByIdleTime.push([topics, counts.ready]);
    }
    assertEquals(topicsByIdleTime, Array(4).fill([["orders"], 1]));
  }));
