/** These tests check what is special about the compiled form, on its stand-in. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { dirname, join } from "@std/path";
import { sharedFolder } from "../../tools/harness/shared_folders.ts";
import { buildStandIn, embeddedIn } from "../stand_in/build.ts";
import {
  assertFails,
  eventually,
  type Harness,
  onLinux,
  type RunningProcess,
} from "../../tools/harness/harness.ts";

async function standIn(): Promise<string> {
  const fill = async (folder: string) => void await buildStandIn(folder);
  return join(await sharedFolder("stand-in", fill), "trilog");
}

function serverWords(harness: Harness): string[] {
  return ["server", "--listen", "127.0.0.1:0", "--data", harness.temporaryPath("data")];
}

async function addressOf(server: RunningProcess): Promise<string> {
  return (await server.line("stderr", /^listening on /)).text.slice("listening on ".length);
}

onLinux.test("a compiled binary has no code cache, no prompts, and only the program's modules", async () => {
  const { metadata, files } = embeddedIn(join(dirname(await standIn()), "compiled"));
  const { code_cache_key, permissions, node_modules } = metadata;
  assertEquals([code_cache_key, permissions.prompt, node_modules], [null, false, null]);
  assertEquals([...files.keys()].filter((name) => !name.endsWith(".js")), []);
});

onLinux.test("a compiled server raises its limit on open files, and warns if it stays low", async (harness) => {
  const script = 'ulimit -Sn 256 && ulimit -Hn 1000 && exec "$0" "$@"';
  const server = harness.startCommand("sh", "-c", script, await standIn(), ...serverWords(harness));
  await addressOf(server);
  const limits = Deno.readTextFileSync(`/proc/${server.pid}/limits`);
  assertEquals(/^Max open files +(\d+)/m.exec(limits)![1], "1000");
  await server.line("stderr", /the limit on open files is low.*limit=1000 .*ulimit -Hn/);
});

onLinux.test("a compiled command keeps only the permissions that it needs", async (harness) => {
  const [binary, report] = [await standIn(), harness.temporaryPath("permissions")];
  const start = (...words: string[]) =>
    harness.startCommand("env", `TRILOG_STAND_IN_REPORT=${report}`, binary, ...words);
  const keptBy = async (process: RunningProcess) => {
    assertEquals(await process.status(), 0, process.text("stderr"));
    return Deno.readTextFileSync(report);
  };
  const server = start(...serverWords(harness));
  const bootstrap = ["--bootstrap", await addressOf(server)];
  assertEquals(await keptBy(start("topic", "list", ...bootstrap)), "");
  assertEquals(await keptBy(start("lock", "x", ...bootstrap, "--", "sh", "-c", ":")), "run");
  await harness.runWith(binary, ["topic", "create", "t", ...bootstrap]);
  await harness.runWith(binary, ["produce", "t", ...bootstrap], "job\n");
  const worker = start("work", "t", "--group", "g", "--max", "1", ...bootstrap, "--", "cat");
  assertEquals(await keptBy(worker), "run");
  assertStringIncludes(worker.text("stdout"), "job");
  await using endpoint = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => new Response(),
  );
  const secret = harness.temporaryPath("secret");
  Deno.writeTextFileSync(secret, `whsec_${btoa("s".repeat(32))}`, { mode: 0o600 });
  const posting = ["--url", `http://127.0.0.1:${endpoint.addr.port}/`, "--secret-file", secret];
  assertEquals(
    await keptBy(start("work", "t", "--group", "h", "--max", "1", ...bootstrap, ...posting)),
    "",
  );
  server.signal("SIGTERM");
  assertEquals(await keptBy(server), "");
});

onLinux.test("a server restarts its broker after the binary was removed and replaced", async (harness) => {
  const [binary, words] = [harness.temporaryPath("trilog"), serverWords(harness)];
  Deno.copyFileSync(await standIn(), binary);
  const server = harness.startCommand(binary, ...words, "--cores", "2");
  const brokerOtherThan = (old: number) =>
    eventually("the second broker", () => {
      const pid = Number(Deno.readTextFileSync(join(words.at(-1)!, "broker-2", "lock")));
      return pid > 0 && pid !== old ? pid : null;
    });
  const first = await brokerOtherThan(0);
  Deno.renameSync(binary, `${binary}.old`);
  Deno.kill(first, "SIGKILL");
  const { text } = await server.line("stderr", /cannot be started and will be retried/);
  assertStringIncludes(text, `with ${binary}: there is no such file`);
  Deno.copyFileSync(`${binary}.old`, `${binary}.new`);
  Deno.renameSync(`${binary}.new`, binary);
  await brokerOtherThan(first);
  assertEquals(await server.terminate(), 0);
});

onLinux.test("neither form advises a flag of Deno for a protected path", async (harness) => {
  for (const binary of [await standIn(), harness.binary]) {
    for (const command of [["server", "--listen", "127.0.0.1:0", "--data"], ["inspect"]]) {
      const result = await harness.runWith(binary, [...command, "/dev/shm/trilog-test"]);
      assertFails(result, 1, "it is a protected system path. Choose a path outside /dev");
      assert(!result.stderr.includes("--allow"), result.stderr);
    }
  }
});
