/** This module turns Markdown that was written for GitHub into the Markdown of the site. */

import { dirname, join } from "node:path/posix";
import { proseOf, readPage } from "../harness/manual_page.ts";
import { anchorOf } from "../reference/markdown.ts";

const LANGUAGES = ["TypeScript", "Python", "Go"];

const TAB_GROUP = /^<!-- tab: [^]*?^<!-- tabs: end -->$/gm;
const TAB = /^<!-- tab: (\S+)(?: from ([\w-]+\.md)#(\S+))? -->$/m;
/** Matches a comment, a fenced block or inline code, whichever begins first. */
const LITERAL = /<!--[^]*?-->|^ *(`{3,})\w*\n[^]*?^ *\1$|(`+)[^]*?\2/gm;
const LINK = /(\]\(|\bsrc(?:set)?=")(?!\w+:|#)([^)"#\s]+)/g;
const PICTURE = /<picture>\s*<source [^>]*srcset="(.+?)">\s*<img (.*?)src="(.+?)">\s*<\/picture>/g;

/** Returns the text of a page's first heading. */
export function titleOf(page: string): string {
  return /^# (.*)$/m.exec(proseOf(readPage(page)))?.[1].replaceAll("`", "") ??
    page;
}

/**
 * Returns a page for the site. `resolve` gets the path of each link's target, from the root of the
 * repository, and returns its location on the site.
 */
export function siteMarkdown(
  page: string,
  markdown: string,
  resolve: (path: string) => string,
): string {
  const source = markdown.replaceAll(
    TAB_GROUP,
    (group) => tabGroup(page, group),
  );
  const relinked = (prose: string) =>
    prose.replaceAll(
      LINK,
      (_, opening, link) => opening + resolve(join(dirname(page), link)),
    )
      // The site's theme can differ from the system's, which a `picture` would follow.
      .replaceAll(
        PICTURE,
        '<p><img class="light" $2src="$3"><img class="dark" $2src="$1"></p>',
      );
  let [converted, end] = ["", 0];
  for (const { 0: literal, index } of source.matchAll(LITERAL)) {
    if (literal.startsWith("<!-- tab")) {
      throw new Error(
        `Cannot show ${page}: ${literal} is not part of a complete group of tabs`,
      );
    }
    converted += relinked(source.slice(end, index)) + shown(literal);
    end = index + literal.length;
  }
  return converted + relinked(source.slice(end));
}

function shown(literal: string): string {
  if (literal.startsWith("<!--")) return "";
  const diagram = /^```mermaid\n([^]*)```$/.exec(literal)?.[1];
  return diagram === undefined ? literal : `<Diagram source="${encodeURIComponent(diagram)}" />`;
}

function tabGroup(page: string, group: string): string {
  const [, ...parts] = group.replace(/<!-- tabs: end -->$/, "").split(TAB);
  const tabs = Array.from({ length: parts.length / 4 }, (_, at) => {
    const [language, file, anchor, text] = parts.slice(4 * at);
    const isBorrowed = file !== undefined;
    const body = isBorrowed ? sectionOf(join(dirname(page), file), anchor) : text;
    // The tab's label already says this.
    return {
      language,
      isBorrowed,
      body: body.replace(`\nIn ${language}:\n`, "").trim(),
    };
  });
  const languages = tabs.map(({ language }) => language);
  if (
    LANGUAGES.filter((one) => languages.includes(one)).length !==
      Math.max(tabs.length, 2)
  ) {
    throw new Error(
      `Cannot show ${page}: a group of tabs needs two or three of ${LANGUAGES.join(", ")}, ` +
        `each once, but has ${languages.join(", ")}`,
    );
  }
  const buttons = languages.map((one) => `<button role="tab" value="${one}">${one}</button>`);
  return [
    `<div class="tabs" data-languages="${languages.join(" ")}">`,
    `<div role="tablist" aria-label="Language">${buttons.join("")}</div>`,
    ...tabs.flatMap(({ language, isBorrowed, body }) => [
      `<section role="tabpanel" aria-label="${language}"${isBorrowed ? " data-borrowed" : ""}>`,
      body,
      "</section>",
    ]),
    "</div>",
  ].join("\n\n");
}

function sectionOf(page: string, anchor: string): string {
  const section = readPage(page).split(/^## /m)
    .find((text) => anchorOf(text.split("\n", 1)[0]) === anchor);
  if (section === undefined) {
    throw new Error(`Cannot fill a tab: ${page} has no #${anchor}`);
  }
  return section.slice(section.indexOf("\n"));
}
