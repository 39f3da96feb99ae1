/** This test follows the procedure for going back to an old release with a backup. */

import { assertEquals } from "@std/assert";
import { temporaryDirectory } from "../support/surroundings.ts";
import { eventually, freeAddress, withHarness } from "../../tools/harness/harness.ts";
import { buildReleased, hasSources, LEVEL_2_RELEASE } from "./builds.ts";

Deno.test(`a compacted topic and users are restored into a new server of ${LEVEL_2_RELEASE}`, {
  ignore: !hasSources(LEVEL_2_RELEASE),
}, async () => {
  const old = await buildReleased(temporaryDirectory(), LEVEL_2_RELEASE);
  await withHarness(async (harness) => {
    const [secret, file] = [harness.temporaryPath("secret"), harness.temporaryPath("backup")];
    Deno.writeTextFileSync(secret, "a-secret-that-is-long-enough", { mode: 0o600 });
    const start = async (build: string) => {
      const [address, token] = [freeAddress(), ["--token-file", secret]];
      const flags = ["--listen", address, "--data", harness.temporaryDirectory(), ...token];
      await harness.startCommand(build, "server", ...flags).line("stderr", /registered/);
      return (words: string[], input = "") =>
        harness.runOk([...words, "--bootstrap", address, ...token], input);
    };
    const atNew = await start(harness.binary);
    await eventually("the topic", () => atNew(["topic", "create", "prices", "--compact"]));
    await atNew(["produce", "prices", "--key-separator", ":"], "tea:3\nrice:2\n");
    await atNew(["user", "add", "root", "--admin", "--new-password-file", secret]);
    await atNew(["user", "add", "shop", "--new-password-file", secret]);
    await atNew(["cluster", "backup", file, "--with-data", "--max-level", "2"]);

    const atOld = await start(old);
    await atOld(["cluster", "restore", file]);
    assertEquals(await atOld(["consume", "prices"]), "3\n2\n");
    assertEquals(await atOld(["user", "list"]), await atNew(["user", "list"]));
  });
});
