/** These tests check that a user's own work groups give it no access to those of other users. */

import { assert, assertEquals, assertMatch, assertNotEquals } from "@std/assert";
import { toTrilogError } from "../../../lib/base/errors.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { DEFAULT_WORK_SETTINGS } from "../../../lib/coordinator/jobs/work_rules.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { SecuredCluster, type UserSession } from "./secured_cluster.ts";

/** Another group with the same coordinator partition as `mail`. */
const OTHER = Array.from({ length: 999 }, (_, at) => `g${at}`)
  .find((name) => coordinatorPartitionOf(name) === coordinatorPartitionOf("mail"))!;

const outcomeOf = (promise: Promise<unknown>) =>
  promise.then(() => "done", (thrown) => toTrilogError(thrown).code);

Deno.test("the id of a worker is hidden from inspect, and releases no job from another group", () =>
  SecuredCluster.run(async (cluster) => {
    const { root } = cluster;
    await cluster.produce("orders", "1");
    const web = await cluster.addUser("web", "inspect orders", "consume other");
    await root.work("mail", ["orders"], { worker: "w", sequence: 1, maxJobs: 1, maxWaitMs: 2_000 });
    const idSeenBy = async (user: UserSession) =>
      (await user.callCoordinator("mail", protocol.describeWorkMethod, { group: "mail" }))
        .workers[0].worker;
    assertEquals(await idSeenBy(root), "w");
    assertNotEquals(await idSeenBy(web), "w");
    await web.work(OTHER, ["other"], { worker: "w", sequence: 2 });
    assertEquals((await root.client.jobs("mail").describe()).counts.running, 1);

    await cluster.produce("other", "1");
    const worker = root.client.work("other", { group: "rest", retries: 0 });
    await (await worker.next())!.reject({ error: "no such mailbox" });
    await worker.stop();
    const [{ errors }] = (await web.client.jobs("rest").list()).jobs;
    assertMatch(errors[0].worker, /^\w{0,6}\.\.\.@/);
  }));

Deno.test("of two users that create a group at once, the second needs the first one's topics", () =>
  SecuredCluster.run(async (cluster) => {
    const shop = await cluster.addUser("shop", "consume orders");
    const other = await cluster.addUser("other", "consume other", "produce dead");
    const creations = [
      (user: UserSession, group: string, topic: string, deadLetters: string | null) =>
        user.client.jobs(group).configure({ topics: [topic], ...deadLetters && { deadLetters } }),
      (user: UserSession, group: string, topic: string, deadLetters: string | null) => {
        const settings = { ...protocol.UNCHANGED_SETTINGS, deadLetters };
        return user.work(group, [topic], { sequence: 1, settings });
      },
    ];
    // The first requests also connect, which would keep the two users apart.
    for (const create of creations) await create(shop, "first", "orders", null);
    for (const create of creations) await create(other, "second", "other", null);
    for (const create of creations) {
      const group = cluster.newName();
      const outcomes = await Promise.all([
        outcomeOf(create(shop, group, "orders", null)),
        outcomeOf(create(other, group, "other", "dead")),
      ]);
      assertEquals(outcomes.sort(), ["done", "not_authorized"]);
      assertEquals((await cluster.root.client.jobs(group).describe()).topics.length, 1);
    }
  }));

Deno.test("a restore that meets the creation of a group does not get its dead letters", () =>
  SecuredCluster.run(async (cluster) => {
    const shop = await cluster.addUser("shop", "consume orders");
    const other = await cluster.addUser("other", "admin other", "produce dead");
    const table = { first: 0, finished: 0, lost: 0, jobs: [], totals: null };
    const page = { topic: "other", partition: 0, ...table };
    const settings = { ...DEFAULT_WORK_SETTINGS, deadLetters: "dead" };
    const create = (group: string) => shop.work(group, ["orders"], { sequence: 1 });
    const restore = (group: string) =>
      other.callCoordinator(group, protocol.restoreJobsMethod, { group, settings, page });
    await create("first");
    await restore("second");
    for (const delayMs of [0, 1, 2, 4, 8]) {
      const group = cluster.newName();
      const changes = [create(group), cluster.sleep(delayMs).then(() => restore(group))];
      assertEquals((await Promise.all(changes.map(outcomeOf))).sort(), ["done", "not_authorized"]);
    }
  }));

Deno.test("a reset that adds a topic and a new dead-letter topic are checked one after the other", () =>
  SecuredCluster.run(async (cluster) => {
    const shop = await cluster.addUser("shop", "consume orders", "consume other");
    const other = await cluster.addUser("other", "consume other", "produce dead");
    const { raftGroupId } = cluster.partition("orders");
    const partitionRefs = [{ topic: "orders", partition: 0, raftGroupId, offset: 0 }];
    const settings = { ...protocol.UNCHANGED_SETTINGS, deadLetters: "dead" };
    await shop.work("first", ["orders"]);
    for (const delayMs of [0, 1, 2, 4]) {
      const group = cluster.newName();
      await other.client.jobs(group).configure({ topics: ["other"] });
      const changes = [
        shop.callCoordinator(group, protocol.resetWorkMethod, { group, partitionRefs }),
        cluster.sleep(delayMs).then(() => other.work(group, ["other"], { sequence: 1, settings })),
      ];
      assertEquals((await Promise.all(changes.map(outcomeOf))).sort(), ["done", "not_authorized"]);
    }
  }));

Deno.test("a new coordinator gives a running job only to a worker of the job's topic", () =>
  SecuredCluster.run(async (cluster) => {
    const { root, broker } = cluster;
    await root.client.jobs("mail").configure({ topics: ["orders", "other"] });
    await cluster.produce("orders", "1");
    const other = await cluster.addUser("other", "consume other");
    const request = { sequence: 1, maxJobs: 1, maxWaitMs: 2_000 };
    const { jobs: leased } = await root.work("mail", ["orders"], request);
    const partition = coordinatorPartitionOf("mail");
    broker.coordinators.leaderships.stopCoordinators(
      broker.servedReplica(protocol.COORDINATOR_TOPIC, partition),
    );
    await other.work("mail", ["other"], { worker: "w", leased });
    await other.work("mail", ["other"], { worker: "w", sequence: 1, leased: [] });
    assertEquals((await root.client.jobs("mail").describe()).counts.running, 1);
  }));

Deno.test("producers and consumers of the internal topic are refused at once", () =>
  SecuredCluster.run(async (cluster) => {
    const [{ client }, topic] = [cluster.root, protocol.COORDINATOR_TOPIC];
    const uses = [
      () => cluster.produce(topic, "1"),
      () => cluster.produce(topic, "1", protocol.COORDINATOR_PARTITIONS - 1),
      () => client.enqueue(topic, "1"),
      () => client.enqueue(topic, "1", { id: "a" }),
      () => client.offset(topic, 0, "earliest"),
    ];
    for (const use of uses) await rejectsWith("invalid_topic", use, "it is an internal topic");
  }));

Deno.test("a work group can neither consume the internal topic nor send dead letters to it", () =>
  SecuredCluster.run(async ({ root }) => {
    const [jobs, deadLetters] = [root.client.jobs("mail"), protocol.COORDINATOR_TOPIC];
    const settings = { ...protocol.UNCHANGED_SETTINGS, deadLetters };
    const uses = [
      () => jobs.configure({ topics: ["orders"], deadLetters }),
      () => root.work("mail", ["orders"], { sequence: 1, settings }),
      () => jobs.configure({ topics: [protocol.COORDINATOR_TOPIC] }),
      () => root.work("mail", [protocol.COORDINATOR_TOPIC], { sequence: 1 }),
    ];
    for (const use of uses) await rejectsWith("invalid_argument", use, "is internal");
    assertEquals(await jobs.exists(), false);
  }));

Deno.test("a wait for a job ends soon after its user has lost its permission or its login", () =>
  SecuredCluster.run(async (cluster) => {
    await cluster.root.client.jobs("mail").configure({ topics: ["orders"], steps: true });
    await cluster.produce("orders", "1");
    const address = "orders/0/0";
    const revocations = [
      (user: UserSession) => cluster.setGrant(user, "inspect orders", false),
      (user: UserSession) => cluster.removeUser(user),
      (user: UserSession) => cluster.changePassword(user),
    ];
    for (const revoke of revocations) {
      const web = await cluster.addUser(cluster.newName(), "inspect orders");
      const { parts } = await web.http("GET /groups/mail/job/stream", { address });
      const waits = Promise.all([
        Array.fromAsync(parts!).then((events) => events.join("")),
        web.http("GET /groups/mail/job", { address, wait_seconds: 25 }).then(({ body }) => body),
        outcomeOf(web.client.jobs("mail").job(address).result({ timeoutMs: 60_000 })),
      ]);
      await cluster.sleep(1_000);
      await revoke(web);
      const ended = await Promise.race([waits, cluster.sleep(3_000)]);
      assert(ended, "the waits have ended");
      for (const text of ended) assert(/unauthorized|not_authorized/.test(text), text);
    }
  }));

Deno.test("a signal tells a user that may not create the group that the group is missing", () =>
  SecuredCluster.run(async (cluster) => {
    const web = await cluster.addUser("web", "produce orders", "inspect orders");
    const { address } = await web.client.enqueue("orders", "1");
    await rejectsWith("no_such_group", () => web.client.jobs("mail").job(address).signal("go"));
  }));
