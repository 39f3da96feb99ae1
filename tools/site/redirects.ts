/** Links to the pages of an earlier release keep working, because the site redirects those that moved. */

import { escape } from "@std/html/entities";
import { relative } from "node:path/posix";
import { allPages, readPage } from "../harness/manual_page.ts";
import { locationOf } from "./locations.ts";

/** Maps each former page to its new place, which is a page with an optional anchor. */
export function movedPages(): Map<string, string> {
  return new Map(Object.entries(JSON.parse(readPage("site/moved_pages.json"))));
}

/** Returns the pages of the manual, without the stubs that only released programs link to. */
export function currentPages(): string[] {
  const moved = movedPages();
  return allPages().filter((page) => !moved.has(page));
}

/**
 * Returns the HTML for the location of a former page. The reader's own anchor takes precedence,
 * because most headings move with their page.
 */
export function redirectPage(former: string, target: string): string {
  const [page, anchor] = target.split("#");
  const location = relative(`${locationOf(former)}/..`, locationOf(page));
  const hash = anchor === undefined ? "" : `#${anchor}`;
  const [locationJson, hashJson] = [location, hash].map((text) => JSON.stringify(text));
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="robots" content="noindex">
<title>This page has moved</title>
<script>location.replace(${locationJson} + (location.hash || ${hashJson}))</script>
<p>This page has <a href="${escape(location + hash)}">moved</a>.</p>
</html>
`;
}
