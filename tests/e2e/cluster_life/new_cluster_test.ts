/** A server with a token cannot tell its first start from a start after the loss of its disk. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { processes } from "../../../tools/harness/harness.ts";
import { Servers } from "../../../tools/harness/servers.ts";

processes.test("a server with a token that has lost its disk waits for a backup, which holds the data", async (harness) => {
  const [token, backup] = ["token", "backup"].map((name) => harness.temporaryPath(name));
  Deno.writeTextFileSync(token, "s3cret", { mode: 0o600 });
  const login = ["--token-file", token];
  const servers = new Servers(harness);
  const run = (words: string[], input = "") => servers.cluster.runOk([...words, ...login], input);
  const lost = await servers.started(1, ...login);
  assertEquals(await run(["cluster", "open"]), "the cluster is open\n");
  await run(["topic", "create", "t"]);
  await run(["produce", "t"], "saved\n");
  await run(["cluster", "backup", backup]);
  await lost.kill();
  Deno.removeSync(join(servers.cluster.data, "1"), { recursive: true });

  const empty = await servers.started(1, ...login);
  const { text: notice } = await empty.line("stderr", /closed to applications/);
  const refused = await servers.cluster.run(["kv", "set", "k", "v", "--timeout", "3s", ...login]);
  for (const text of [notice, refused.stderr]) {
    assertStringIncludes(text, "trilog cluster restore");
    assertStringIncludes(text, "trilog cluster open");
  }
  await run(["cluster", "restore", backup]);
  assertEquals(await run(["consume", "t"]), "saved\n");
});
