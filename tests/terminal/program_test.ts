/** These tests check how the program dispatches commands, prints help and reports errors. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { type ErrorCode, TrilogError } from "../../lib/base/errors.ts";
import { type Context, defineCommand, type Interruption } from "../../lib/terminal/command.ts";
import {
  type CommandTable,
  exitStatus,
  exitStatusOf,
  runProgram,
} from "../../lib/terminal/program.ts";
import { FakeTerminal } from "./fake_terminal.ts";
import { temporaryFile } from "../support/surroundings.ts";

const examples = ["trilog greet ann", "trilog greet ann --times 3"] as const;

const greet = defineCommand({
  name: "greet",
  summary: "greets somebody",
  details: "As often as asked.",
  examples,
  flags: {
    times: { type: "integer", default: "1", help: "how often" },
    tone: { type: "choice", choices: ["warm", "cold"], default: "warm", help: "how" },
    note: { type: "string", required: true, env: "TEST_NOTE", help: "what for" },
  },
  positionals: { name: { help: "whom" } },
  async run({ flags, args, terminal, json }) {
    // These lines compile only if the types are inferred from the declaration.
    const times: number = flags.times;
    const tone: "warm" | "cold" = flags.tone;
    const note: string = flags.note;
    for (let count = 0; count < times; count += 1) {
      await terminal.print(json ? JSON.stringify({ tone, note }) : `hello ${args.name}`);
    }
    return 0;
  },
});

/** Returns a program whose only command, `try`, calls `run`. */
function only(run: (context: Context) => number | Promise<number>, more = {}): CommandTable {
  const command = defineCommand({ name: "try", summary: "", examples, run, ...more });
  return { try: () => Promise.resolve({ command }) };
}

async function run(
  words: readonly string[],
  options: { commands?: CommandTable; terminal?: FakeTerminal; signal?: AbortSignal } = {},
) {
  const terminal = options.terminal ?? new FakeTerminal({ environment: { TEST_NOTE: "n" } });
  const status = await runProgram(words, {
    version: "1.2.3",
    commands: options.commands ?? { greet: () => Promise.resolve({ command: greet }) },
    terminal,
    onStart: () => options.signal ?? new AbortController().signal,
  });
  return { status, stdout: terminal.stdout, stderr: terminal.stderr };
}

Deno.test("a command runs with its values and its status is the program's", async () => {
  assertEquals(await run(["greet", "ann", "--times", "2"]), {
    status: 0,
    stdout: "hello ann\nhello ann\n",
    stderr: "",
  });
  assertEquals((await run(["greet", "ann", "--json"])).stdout, `{"tone":"warm","note":"n"}\n`);
});

Deno.test("a comment among the words of a user's command gets a warning", async () => {
  const commands = only(({ words }) => words.length, { words: "a command" });
  const { status, stderr } = await run(["try", "--", "ls", "#", "note"], { commands });
  assertEquals(status, 3);
  assertStringIncludes(stderr, "warning: # is passed on");
  assertEquals((await run(["try", "--", "grep", "#"], { commands })).stderr, "");
});

Deno.test("an argument whose bytes the runtime has replaced is refused", async () => {
  const { status, stdout, stderr } = await run(["greet", "ann\uFFFD"]);
  assertEquals([status, stdout], [2, ""]);
  assertStringIncludes(stderr, "an argument is not UTF-8");
});

Deno.test("an unknown command is wrong usage with a suggestion", async () => {
  assertEquals(await run(["gret", "ann"]), {
    status: 2,
    stdout: "",
    stderr: "trilog: Cannot run trilog gret: there is no such command; did you mean greet?\n",
  });
  for (const word of ["constructor", "__proto__", "toString", "--frob"]) {
    assertEquals((await run([word])).status, 2, word);
  }
});

Deno.test("help shows usage, flags with their defaults, and the examples", async () => {
  const { status, stdout } = await run(["greet", "--help"]);
  assertEquals(status, 0);
  for (
    const part of [
      "Usage: trilog greet [FLAGS] NAME",
      "As often as asked.",
      "--times N         how often (default 1)",
      "--tone warm|cold  how (default warm)",
      "--note TEXT       what for (required; env $TEST_NOTE)",
      ...examples,
    ]
  ) {
    assertStringIncludes(stdout, part);
  }
  assertEquals((await run(["help", "greet"])).stdout, stdout);
  assertEquals((await run(["greet", "ann", "--frobnicate", "-h"])).stdout, stdout);
});

Deno.test("help of the program lists the commands; no command at all is wrong usage", async () => {
  const { status, stdout } = await run(["--help"]);
  assertEquals(status, 0);
  assertStringIncludes(stdout, "greet  greets somebody");
  assertEquals(await run([]), { status: 2, stdout: "", stderr: stdout });
});

Deno.test("the version shows wherever it is asked for", async () => {
  for (const words of [["--version"], ["greet", "--version"]]) {
    assertEquals((await run(words)).stdout, "trilog 1.2.3\n");
  }
});

Deno.test("an error goes to stderr, as text or as JSON, and decides the status", async () => {
  const commands = only(() => {
    throw new TrilogError("unavailable", "Cannot do it: no", { leader: "h:1" });
  });
  assertEquals(await run(["try"], { commands }), {
    status: 3,
    stdout: "",
    stderr: "trilog: Cannot do it: no (unavailable)\n",
  });
  const { status, stderr } = await run(["try", "--json"], { commands });
  assertEquals(status, 3);
  assertEquals(JSON.parse(stderr), {
    ok: false,
    code: "unavailable",
    message: "Cannot do it: no",
    retryable: true,
    leader: "h:1",
  });
});

Deno.test("every kind of failure has its exit status", () => {
  const expected: [ErrorCode, number][] = [
    ["usage", 2],
    ["unknown_command", 2],
    ["unavailable", 3],
    ["deadline_exceeded", 3],
    ["outcome_unknown", 3],
    ["connection_closed", 3],
    ["cancelled", 130],
    ["insufficient_funds", 1],
    ["no_such_topic", 1],
    ["corrupt", 1],
    ["internal", 1],
  ];
  for (const [code, status] of expected) {
    assertEquals(exitStatusOf(new TrilogError(code, "Cannot: x")), status, code);
  }
});

Deno.test("an unexpected error shows its stack, because it is a bug", async () => {
  const commands = only(() => {
    throw new RangeError("oh");
  });
  const { status, stderr } = await run(["try"], { commands });
  assertEquals(status, 1);
  assertStringIncludes(stderr, "RangeError: oh");
  assertStringIncludes(stderr, "program_test.ts");
  assertStringIncludes(stderr, "trilog: Cannot carry on: oh (internal)");
});

Deno.test("a file that cannot be used is reported with the reason, without a stack", async () => {
  const path = temporaryFile("missing");
  const commands = only(() => Deno.readFile(path).then(() => 0));
  const { status, stderr } = await run(["try"], { commands });
  // Each system has its own words for the reason.
  const shown = stderr.replace(
    /: (no such file or directory|[a-z ]+(found|specified)\.?) \(/,
    ": REASON (",
  );
  assertEquals([status, shown], [1, `trilog: Cannot read ${path}: REASON (invalid_argument)\n`]);
});

Deno.test("the program exits quietly when its reader closes the pipe", async () => {
  const terminal = new FakeTerminal({ closesAfterBytes: 10, environment: { TEST_NOTE: "n" } });
  const { status, stderr } = await run(["greet", "ann", "--times", "5"], { terminal });
  assertEquals([status, stderr], [exitStatus.outputClosed, ""]);
});

Deno.test("a graceful command that was interrupted ends with 130, a server with its own", async () => {
  const statuses: Record<string, number> = {};
  for (const interruption of ["graceful", "server"] satisfies Interruption[]) {
    const controller = new AbortController();
    const commands = only(({ signal }) => {
      controller.abort();
      return signal.aborted ? 0 : 1;
    }, { interruption });
    const { status } = await run(["try"], { commands, signal: controller.signal });
    statuses[interruption] = status;
  }
  assertEquals(statuses, { graceful: 130, server: 0 });
});

Deno.test("the lines of every command are escaped for a terminal, and exact for a pipe", async () => {
  const commands = only(async ({ terminal }) => {
    await terminal.print('"\u202e\u009b"');
    return 0;
  });
  const printed = async (isTerminal: boolean, ...flags: string[]) => {
    const terminal = new FakeTerminal({ isTerminal });
    const onStart = () => new AbortController().signal;
    await runProgram(["try", ...flags], { version: "1", commands, terminal, onStart });
    return terminal.stdout;
  };
  assertEquals(await printed(true), '"\\u{202e}\\u{9b}"\n');
  assertEquals(await printed(true, "--json"), '"\\u202e\\u009b"\n');
  assertEquals(await printed(false), '"\u202e\u009b"\n');
});
