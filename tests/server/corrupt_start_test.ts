/** This test checks the error of a server that cannot start on a corrupt file, on virtual time. */

import { assertStringIncludes } from "@std/assert";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { serversOptions } from "./virtual_servers.ts";

Deno.test("the error for a manager's corrupt log names the manager's directory", async () => {
  const options = { ...serversOptions(1), brokers: 1, hasOracles: false };
  const cluster = await VirtualCluster.start(1, options);
  const [server] = cluster.deployment.brokers;
  await cluster.settle(cluster.program.client.createTopic("t"));
  await cluster.run(3_000);
  server.stop("kill");
  const { path } = server.disk.durableFiles()
    .find(({ path }) => path.startsWith("manager/") && path.endsWith(".segment"));
  server.disk.corrupt(path, 600, 0xff);
  let failure: unknown;
  cluster.deployment.handleExit = (_, error) => void (failure = error);
  server.start();
  assertStringIncludes(String(failure), `Cannot trust ${path} `);
});
