/**
 * These tests run the program as a process, and check the exit status and output of commands that
 * need no cluster.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { VERSION, VERSION_TEXT } from "../../lib/base/version.ts";
import { findProgram } from "../../tools/harness/programs.ts";
import { skipUnlessLinux } from "../../tools/harness/skipping.ts";

const ROOT = join(import.meta.dirname!, "../..");

function trilog(...words: string[]): Deno.Command {
  return new Deno.Command(Deno.execPath(), {
    args: ["run", "--no-check", "-A", join(ROOT, "main.ts"), ...words],
    stdout: "piped",
    stderr: "piped",
    env: { NO_COLOR: "1" },
  });
}

async function run(...words: string[]): Promise<{ code: number; stdout: string; stderr: string }> {
  const { code, stdout, stderr } = await trilog(...words).output();
  const decoder = new TextDecoder();
  return { code, stdout: decoder.decode(stdout), stderr: decoder.decode(stderr) };
}

Deno.test("the version is that of deno.json", async () => {
  const { version } = JSON.parse(await Deno.readTextFile(join(ROOT, "deno.json")));
  assertEquals(VERSION, version);
  assertEquals(await run("--version"), { code: 0, stdout: `trilog ${VERSION_TEXT}\n`, stderr: "" });
});

Deno.test("wrong usage exits with 2 and a suggestion, on stderr only", async () => {
  const command = await run("completion", "bash");
  assertEquals([command.code, command.stdout], [2, ""]);
  assertStringIncludes(command.stderr, "did you mean completions?");
  const flag = await run("completions", "--jsn", "bash");
  assertEquals([flag.code, flag.stdout], [2, ""]);
  assertStringIncludes(flag.stderr, "did you mean --json?");
  const json = await run("completions", "--json", "basch");
  assertEquals(json.code, 2);
  assertEquals(JSON.parse(json.stderr).code, "usage");
});

Deno.test("help lists every command of the table, each with a summary and two examples", async () => {
  const { code, stdout } = await run("--help");
  assertEquals(code, 0);
  const table = await Deno.readTextFile(join(ROOT, "main.ts"));
  const rows = [...table.matchAll(/^ {2}(\w+): \(\) => import\("(.*)"\)/gm)];
  assertEquals(rows.some(([, name]) => name === "completions"), true);
  for (const [, name, path] of rows) {
    assertEquals(new RegExp(`^  ${name} +\\S`, "m").test(stdout), true, `${name} is not listed`);
    const { command } = await import(join(ROOT, path));
    assertEquals([command.name, command.examples.length >= 2], [name, true]);
  }
});

const bash = findProgram("bash");

Deno.test("the completion script of the program is well formed", { ignore: !bash }, async () => {
  const { code, stdout } = await run("completions", "bash");
  assertEquals(code, 0);
  const check = new Deno.Command(bash!, { args: ["-n"], stdin: "piped", stderr: "piped" }).spawn();
  const writer = check.stdin.getWriter();
  await writer.write(new TextEncoder().encode(stdout));
  await writer.close();
  const { success } = await check.output();
  assertEquals(success, true);
});

Deno.test("the program exits quietly with the status of SIGPIPE when its reader closes the pipe", async () => {
  const child = trilog("completions", "bash").spawn();
  await child.stdout.cancel();
  const { code } = await child.status;
  const stderr = await new Response(child.stderr).text();
  assertEquals([code, stderr], [141, ""]);
});

Deno.test({
  name: "a stream that cannot be read or written is reported without a stack trace",
  // Other systems have no /dev/full.
  ignore: skipUnlessLinux(),
  async fn() {
    const shell = async (redirection: string, ...words: string[]) => {
      const program = [Deno.execPath(), "run", "--no-check", "-A", join(ROOT, "main.ts"), ...words];
      const script = `"$0" "$@" ${redirection}`;
      const command = new Deno.Command("/bin/sh", { args: ["-c", script, ...program] });
      const { code, stderr } = await command.output();
      return [code, new TextDecoder().decode(stderr)];
    };
    assertEquals(await shell("> /dev/full", "--version"), [
      1,
      "trilog: Cannot write to standard output: No space left on device (os error 28) (disk_failed)\n",
    ]);
    assertEquals(await shell("< /", "kv", "--connect", "127.0.0.1:1"), [
      1,
      "trilog: Cannot read standard input: Is a directory (os error 21) (disk_failed)\n",
    ]);
  },
});
