/** These tests check the generated shell completion scripts. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { type Command, defineCommand } from "../../lib/terminal/command.ts";
import { completionScript, SHELLS } from "../../lib/terminal/completions.ts";
import { execute, findProgram } from "../../tools/harness/programs.ts";
import { temporaryFile } from "../support/surroundings.ts";

const examples = ["trilog a", "trilog b"] as const;

const commands: readonly Command[] = [
  defineCommand({
    name: "topic",
    summary: "it's about topics: all of them",
    examples,
    subcommands: [
      defineCommand({
        name: "create",
        summary: "create a topic",
        examples,
        flags: {
          partitions: { type: "integer", help: "how many" },
          acks: { type: "choice", choices: ["quorum", "leader"], help: "when" },
          dataDirectory: { type: "path", help: "where" },
        },
        positionals: { name: { help: "" } },
      }),
      defineCommand({ name: "list", summary: "list topics", examples }),
      defineCommand({
        name: "delete",
        summary: "delete a topic",
        examples,
        flags: { group: { type: "name", help: "", completion: "group" } },
        positionals: { name: { help: "", completion: "topic" } },
      }),
    ],
  }),
  defineCommand({
    name: "completions",
    summary: "completion scripts",
    examples,
    positionals: { shell: { help: "", choices: ["bash", "zsh", "fish"] } },
  }),
  defineCommand({
    name: "inspect",
    summary: "look",
    examples,
    positionals: { directory: { help: "", completion: "file" } },
  }),
];

const bash = findProgram("bash");
const ignore = bash === null;

/** Returns the completions that bash offers for the last word of a line. */
async function bashOffers(...words: string[]): Promise<string[]> {
  const quoted = ["trilog", ...words].map((word) => `'${word}'`).join(" ");
  const script = `${completionScript("bash", commands)}
COMP_WORDS=(${quoted}); COMP_CWORD=${words.length}
compopt() { echo "files"; }
trilog() { echo "$3-one $3-two"; }
_trilog
printf '%s\\n' "\${COMPREPLY[@]}"`;
  const { code, stdout, stderr } = await new Deno.Command(bash!, { args: ["-c", script] })
    .output();
  assertEquals([code, new TextDecoder().decode(stderr)], [0, ""]);
  return new TextDecoder().decode(stdout).split("\n").filter((line) => line !== "");
}

for (const shell of SHELLS) {
  const ignore = findProgram(shell) === null;
  Deno.test(`the script for ${shell} is well formed`, { ignore }, async () => {
    const file = temporaryFile("completions");
    await Deno.writeTextFile(file, completionScript(shell, commands));
    const { code, stderr } = await new Deno.Command(shell, { args: ["-n", file] }).output();
    assertEquals([code, new TextDecoder().decode(stderr)], [0, ""]);
  });
}

Deno.test(
  "bash completes commands, subcommands, flags, choices and paths",
  { ignore },
  async () => {
    assertEquals(await bashOffers(""), ["topic", "completions", "inspect"]);
    assertEquals(await bashOffers("to"), ["topic"]);
    assertEquals(await bashOffers("topic", ""), ["create", "list", "delete"]);
    assertEquals(await bashOffers("topic", "create", "--pa"), ["--partitions"]);
    assertEquals(await bashOffers("topic", "create", "--acks", ""), ["quorum", "leader"]);
    assertEquals(await bashOffers("topic", "create", "--data-directory", ""), ["files"]);
    assertEquals(await bashOffers("topic", "create", "--partitions", ""), []);
    const common = ["--json", "--help", "--version"];
    assertEquals(await bashOffers("topic", "--json", "list", "--"), common);
    assertEquals(await bashOffers("completions", "z"), ["zsh"]);
    assertEquals(await bashOffers("topic", "create", "--", ""), []);
  },
);

Deno.test(
  "bash completes names of the cluster, and files of a positional",
  { ignore },
  async () => {
    assertEquals(await bashOffers("topic", "delete", ""), ["topic-one", "topic-two"]);
    assertEquals(await bashOffers("topic", "delete", "topic-t"), ["topic-two"]);
    assertEquals(await bashOffers("topic", "delete", "--group", ""), ["group-one", "group-two"]);
    assertEquals(await bashOffers("topic", "create", ""), [], "there is no list of new names");
    assertEquals(await bashOffers("inspect", "./d"), ["files"]);
  },
);

Deno.test("every command and flag is in every shell's script", () => {
  for (const shell of SHELLS) {
    const script = completionScript(shell, commands);
    for (const word of ["topic", "create", "list", "completions", "quorum", "data-directory"]) {
      assertStringIncludes(script, word, `${shell} lacks ${word}`);
    }
  }
  assertStringIncludes(completionScript("fish", commands), "it\\'s about topics: all of them");
  assertStringIncludes(completionScript("zsh", commands), "it'\\''s about topics\\: all of them");
});

Deno.test("the script for bash needs nothing that bash 3.2 lacks", { ignore }, async () => {
  const script = completionScript("bash", commands);
  const newer =
    /mapfile|readarray|coproc|(declare|local) -[Agnlu]|;;&|;&|\|&|&>>|\[-\d|\w(,,|\^\^|@\w)\}/;
  assertEquals(newer.exec(script), null);
  // In bash 3.2, `source` reads nothing from a pipe.
  assertEquals(script.includes("source <("), false);
  const file = temporaryFile("two words");
  Deno.writeTextFileSync(file, "");
  const withoutCompopt = `enable -n compopt 2>/dev/null\n${script}
COMP_WORDS=(trilog inspect "$0"); COMP_CWORD=2; _trilog; printf '%s\\n' "\${COMPREPLY[@]}"`;
  const { stdout, stderr } = await execute([bash!, "-c", withoutCompopt, file.slice(0, -6)]);
  assertEquals([stdout, stderr], [`${file.replaceAll(" ", "\\ ")}\n`, ""]);
});
