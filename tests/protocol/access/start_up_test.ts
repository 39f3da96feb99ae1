/** These tests run the calls that an application makes at every start, without `admin`. */

import { assertEquals, assertRejects } from "@std/assert";
import { SecuredCluster } from "./secured_cluster.ts";

Deno.test("createTopic with ifNotExists needs admin only if the topic is missing", () =>
  SecuredCluster.run(async (cluster) => {
    const { client } = await cluster.addUser("app", "produce orders", "produce fresh");
    const options = { untilDone: true, ifNotExists: true };
    assertEquals(await client.createTopic("orders", options), false);
    await assertRejects(() => client.createTopic("fresh", options), Error, "admin permission");
    await assertRejects(() => client.createTopic("orders"), Error, "admin permission");
    assertEquals(await cluster.root.client.createTopic("fresh", options), true);
  }));

Deno.test("configuring a group reports whether that has created it", () =>
  SecuredCluster.run(async ({ root }) => {
    const configure = () => root.client.jobs("senders").configure({ topics: ["orders"] });
    assertEquals([await configure(), await configure()], [true, false]);
    const put = async () => {
      const { status, body } = await root.http("PUT /groups/printers", { retries: 3 });
      const text = typeof body === "string" ? body : new TextDecoder().decode(body);
      return [status, JSON.parse(text).created];
    };
    assertEquals([await put(), await put()], [[200, true], [200, false]]);
  }));
