/**
 * This module translates a page of the manual into a bash script, which calls the functions of
 * reader.sh.
 */

import { patternOfOutput } from "./expected_output.ts";
import { type CodeBlock, isExempt, partsOf } from "../../../tools/harness/manual_page.ts";

/** The commands that keep running, and therefore need a terminal of their own. */
const SERVER_PATTERN =
  /^(\w+=\S+ +)*trilog (server|up|manager|broker|(atm|kv)(?=.* --id ))(?![^#]*( --help|& *(#|$)))/;
const PROMPT_PATTERN = /^(?:\$|([a-z]+\d+)(?: \(isolated[^)]*\))?>) (.*)$/;

/** The file name and the command with which a `program` block of each language is run. */
export const PROGRAMS: Readonly<Record<string, readonly [string, string]>> = {
  js: ["program.mjs", "node"],
  ts: ["program.ts", "deno run --quiet --no-check -A"],
  python: ["program.py", "python3"],
};

interface Command {
  readonly line: number;
  /** The id of the node at whose prompt the command is typed. The shell has none. */
  readonly prompt: string | undefined;
  readonly text: string;
  readonly output: string[];
  /** A comment that the reader does not see. */
  readonly hiddenComment?: string | undefined;
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`;
}

/** Returns whether bash would run the text without asking for another line. */
function isComplete(text: string): boolean {
  if (text.endsWith("\\")) return false;
  // Most commands are plain, and need no process to show it.
  if (/^trilog [\w ./:=,-]*( #.*)?$/.test(text)) return true;
  const check = new Deno.Command("bash", { args: ["-nc", text], stdin: "null" }).outputSync();
  // An unfinished here-document is only a warning.
  return check.success && check.stderr.length === 0;
}

export function commandsOf(block: CodeBlock): Command[] {
  const commands: Command[] = [];
  const lines = block.text.trimEnd().split("\n");
  for (let at = 0; at < lines.length; at += 1) {
    const line = block.line + 1 + at;
    const typed = block.language === "sh" ? [] : PROMPT_PATTERN.exec(lines[at]);
    if (typed === null) {
      if (commands.length === 0) throw new Error(`Cannot read line ${line}: it has no prompt`);
      commands.at(-1)!.output.push(lines[at]);
      continue;
    }
    let [, prompt, text = lines[at]] = typed;
    while (prompt === undefined && at + 1 < lines.length && !isComplete(text)) {
      text += `\n${lines[at += 1]}`;
    }
    if (!/^\s*(#.*)?$/.test(text)) commands.push({ line, prompt, text, output: [] });
  }
  for (const { output } of commands) while (output.at(-1) === "") output.pop();
  const hiddenComment = block.annotations["last command"];
  return commands.map((command) =>
    command === commands.at(-1) ? { ...command, hiddenComment } : command
  );
}

function callOf(
  { line, prompt, text, output, hiddenComment }: Command,
  isRepeated: boolean,
): string {
  const comments = hiddenComment ?? text.match(/(?<=\s)# .*/g)?.join("\n") ?? "";
  const shown = [quoted(output.join("\n")), quoted(patternOfOutput(output))].join(" ");
  const start = `_at ${line} ${quoted(text)} ${shown};`;
  if (prompt !== undefined) return `${start} _type_at ${prompt}`;
  if (SERVER_PATTERN.test(text.replaceAll("\\\n", " ")) && !/exits with/.test(comments)) {
    if (!output.some((line) => line.includes("Cannot "))) return `${start} _in_terminal`;
  } else if (/\bterminal\b/.test(comments)) return `${start} _in_terminal`;
  const mayFail = output.some((line) => line.includes("Cannot "));
  const status = /exits with (\d+)/.exec(comments)?.[1] ?? (mayFail ? "any" : "0");
  return `${start} ${isRepeated ? "_repeat" : "_expect"} ${status}`;
}

function callsOf(block: CodeBlock, prelude: string, postlude: string): string[] {
  const { line, language, text, annotations } = block;
  const save = (path: string, operator: string, content: string) =>
    `mkdir -p "$(dirname ${path})"; printf %s ${quoted(content)} ${operator} ${path}`;
  if (annotations.file !== undefined) return [save(annotations.file, ">", text)];
  if (annotations.append !== undefined) return [save(annotations.append, ">>", text)];
  if (isExempt(block)) return [];
  if ("program" in annotations) {
    const [file, runtime] = PROGRAMS[language];
    return [
      save(file, ">", `${prelude}\n${text}${postlude}\n`),
      `_at ${line} '${runtime} ${file}'; _expect 0`,
    ];
  }
  if (language !== "sh" && language !== "console") return [];
  return commandsOf(block).map((command) => callOf(command, "eventually" in annotations));
}

/** Returns the script of a page, which is empty if the page has nothing to run. */
export function scriptOf(markdown: string): string {
  const surroundings = { prelude: "", postlude: "" };
  return partsOf(markdown).flatMap((part) => {
    if (part.kind === "block") return callsOf(part, surroundings.prelude, surroundings.postlude);
    if (part.kind === "run") return [`_at ${part.line} ${quoted(part.text)}; _hidden`];
    surroundings[part.kind] = part.text;
    return [];
  }).join("\n");
}
