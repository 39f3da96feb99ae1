/** A real lone server with two cores is killed, moved, copied and recovered. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { systemCopySigns } from "../../../lib/server/copies/deno_copy_signs.ts";
import { assertFails, onLinux } from "../../../tools/harness/harness.ts";
import { LoneServer } from "./lone_server.ts";

onLinux.test("a server with two cores jumps on a copy, but not after a crash or a move", async (harness) => {
  const server = new LoneServer(harness, ["--cores", "2"]);
  const [data, moved, copy] = ["data", "moved", "copy"].map((name) => harness.temporaryPath(name));
  await server.start(data);
  await server.assertWorks();
  assertFails(await harness.run(["recover", data, "--accept-loss"]), 1, "has locked it");
  await server.process.terminate();
  await harness.runWith("cp", ["-a", data, moved]);
  assertEquals(await server.start(moved), "starts");
  await server.process.line("stderr", /has moved.*trilog recover/);
  await server.process.kill();
  assertEquals(await server.start(moved), "starts");
  await server.process.line("stderr", /was unclean.*trilog recover/);

  // The first broker and the manager are older than the second core.
  await harness.runWith("cp", ["-a", moved, copy]);
  await server.assertWorks();
  Deno.removeSync(join(copy, "broker-2"), { recursive: true });
  await harness.runWith("cp", ["-a", join(moved, "broker-2"), copy]);
  await server.process.terminate();
  const { isReliable } = systemCopySigns(join(copy, "manager"), []).fileIdentityOf("run");
  assertEquals(await server.start(copy), isReliable ? "jumps" : "warns");
  if (!isReliable) await server.applyRemedy(copy);
  await server.assertWorks();
  const { stdout } = await harness.run(["explain", "--bootstrap", server.address]);
  assertStringIncludes(stdout, "on a copy of its data");
  await server.process.terminate();

  const trial = await harness.run(["recover", data]);
  assertEquals([trial.code, trial.stdout.includes("nothing was changed")], [1, true]);
  const ofManager = await harness.run(["recover", join(data, "manager")]);
  assertStringIncludes(ofManager.stdout, `trilog recover ${data} --accept-loss`);
  await harness.runOk(["recover", data, "--accept-loss"]);
  assertEquals(await server.start(data), "jumps");
  await server.assertWorks();
  await server.process.terminate();
});
