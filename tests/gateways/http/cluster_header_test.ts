/** These tests check the header with which an HTTP client notices another cluster. */

import { assertEquals } from "@std/assert";
import { Api } from "./api_fixture.ts";

const naming = (cluster: string) => ({ headers: { "trilog-cluster": cluster } });

Deno.test("a request that names another cluster has no effect", async () => {
  const api = await Api.start({ clusterId: () => "new" });
  const refusal = await api.refused("POST /topics", { name: "mail" }, naming("old"));
  assertEquals(refusal, [409, "wrong_cluster"]);
  const { topics, headers } = await api.ask("GET /topics", undefined, naming("new"));
  assertEquals([topics, headers["trilog-cluster"]], [[], "new"]);
});

Deno.test("the cluster is compared before the login, and named only after it", async () => {
  let clusterId: string | null = "new";
  const api = await Api.start({ token: "secret", clusterId: () => clusterId });
  assertEquals(await api.admits(naming("old")), 409);
  for (const line of ["GET /topics", "GET /health"]) {
    assertEquals((await api.ask(line)).headers["trilog-cluster"], undefined);
  }
  clusterId = null;
  assertEquals(await api.admits(naming("old")), 503);
});
