/** This module generates the reference of the Python package from its docstrings. */

import { join } from "@std/path";
import { findProgram, outputOf } from "../harness/programs.ts";
import * as md from "./markdown.ts";
import { CONSTRUCTED_CLASSES, PYTHON_MODULES } from "./python_sections.ts";

const ROOT = join(import.meta.dirname!, "../..");

export const PYTHON_PAGE = "docs/reference/python.md";

interface Callable {
  readonly name: string;
  readonly doc: string | null;
  readonly signatures: readonly string[];
}

interface Attribute {
  readonly name: string;
  readonly doc: string | null;
  readonly type: string | null;
}

interface Declaration extends Callable {
  /**
   * `options` is a `TypedDict`, whose keys are passed as keyword arguments, and
   * `dictionary` is one that a method returns.
   */
  readonly kind: "class" | "options" | "dictionary" | "function" | "alias";
  readonly module?: string;
  /** The statements, `with` and `async with`, that accept an object of the class. */
  readonly contexts?: readonly string[];
  readonly parents?: readonly string[];
  readonly attributes?: readonly Attribute[];
  readonly methods?: readonly Callable[];
}

interface Command {
  readonly name: string;
  readonly doc: string | null;
  readonly arguments: readonly { readonly name: string; readonly help: string | null }[];
}

/** What python_api.py prints. */
export interface PythonApi {
  readonly exports: readonly Declaration[];
  /** The aliases and options that are not exported. The page shows those that it mentions. */
  readonly types: readonly Declaration[];
  readonly commands: readonly Command[];
}

/** The declarations that the page shows, by name. */
type Shown = ReadonlyMap<string, Declaration>;

/** Returns whether this machine can generate the page. If not, it says that Python is missing. */
export function hasPython(): boolean {
  const probe = ["-c", "import sys; sys.exit(sys.version_info < (3, 15))"];
  return findProgram("python3 (3.15 or later)", ["python3"], probe) !== null;
}

export async function readPythonApi(): Promise<PythonApi> {
  const words = ["python3", "-B", "tools/reference/python_api.py", "python/src"];
  return JSON.parse(await outputOf(words, { cwd: ROOT }));
}

export function pythonPage({ exports, types, commands }: PythonApi): string {
  const sections = PYTHON_MODULES.flatMap(({ name: module, sections }) =>
    Object.entries(sections).map(([title, names]) => ({ module, title, names: names.split(" ") }))
  );
  const listed = sections.flatMap(({ module, names }) => names.map((name) => `${module}.${name}`));
  const exported = exports.map(({ module, name }) => `${module}.${name}`);
  const [stray] = new Set(listed).symmetricDifference(new Set(exported));
  if (stray !== undefined) {
    throw md.undescribed(`the export ${stray}`, "tools/reference/python_sections.ts");
  }
  const mentioned = new Set(exports.flatMap(mentionedNames));
  const others = types.filter(({ name }) => mentioned.has(name));
  const shown = new Map([...exports, ...others].map((one) => [one.name, one]));
  const rows = sections.map(({ module, title, names }) => [
    md.code(module),
    md.linkTo(title),
    names.map((name) => md.linkTo(headingOf(name, shown), md.code(name))).join(", "),
  ]);
  return md.page("Python API", "the docstrings in python/src/trilog", [
    ...introduction(),
    md.table(["import from", "subject", "exports"], rows),
    ...sections.flatMap(({ title, names }) => [
      `## ${title}`,
      ...names.flatMap((name) => declarationBlocks(shown.get(name)!, shown)),
    ]),
    "## Commands",
    "The default of a flag is given in parentheses.",
    ...commands.flatMap(commandBlocks),
    "## Other types",
    "These types appear in signatures, and are not exported.",
    ...others.flatMap((type) => declarationBlocks(type, shown)),
  ]);
}

function introduction(): string[] {
  return [
    md.paragraph(
      "These pages list everything that the Python package `trilog` exports, and its",
      "[commands](#commands). [The first job](../jobs/README.md) shows how to use it. Start with",
      "[`Client`](#client), whose methods create most other objects. A program that uses asyncio,",
      "such as an ASGI application, starts with [`AsyncClient`](#asyncclient), and can run",
      "handlers in its own event loop with [`Worker.run_async`](#workerrun_async).",
    ),
    md.paragraph(
      "In signatures, `Input` and `Output` are the types of a queue's input and result.",
      "`**options: Unpack[AddOptions]` means that the options of [`AddOptions`](#addoptions) are",
      "keyword arguments, which you may omit. `BaseQueue` stands for any queue or subscription,",
      "`AddableQueue` for any queue, and `BaseEvent` for any event. A [`Duration`](#duration) is a",
      "`timedelta` or a number of seconds. Failures are a [`TrilogError`](#trilogerror) with an",
      "[error code](errors.md).",
    ),
  ];
}

function signaturesOf({ name, kind, signatures }: Declaration): readonly string[] {
  const isCalled = kind === "function" || kind === "alias" || CONSTRUCTED_CLASSES.has(name);
  return isCalled ? signatures : [];
}

function mentionedNames(declaration: Declaration): string[] {
  const { attributes = [], methods = [] } = declaration;
  return namesIn([
    ...signaturesOf(declaration),
    ...attributes.map(({ type }) => type ?? ""),
    ...methods.flatMap(({ signatures }) => signatures),
  ]);
}

function namesIn(texts: readonly string[]): string[] {
  return [...new Set(texts.join(" ").match(/(?<![\w.])[A-Z]\w+/g))];
}

function declarationBlocks(declaration: Declaration, shown: Shown): string[] {
  const { name: owner, kind, parents = [], attributes = [], methods = [] } = declaration;
  const [member, members] = kind === "options"
    ? ["option", "options"]
    : kind === "dictionary"
    ? ["key", "keys"]
    : ["attribute", "members"];
  const rows = attributes.map(({ name, type, doc }) => [
    md.code(name),
    linked(md.described(type ?? "", `the type of ${owner}.${name}`, "an annotation"), shown),
    docBlocks(doc, `${owner}.${name}`, shown).join(" "),
  ]);
  const callableBlocks = ({ doc, signatures }: Callable, title: string) => {
    const links = namesIn(signatures).filter((type) => type !== owner && shown.has(type))
      .map((type) => linked(type, shown));
    return [
      ...signatures.length === 0 ? [] : [md.codeBlock("text", ...signatures)],
      ...docBlocks(doc, title, shown),
      ...links.length === 0 ? [] : [md.paragraph(`See ${links.join(", ")}.`)],
    ];
  };
  return [
    `### ${headingOf(owner, shown)}`,
    ...callableBlocks({ ...declaration, signatures: signaturesOf(declaration) }, owner),
    ...(declaration.contexts ?? []).map((words) => `It can be used in \`${words}\`.`),
    ...parents.map((parent) => `It also has the ${members} of ${linked(parent, shown)}.`),
    ...rows.length === 0 ? [] : [md.table([member, "type", "meaning"], rows)],
    ...methods.flatMap((method) => {
      const title = `${owner}.${method.name}`;
      return [`#### ${headingOf(title, shown)}`, ...callableBlocks(method, title)];
    }),
  ];
}

/** `Job.progress` or `retry` could otherwise share its anchor with a class of a similar name. */
function headingOf(title: string, shown: Shown): string {
  const isTaken = !/^[A-Z]\w+$/.test(title) &&
    shown.keys().some((other) => other !== title && md.anchorOf(other) === md.anchorOf(title));
  return isTaken ? `${title} (${title.includes(".") ? "method" : "function"})` : title;
}

/** Returns a type as code, which links to the first declaration that it names. */
function linked(type: string, shown: Shown): string {
  const target = namesIn([type]).find((name) => shown.has(name));
  return target === undefined ? md.code(type) : md.linkTo(target, md.code(type));
}

/** Turns a docstring into paragraphs, in which the names of classes and methods are links. */
function docBlocks(doc: string | null, what: string, shown: Shown): string[] {
  const link = (text: string, name: string, owner: string, member?: string) => {
    if (!shown.has(owner) || name === what) return text;
    const isMethod = shown.get(owner)!.methods?.some(({ name }) => name === member);
    return md.linkTo(isMethod ? headingOf(name, shown) : owner, text);
  };
  return md.described(doc ?? "", what, "a docstring or a `#:` comment").split("\n\n")
    .map((text) => md.paragraph(md.escaped(text).replaceAll(/`(([A-Z]\w+)(?:\.(\w+))?)`/g, link)));
}

function commandBlocks({ name, doc, arguments: all }: Command): string[] {
  const rows = all.map((argument) => [
    md.code(argument.name),
    md.escaped(md.described(argument.help ?? "", `${name} ${argument.name}`, "its help")),
  ]);
  return [
    `### ${name}`,
    md.paragraph(md.escaped(md.described(doc ?? "", name, "its help"))),
    md.table(["argument", "meaning"], rows),
  ];
}
