/** This module finds the links and the anchors of a Markdown file. */

import { existsSync } from "@std/fs";
import { dirname, join } from "node:path/posix";
import { proseOf, readPage, ROOT } from "../../../tools/harness/manual_page.ts";

export interface Link {
  /** The path from the root of the repository. */
  readonly path: string;
  readonly anchor?: string;
}

const anchors = new Map<string, string[]>();

function anchorsOf(page: string): string[] {
  return (proseOf(readPage(page)).match(/(?<=^#+ ).*|(?<=<a id=")[^"]+/gm) ?? []).map((heading) =>
    heading.toLowerCase().replaceAll(/[^\p{L}\d_\- ]/gu, "").replaceAll(" ", "-")
  );
}

/** Returns the links of a page that stay within the repository. */
export function linksOf(page: string, markdown = readPage(page)): Link[] {
  const prose = proseOf(markdown).replaceAll(/`[^`\n]*`/g, "");
  return [...prose.matchAll(/(?:\]\(|\bsrc(?:set)?=")(?!\w+:)([^)"\s]+)/g)].map(([, link]) => {
    const [path, anchor] = link.split("#");
    return { path: path === "" ? page : join(dirname(page), path), anchor };
  });
}

export function isBroken({ path, anchor }: Link): boolean {
  if (!existsSync(join(ROOT, path))) return true;
  return anchor !== undefined && path.endsWith(".md") &&
    !anchors.getOrInsertComputed(path, anchorsOf).includes(anchor);
}
