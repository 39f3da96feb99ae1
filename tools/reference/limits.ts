/** This module generates the reference of the limits. */

import { isErrorCode } from "../../lib/base/errors.ts";
import { limits } from "../../lib/base/limits.ts";
import { INTERNAL_LIMITS, LIMIT_SECTIONS } from "./limit_descriptions.ts";
import * as md from "./markdown.ts";
import { MEMORY_SHARES, MemoryBudget, SHARE_NAMES } from "../../lib/base/load/memory_budget.ts";
import { formatSize } from "../../lib/base/text/units.ts";

const SOURCE = "tools/reference/limit_descriptions.ts";
const MIB = 2 ** 20;
const SHOWN_BUDGETS_MIB = [256, 1_024, 4_096];

/** Returns the page. Each of `names` must be described or marked as internal. */
export function limitsPage(names: readonly string[] = Object.keys(limits)): string {
  const source = Deno.readTextFileSync(new URL("limit_descriptions.ts", import.meta.url));
  const used = [...source.matchAll(/\blimits\.(\w+)/g)].map(([, name]) => name);
  const known = new Set([...used, ...INTERNAL_LIMITS]);
  const missing = names.find((name) => !known.has(name));
  if (missing !== undefined) throw md.undescribed(`the limit ${missing}`, SOURCE);
  return md.page("Limits", SOURCE, [
    md.paragraph(
      "This page lists the limits that you can reach, and what happens beyond each. A value is a",
      "maximum unless its row says otherwise, and it is fixed unless its row names a flag.",
      "A server with little [memory](#memory) reaches some of them sooner.",
      "[Concepts](../glossary.md) defines the terms. For how fast",
      "trilog is, see the [figures](../comparison.md#performance).",
    ),
    md.contents([...LIMIT_SECTIONS.map(({ title }) => title), "Memory"]),
    ...LIMIT_SECTIONS.flatMap(({ title, introduction, rows }) => [
      `## ${title}`,
      ...introduction === undefined ? [] : [md.paragraph(introduction)],
      md.table(["subject", "limit", "beyond it"], rows.map((row) => row.map(withErrorLinks))),
    ]),
    ...memorySection(),
  ]);
}

function memorySection(): string[] {
  const budgets = SHOWN_BUDGETS_MIB.map((size) => new MemoryBudget(size * MIB));
  const rows = SHARE_NAMES.map((name) => [
    `\`${name}\``,
    MEMORY_SHARES[name].holds,
    ...budgets.map((budget) => `${Math.floor(budget.shareBytes(name) / MIB)} MiB`),
  ]);
  return [
    "## Memory",
    md.paragraph(
      "A server divides its [memory budget](../production.md#choose-a-size) into these shares. Where a",
      "share is smaller than the limits above, it applies instead.",
    ),
    md.table(["share", "holds", ...budgets.map(({ bytes }) => `of ${formatSize(bytes)}`)], rows),
  ];
}

function withErrorLinks(text: string): string {
  return text.replaceAll(
    /`(\w+)`/g,
    (match, name) => isErrorCode(name) ? `[${match}](errors.md#${name})` : match,
  );
}
