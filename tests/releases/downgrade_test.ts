/** These tests follow the procedure for going back to an old release with a backup. */

import { assertEquals } from "@std/assert";
import { readBackup } from "../../lib/cli/backup/backup_file.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { eventually, freeAddress, withHarness } from "../../tools/harness/harness.ts";
import { buildReleased, hasSources, LEVEL_2_RELEASE, LEVEL_8_RELEASE } from "./builds.ts";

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

Deno.test(`merged batches are restored into a new server of ${LEVEL_8_RELEASE}`, {
  ignore: !hasSources(LEVEL_8_RELEASE),
}, async () => {
  const old = await buildReleased(temporaryDirectory(), LEVEL_8_RELEASE);
  await withHarness(async (harness) => {
    const file = harness.temporaryPath("backup");
    const start = async (build: string) => {
      const address = freeAddress();
      const flags = ["--listen", address, "--data", harness.temporaryDirectory()];
      await harness.startCommand(build, "server", ...flags).line("stderr", /registered/);
      return address;
    };
    const run = (address: string, words: string[], input = "") =>
      harness.runOk([...words, "--bootstrap", address], input);
    const lines = Array.from({ length: 50 }, (_, at) => {
      const headers = [{ key: "number", value: `${at}` }];
      return JSON.stringify({ key: `k${at}`, value: `v${at}`, headers, time: 1e12 + at * 7 % 11 });
    });
    const source = await start(harness.binary);
    await eventually("the topic", () => run(source, ["topic", "create", "logs"]));
    const produce = ["produce", "logs", "--input", "json", "--batch-size", "1B"];
    await run(source, produce, lines.join("\n"));
    await run(source, ["cluster", "backup", file, "--with-data", "--max-level", "8"]);
    assertEquals([...readBackup(file)].filter(({ kind }) => kind === "batch").length, 1);

    const target = await start(old);
    const restore = harness.startCommand(old, "cluster", "restore", file, "--bootstrap", target);
    await restore.line("stdout", /50 messages restored/);
    const consume = ["consume", "logs", "--json"];
    assertEquals(await run(target, consume), await run(source, consume));
  });
});
