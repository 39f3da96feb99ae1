/**
 * This module reads a page of the manual as a sequence of code blocks and hidden steps. README.md
 * in this folder describes the notation.
 */

import { walkSync } from "@std/fs";
import { join } from "@std/path";
import { repositoryPath, ROOT } from "./repository.ts";

export { ROOT };

const HIDDEN_STEPS = ["run", "prelude", "postlude"] as const;
const ANNOTATIONS = [
  "file",
  "append",
  "program",
  "tested by",
  "not run",
  "eventually",
  "last command",
] as const;

type Annotation = typeof ANNOTATIONS[number];

export interface CodeBlock {
  readonly kind: "block";
  readonly line: number;
  readonly language: string;
  readonly text: string;
  /** The HTML comments that precede the block, each with the text after its colon. */
  readonly annotations: Readonly<Partial<Record<Annotation, string>>>;
}

export interface HiddenStep {
  readonly kind: typeof HIDDEN_STEPS[number];
  readonly line: number;
  readonly text: string;
}

export type Part = CodeBlock | HiddenStep;

/** Matches a fenced block, which may be indented in a list, or an HTML comment. */
const PART_PATTERN = new RegExp(
  "^(?<indent> *)(?<fence>`{3,})(?<language>\\w*)\\n(?<code>[^]*?)^ *\\k<fence>$|" +
    `^(?<margin> *)<!-- *(?<name>${[...HIDDEN_STEPS, ...ANNOTATIONS].join("|")})` +
    "(?::(?<value>[^]*?))? *-->",
  "gm",
);

/** Returns the paths of all pages of the manual, relative to the repository. */
export function allPages(): string[] {
  const docs = [...walkSync(join(ROOT, "docs"), { exts: [".md"], skip: [/node_modules/] })];
  const others = [ROOT, join(ROOT, "deploy")]
    .flatMap((folder) => [...walkSync(folder, { exts: [".md"], maxDepth: 1 })])
    .filter(({ name }) => name !== "DESIGN.md");
  return [...others, ...docs].map(({ path }) => repositoryPath(path)).sort();
}

export function readPage(page: string): string {
  return Deno.readTextFileSync(join(ROOT, page));
}

function withoutIndent(text: string, indent: string): string {
  return text.replaceAll(new RegExp(`^${indent}`, "gm"), "");
}

export function partsOf(markdown: string): Part[] {
  const parts: Part[] = [];
  let annotations: Partial<Record<Annotation, string>> = {};
  for (const { groups, index } of markdown.matchAll(PART_PATTERN)) {
    const { indent, language, code, margin, name, value = "" } = groups!;
    const line = markdown.slice(0, index).split("\n").length;
    const kind = HIDDEN_STEPS.find((step) => step === name);
    if (name === undefined) {
      parts.push({ kind: "block", line, language, text: withoutIndent(code, indent), annotations });
      annotations = {};
    } else if (kind !== undefined) {
      parts.push({ kind, line, text: withoutIndent(value, margin).trim() });
    } else {
      annotations[name as Annotation] = value.trim();
    }
  }
  return parts;
}

/** Returns the text that a reader sees outside the code blocks. */
export function proseOf(markdown: string): string {
  return markdown.replaceAll(PART_PATTERN, "").replaceAll(/<!--[^]*?-->/g, "");
}

/** Returns whether the block is left to another test, or cannot be run on one machine. */
export function isExempt({ annotations }: CodeBlock): boolean {
  return "tested by" in annotations || "not run" in annotations;
}
