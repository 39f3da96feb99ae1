/**
 * This script records the public interface of a release in `interface/surface.txt`, one item per line.
 * The items are commands, flags and their values, error codes, module exports, the course's types,
 * and the interfaces of servers. `SOURCE` is a checkout of the release. `HTTP` is the URL of a
 * manager, such as http://127.0.0.1:9201, in a cluster of that release that has already been used.
 *
 *     deno run -A --frozen --config SOURCE/deno.json tests/releases/surface.ts SOURCE HTTP
 */

import { join, toFileUrl } from "@std/path";
import { commandsOf } from "../../tools/harness/checkout_commands.ts";
import { outputOf } from "../../tools/harness/programs.ts";
import { writeRecord } from "./records.ts";
import {
  declaredMetricLines,
  httpLines,
  kafkaLines,
  metricLines,
  sqsLines,
} from "./service_surface.ts";

interface Flag {
  readonly type: string;
  readonly choices?: readonly string[];
  readonly env?: string;
}

interface Command {
  readonly name: string;
  readonly flags?: Readonly<Record<string, Flag>>;
  readonly positionals?: Readonly<Record<string, { readonly choices?: readonly string[] }>>;
  readonly words?: string;
  readonly subcommands?: readonly Command[];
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
  for (const [name, { type, choices = [], env }] of Object.entries(command.flags ?? {})) {
    yield `flag ${path} --${kebab(name)} ${type}`;
    for (const word of choices) yield `flag ${path} --${kebab(name)}=${word}`;
    if (env !== undefined) yield `variable ${path} ${env} --${kebab(name)}`;
  }
  for (const next of command.subcommands ?? []) yield* commandLines(next, `${path} `);
}

async function errorLines(source: string): Promise<string[]> {
  const { errorCodes } = await import(`${toFileUrl(join(source, "lib/base/errors.ts"))}`);
  return Object.keys(errorCodes).map((code) => `error ${code}`);
}

/** The part of a declaration in the output of `deno doc --json` that this module uses. */
interface Documented {
  readonly name?: string;
  readonly kind?: string;
  readonly accessibility?: string;
  readonly declarations?: readonly Documented[];
  readonly def?: Documented;
  readonly properties?: readonly Documented[];
  readonly methods?: readonly Documented[];
  readonly tsType?: unknown;
  readonly extends?: unknown;
}

async function exportLines(source: string): Promise<string[]> {
  const { exports } = JSON.parse(Deno.readTextFileSync(join(source, "deno.json")));
  const modules = Object.entries<string>(exports).filter(([name]) => name !== ".");
  const lines = modules.map(async ([name, path]) => {
    return [`module ${path}`, ...await declarationLines(source, path, name.slice(2))];
  });
  return (await Promise.all(lines)).flat();
}

/** Returns the types that the course gives to students. */
export function courseLines(source: string): Promise<string[]> {
  return declarationLines(source, "docs/course/trilog.d.ts", "course");
}

async function declarationLines(source: string, path: string, module: string): Promise<string[]> {
  const printed = await outputOf([Deno.execPath(), "doc", "--json", path], { cwd: source });
  const [{ symbols }] = Object.values<{ symbols: readonly Documented[] }>(
    JSON.parse(printed).nodes,
  );
  return symbols.flatMap((symbol) => [...symbolLines(symbol, module, symbols)]);
}

function* symbolLines(
  symbol: Documented,
  module: string,
  symbols: readonly Documented[],
): Generator<string> {
  const path = `export ${module} ${symbol.name}`;
  yield path;
  const own = symbol.declarations ?? [];
  // A class also offers the members that it inherits.
  const parent = symbols.find(({ name }) => own.some(({ def }) => def?.extends === name));
  for (const { def } of [...own, ...parent?.declarations ?? []]) {
    for (const member of [...def?.properties ?? [], ...def?.methods ?? []]) {
      if (member.accessibility !== undefined && member.accessibility !== "public") continue;
      yield `${path}.${member.name}`;
      for (const word of literalsOf(member.tsType)) yield `${path}.${member.name}=${word}`;
    }
    for (const word of literalsOf(def?.tsType)) yield `${path}=${word}`;
  }
}

/** Returns the string literals that a type allows. */
function literalsOf(type: unknown): string[] {
  if (typeof type !== "object" || type === null) return [];
  const { kind, value } = type as { kind?: string; value?: unknown };
  if (kind === "literal") {
    const { string } = value as { string?: string };
    return string === undefined ? [] : [string];
  }
  return kind === "union" ? (value as unknown[]).flatMap(literalsOf) : [];
}

/** Returns all lines except those for the metrics of a running cluster. */
export async function surfaceOf(source: string): Promise<string[]> {
  const commands = await commandsOf(source);
  return [
    ...commands.flatMap((command) => [...commandLines(command, "")]),
    ...await errorLines(source),
    ...await exportLines(source),
    ...await courseLines(source),
    ...await httpLines(source),
    ...await kafkaLines(source),
    ...await sqsLines(source),
    ...await declaredMetricLines(source),
  ];
}

if (import.meta.main) {
  const [source, http] = Deno.args;
  const lines = [...await surfaceOf(Deno.realPathSync(source)), ...await metricLines(http)];
  writeRecord("surface", lines.sort());
}
