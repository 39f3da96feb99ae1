/** These tests check which job an id names, and who may see ids. */

import { assertEquals, assertRejects } from "@std/assert";
import { GroupResults } from "../../../../lib/coordinator/jobs/results/group_results.ts";
import { SecuredCluster } from "../../../protocol/access/secured_cluster.ts";
import { scenario } from "./scenario.ts";

Deno.test("an id names its newest job before the group has scanned it", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q");
    const worker = queue.process(({ data }) => data);
    await (await queue.add("old", { id: "a", uniqueForMs: 1 })).result();
    await worker.stop();
    await queue.add("other");
    for (let round = 0; round < 4; round += 1) {
      await wait(4_700);
      const { address } = await queue.add("new", { id: "a", uniqueForMs: 1 });
      await wait(20);
      assertEquals((await queue.job({ id: "a" }).status()).address, address);
    }
  }));

Deno.test("an id names its newest job among several partitions and topics", () =>
  scenario(async ({ client, wait }) => {
    for (const topic of ["a", "b"]) await client.createTopic(topic, { partitions: 4 });
    const jobs = client.jobs("g");
    await jobs.configure({ topics: ["a", "b"], keepResultsMs: 60_000 });
    const steps = [["a", "1", 900_000], ["b", "1", 800_000], ["b", "2", 9_000], ["a", "2", 1]];
    for (const [topic, key, uniqueForMs] of steps) {
      const { address, duplicate } = await client.enqueue(topic, "", { id: "x", key, uniqueForMs });
      await wait(20);
      assertEquals([(await jobs.job({ id: "x" }).status()).address, duplicate], [address, false]);
    }
  }));

Deno.test("an expired id still lets an unfinished job be read, retried and cancelled", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { retries: 0 });
    const worker = queue.process(() => Promise.reject(new Error("failed")), { onError: () => {} });
    const { address } = await queue.add("old", { id: "a", uniqueForMs: 1 });
    await assertRejects(() => queue.job(address).result());
    await worker.stop();
    await wait(1_000);
    const job = { id: "a" };
    assertEquals((await queue.get(job))?.address, address);
    assertEquals([await queue.retry(job), await queue.cancel(job)], [1, 1]);
    assertEquals([await queue.get(job), await queue.cancel(job)], [null, 0]);
    assertEquals(await queue.cancel({ id: "unknown" }), 0);
  }));

Deno.test("a lookup by id does not depend on the records that were removed earlier", () => {
  const [older, newer] = [0, 1].map((offset) => (
    { sharePartition: 1, offset, id: "a", enqueuedAtMs: 9 - offset }
  ));
  const results = new GroupResults();
  for (const openId of [older, newer]) results.addId(openId);
  assertEquals(results.find("a"), newer);
  results.removeId(newer);
  assertEquals(results.find("a"), older);
  results.removeId(older);
  assertEquals(results.find("a"), null);
});

Deno.test("a user with inspect sees results, but only the ids that it already knows", () =>
  SecuredCluster.run(async (cluster) => {
    const web = await cluster.addUser("web", "inspect orders");
    const queue = cluster.root.client.queue("orders");
    const worker = queue.process(() => "sent");
    const done = await queue.add(1, { id: "ann@example.com" });
    await done.result();
    await worker.stop();
    const open = await queue.add(2, { id: "bob@example.com" });
    const jobs = web.client.jobs("orders");
    const shownIds = async () => [
      (await jobs.job(done.address).status()).id,
      (await jobs.job(open.address).status()).id,
      (await jobs.results()).results[0].id,
      JSON.parse((await web.http("GET /groups/orders/results")).body).results[0].id,
    ];
    assertEquals(await shownIds(), [null, null, null, null]);
    const { id, result } = await jobs.job({ id: "ann@example.com" }).status();
    assertEquals([id, result], ["ann@example.com", "sent"]);
    await cluster.setGrant(web, "consume orders", true);
    assertEquals((await shownIds()).map((id) => id.slice(0, 3)), ["ann", "bob", "ann", "ann"]);
  }));
