/** This module generates the reference of the libraries from their doc comments. */

import { join } from "@std/path";
import { outputOf } from "../harness/programs.ts";
import { LIBRARIES } from "./library_sections.ts";
import * as md from "./markdown.ts";
import {
  aliasText,
  type Callable,
  type JsDoc,
  type Member,
  propertyType,
  signature,
  type TsType,
  typeText,
} from "./signatures.ts";

const ROOT = join(import.meta.dirname!, "../..");

interface Definition extends Callable {
  readonly constructors?: readonly Member[];
  readonly properties?: readonly Member[];
  readonly methods?: readonly Member[];
  /** The name of a class's parent, or the parents of an interface. */
  readonly extends?: string | readonly TsType[];
  readonly implements?: readonly TsType[];
  readonly tsType?: TsType;
}

interface Declaration {
  readonly kind: string;
  readonly jsDoc?: JsDoc;
  readonly def: Definition;
}

/** The declarations of all exports, by name. */
export type Exports = ReadonlyMap<string, Declaration>;

export async function readExports(): Promise<Exports> {
  const { exports } = JSON.parse(Deno.readTextFileSync(join(ROOT, "deno.json")));
  const paths = LIBRARIES.map(({ name }) => exports[name.replace("trilog", ".")]);
  const printed = await outputOf([Deno.execPath(), "doc", "--json", ...paths], { cwd: ROOT });
  type Module = { symbols: { name: string; declarations: Declaration[] }[] };
  const symbols = Object.values<Module>(JSON.parse(printed).nodes).flatMap(({ symbols }) =>
    symbols
  );
  // An export of both libraries is declared in one and referred to in the other.
  return new Map(
    symbols.map(({ name, declarations }) => [name, declarations[0]] as const)
      .filter(([, { kind }]) => kind !== "reference"),
  );
}

export function libraryPage(exports: Exports): string {
  const sections = LIBRARIES.flatMap(({ name: library, sections }) =>
    Object.entries(sections).map(([title, names]) => ({ library, title, names: names.split(" ") }))
  );
  const listed = sections.flatMap(({ names }) => names);
  const [stray] = new Set(listed).symmetricDifference(new Set(exports.keys()));
  if (stray !== undefined) {
    throw md.undescribed(`the export ${stray}`, "tools/reference/library_sections.ts");
  }
  const rows = sections.map(({ library, title, names }) => [
    md.code(library),
    md.linkTo(title),
    names.map((name) => md.linkTo(name, md.code(name))).join(", "),
  ]);
  return md.page("Library API", "the doc comments of the libraries", [
    md.paragraph(
      "These pages list everything that trilog's JavaScript libraries export. `trilog/client`",
      "connects to a cluster; [the client library](../client-library.md) shows how to install it",
      "and has example programs. Start with [`Client`](#client), whose methods create all other",
      "objects. `trilog/testing` is for [the tests of your application](../jobs/testing.md).",
      "`trilog/raft` is [Raft as a module](../../lib/consensus/embedded/README.md), for",
      "replicated services of your own. It also exports the types `Clock`, `Timer` and `Random`.",
    ),
    md.paragraph(
      "Signatures are written in TypeScript, where `?` marks what you may omit. Names that end in",
      "`Ms` are in milliseconds. Failures are a [`TrilogError`](#trilogerror) with an",
      "[error code](errors.md).",
    ),
    md.table(["import from", "subject", "exports"], rows),
    ...sections.flatMap(({ title, names }) => [
      `## ${title}`,
      ...names.flatMap((name) => exportBlocks(name, exports)),
    ]),
  ]);
}

function exportBlocks(name: string, exports: Exports): string[] {
  const { kind, jsDoc, def } = exports.get(name)!;
  const head = kind === "function"
    ? signature(`function ${name}`, def)
    : kind === "typeAlias"
    ? aliasText(name, def.tsType!)
    : null;
  const parents = typeof def.extends === "string" ? [def.extends] : def.extends?.map(typeText);
  return [
    `### ${name}`,
    ...head === null ? [] : [md.codeBlock("text", head)],
    ...docBlocks(jsDoc, name, exports),
    ...(parents ?? []).map((parent) => `It also has the members of ${linked(parent, exports)}.`),
    ...memberBlocks(name, def, exports),
  ];
}

function memberBlocks(owner: string, def: Definition, exports: Exports): string[] {
  const inherited = (def.implements ?? []).flatMap((type) => {
    const { properties = [], methods = [] } = exports.get(typeText(type))?.def ?? {};
    return [...properties, ...methods];
  });
  const docOf = ({ name, jsDoc }: Member) => {
    const doc = jsDoc ?? inherited.find((member) => member.name === name)?.jsDoc;
    return docBlocks(doc, `${owner}.${name}`, exports);
  };
  const [constructors, properties, methods] = [def.constructors, def.properties, def.methods]
    .map((members = []) => members.filter(isPublic));
  const getters = methods.filter(({ kind }) => kind === "getter")
    .map((getter) => ({ ...getter, tsType: (getter.functionDef ?? getter).returnType! }));
  const rows = [...properties, ...getters].map((property) => [
    md.code(property.name + (property.optional ? "?" : "")),
    linked(propertyType(property), exports),
    docOf(property).join(" "),
  ]);
  // The last of several methods with one name implements their overloads, and cannot be called.
  const isImplementation = (method: Member, at: number) =>
    method.functionDef !== undefined && methods[at - 1]?.name === method.name &&
    methods[at + 1]?.name !== method.name;
  const callables = [
    ...constructors,
    ...methods.filter((method, at) => method.kind === "method" && !isImplementation(method, at)),
  ];
  return [
    ...rows.length === 0 ? [] : [md.table(["property", "type", "meaning"], rows)],
    ...callables.flatMap((member, at) => {
      const { name, isStatic, optional, functionDef } = member;
      const title = name === "constructor" ? `new ${owner}` : `${owner}.${name}`.replace(".[", "[");
      const called = name === "constructor" || isStatic ? title : name + (optional ? "?" : "");
      const text = signature(called, functionDef ?? member);
      const types = [...new Set(text.match(/\b[A-Z]\w+/g))]
        .filter((type) => type !== owner && exports.has(type));
      const links = types.map((type) => linked(type, exports)).join(", ");
      // `Queue.job` would otherwise have the anchor of `QueueJob`.
      const isTaken = exports.keys().some((other) => md.anchorOf(other) === md.anchorOf(title));
      return [
        ...callables[at - 1]?.name === name
          ? []
          : [`#### ${md.escaped(title)}${isTaken ? " (method)" : ""}`],
        md.codeBlock("text", text),
        ...docOf(member),
        ...types.length === 0 ? [] : [md.paragraph(`See ${links}.`)],
      ];
    }),
  ];
}

function isPublic({ accessibility = "public", jsDoc }: Member): boolean {
  return accessibility === "public" && !jsDoc?.tags?.some(({ kind }) => kind === "internal");
}

/** Returns a type as code, which links to the first export that it names. */
function linked(type: string, exports: Exports): string {
  const target = type.match(/\w+/g)?.find((name) => exports.has(name));
  return target === undefined ? md.code(type) : md.linkTo(target, md.code(type));
}

function docBlocks(jsDoc: JsDoc | undefined, name: string, exports: Exports): string[] {
  const deprecation = jsDoc?.tags?.find(({ kind }) => kind === "deprecated");
  const doc = `${jsDoc?.doc ?? ""}${deprecation ? ` **Deprecated.** ${deprecation.doc}` : ""}`;
  const link = (_: string, target: string) => {
    const [owner, member] = target.split(".");
    if (!exports.has(owner)) return md.code(target);
    // Only methods have headings of their own.
    const isMethod = exports.get(owner)!.def.methods
      ?.some(({ name, kind }) => name === member && kind === "method");
    return md.linkTo(isMethod ? target : owner, md.code(target));
  };
  return md.described(doc, name, "a doc comment").replaceAll(/\{@link\s+([\w.]+)\}/g, link)
    .split("\n\n").map((text) => md.paragraph(text));
}
