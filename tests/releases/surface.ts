/**
 * What programs can use of a checkout, one thing a line: commands, flags and their words, error
 * codes, what the modules export, and what servers offer. `SOURCE`: the checkout of any version;
 * `HTTP`: a manager of a cluster of that version that has been used, such as http://127.0.0.1:9201.
 *
 *     deno run -A --no-lock --config SOURCE/deno.json tests/releases/surface.ts SOURCE HTTP
 */

import { join, toFileUrl } from "@std/path";
import { outputOf } from "../programs.ts";
import { httpLines, kafkaLines, metricLines } from "./service_surface.ts";

interface Flag {
  readonly type: string;
  readonly choices?: readonly string[];
  readonly env?: string;
  readonly former?: { readonly name: string; readonly words?: Readonly<Record<string, string>> };
}

interface Command {
  readonly name: string;
  readonly flags?: Readonly<Record<string, Flag>>;
  readonly positionals?: Readonly<Record<string, { readonly choices?: readonly string[] }>>;
  readonly words?: string;
  readonly subcommands?: readonly Command[];
}

/** The commands of a checkout: the table in `main.ts` names their modules. */
export async function commandsOf(source: string): Promise<Command[]> {
  const table = Deno.readTextFileSync(join(source, "main.ts"));
  const paths = [...table.matchAll(/=> import\("(.+?)"\)/g)].map(([, path]) => path);
  const modules = await Promise.all(
    paths.map((path) => import(`${toFileUrl(join(source, path))}`)),
  );
  return modules.map(({ command }) => command);
}

function kebab(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

function* commandLines(command: Command, before: string): Generator<string> {
  const path = `${before}${command.name}`;
  yield `command ${path}`;
  if (command.words !== undefined) yield `command ${path} -- WORDS`;
  for (const [name, { choices = [] }] of Object.entries(command.positionals ?? {})) {
    yield `argument ${path} ${kebab(name)}`;
    for (const choice of choices) yield `argument ${path} ${kebab(name)}=${choice}`;
  }
  for (const [name, { type, choices = [], env, former }] of Object.entries(command.flags ?? {})) {
    const words = [...choices, ...Object.keys(former?.words ?? {})];
    for (const known of [name, ...former === undefined ? [] : [former.name]]) {
      yield `flag ${path} --${kebab(known)} ${type}`;
      for (const word of words) yield `flag ${path} --${kebab(known)}=${word}`;
    }
    if (env !== undefined) yield `variable ${path} ${env} --${kebab(name)}`;
  }
  for (const next of command.subcommands ?? []) yield* commandLines(next, `${path} `);
}

/** Names of the commands and of those within them, such as `topic list`. */
export function namesOf(commands: readonly Command[]): Set<string> {
  const lines = commands.flatMap((command) => [...commandLines(command, "")]);
  return new Set(lines.flatMap((line) => /^command ([a-z -]+)$/.exec(line)?.[1] ?? []));
}

async function errorLines(source: string): Promise<string[]> {
  const { errorCodes } = await import(`${toFileUrl(join(source, "lib/base/errors.ts"))}`);
  return Object.keys(errorCodes).map((code) => `error ${code}`);
}

/** What is said of a declaration in `deno doc --json`, as far as it is looked at. */
interface Documented {
  readonly name?: string;
  readonly kind?: string;
  readonly accessibility?: string;
  readonly declarations?: readonly Documented[];
  readonly def?: Documented;
  readonly properties?: readonly Documented[];
  readonly methods?: readonly Documented[];
  readonly tsType?: unknown;
}

async function exportLines(source: string): Promise<string[]> {
  const { exports } = JSON.parse(Deno.readTextFileSync(join(source, "deno.json")));
  const modules = Object.entries<string>(exports).filter(([name]) => name !== ".");
  const lines = modules.map(async ([name, path]) => {
    const printed = await outputOf([Deno.execPath(), "doc", "--json", path], { cwd: source });
    const { nodes } = JSON.parse(printed);
    const [{ symbols }] = Object.values<{ symbols: readonly Documented[] }>(nodes);
    return [
      `module ${path}`,
      ...symbols.flatMap((symbol) => [...symbolLines(symbol, name.slice(2))]),
    ];
  });
  return (await Promise.all(lines)).flat();
}

function* symbolLines(symbol: Documented, module: string): Generator<string> {
  const path = `export ${module} ${symbol.name}`;
  yield path;
  for (const { def } of symbol.declarations ?? []) {
    for (const member of [...def?.properties ?? [], ...def?.methods ?? []]) {
      if (member.accessibility !== undefined && member.accessibility !== "public") continue;
      yield `${path}.${member.name}`;
      for (const word of wordsOf(member.tsType)) yield `${path}.${member.name}=${word}`;
    }
    for (const word of wordsOf(def?.tsType)) yield `${path}=${word}`;
  }
}

/** The words of which a type names one. */
function wordsOf(type: unknown): string[] {
  if (typeof type !== "object" || type === null) return [];
  const { kind, value } = type as { kind?: string; value?: unknown };
  if (kind === "literal") {
    const { string } = value as { string?: string };
    return string === undefined ? [] : [string];
  }
  return kind === "union" ? (value as unknown[]).flatMap(wordsOf) : [];
}

/** The lines, without those of metrics. */
export async function surfaceOf(source: string): Promise<string[]> {
  const commands = await commandsOf(source);
  return [
    ...commands.flatMap((command) => [...commandLines(command, "")]),
    ...await errorLines(source),
    ...await exportLines(source),
    ...await httpLines(source),
    ...await kafkaLines(source),
  ];
}

if (import.meta.main) {
  const [source, http] = Deno.args;
  const lines = [...await surfaceOf(Deno.realPathSync(source)), ...await metricLines(http)];
  console.log([...new Set(lines)].sort().join("\n"));
}
