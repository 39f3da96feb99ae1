/** This module derives the site's menus from the indexes of the manual and of the reference. */

import { dirname, join } from "node:path/posix";
import { allPages, readPage } from "../harness/manual_page.ts";
import { INDEX, locationOf } from "./locations.ts";
import { titleOf } from "./markdown.ts";

const REFERENCE = "docs/reference/README.md";

/** An entry of VitePress's sidebar. */
export interface MenuItem {
  readonly text: string;
  readonly link?: string;
  readonly collapsed?: boolean;
  readonly items?: readonly MenuItem[];
}

/** Returns the pages that a part of a page links to, each once. */
function linkedPages(page: string, markdown: string): string[] {
  const links = markdown.match(/(?<=\]\()[\w./-]+\.md/g) ?? [];
  return [...new Set(links.map((link) => join(dirname(page), link)))];
}

function entry(page: string): MenuItem {
  return { text: titleOf(page), link: locationOf(page) };
}

/** Each section of the index is a group, and each of its items with a bold label a subgroup. */
function manualMenu(): MenuItem[] {
  return readPage(INDEX).split(/^## /m).slice(1).map((section, at) => ({
    text: section.split("\n", 1)[0],
    collapsed: at > 0,
    items: section.split(/^- /m).flatMap((item): MenuItem[] => {
      const label = /^\*\*\[?([^\]:*]+)/.exec(item)?.[1];
      const items = linkedPages(INDEX, item).map(entry);
      return label === undefined ? items : [{ text: label, collapsed: true, items }];
    }),
  }));
}

function referenceMenu(): MenuItem[] {
  const items = linkedPages(REFERENCE, readPage(REFERENCE))
    .filter((page) => page.startsWith(dirname(REFERENCE))).map((page) => {
      const isPart = (part: string) => part.startsWith(page.replace(/\.md$/, "/"));
      // The links of an introduction do not follow the order of the sections.
      const sections = readPage(page).match(/^- <a id=.*/gm)?.join("\n") ?? "";
      const parts = linkedPages(page, sections).filter(isPart).map(entry);
      return parts.length === 0 ? entry(page) : { ...entry(page), collapsed: true, items: parts };
    });
  return [{ ...entry(REFERENCE), items }, {
    items: [entry(INDEX)],
    text: "Guides",
  }];
}

function linksOf(items: readonly MenuItem[]): string[] {
  return items.flatMap(({ link = [], items = [] }) => [link, linksOf(items)].flat());
}

/** Maps the start of a location to its menu. Throws if a page of the manual is in neither. */
export function menus(): Record<string, MenuItem[]> {
  const byLocation = { "/reference/": referenceMenu(), "/": manualMenu() };
  const listed = linksOf(Object.values(byLocation).flat());
  const missing = allPages()
    .find((page) => page.startsWith("docs/") && !listed.includes(locationOf(page)));
  if (missing !== undefined) {
    throw new Error(
      `Cannot build the menu: ${missing} is missing. List it in ${INDEX}`,
    );
  }
  return byLocation;
}
