/**
 * This module shows the files and folders of the repository as plain HTML. As pages of VitePress,
 * they would take as long to build as the manual itself.
 */

import { escape } from "@std/html/entities";
import { dirname, join, relative } from "node:path/posix";
import { readPage, ROOT } from "../harness/manual_page.ts";
import { locationOf } from "./locations.ts";

/** VitePress stores the theme that the reader has chosen under this key. */
const RESTORE_THEME =
  'document.documentElement.className = localStorage.getItem("vitepress-theme-appearance") ?? ""';

function linkFrom(path: string, location: string): string {
  return relative(dirname(locationOf(path)), location);
}

function pageOf(path: string, body: string): string {
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escape(path)} | trilog</title>
<link rel="icon" href="${linkFrom(path, "/icon.svg")}">
<link rel="stylesheet" href="${linkFrom(path, "/source.css")}">
<script>${RESTORE_THEME}</script>
<header><a href="${linkFrom(path, "/index.html")}">trilog</a><h1>${escape(path)}</h1></header>
<main>${body}</main>
</html>
`;
}

export function sourcePage(path: string): string {
  const lines = readPage(path).trimEnd().split("\n").map((line) => `<span>${escape(line)}</span>`);
  return pageOf(path, `<pre tabindex="0">${lines.join("\n")}</pre>`);
}

/** `resolve` returns the location of a path on the site. */
export function folderPage(
  path: string,
  resolve: (path: string) => string,
): string {
  const items = [...Deno.readDirSync(join(ROOT, path))].map(({ name }) => name)
    .sort()
    .map((name) =>
      `<li><a href="${linkFrom(path, resolve(join(path, name)))}">${escape(name)}</a>`
    );
  return pageOf(path, `<ul>${items.join("\n")}</ul>`);
}
