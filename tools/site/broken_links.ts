/** This module checks the links of a built site, including those of its menus and its theme. */

import { unescape } from "@std/html/entities";
import { walkSync } from "@std/fs";
import { relative } from "@std/path";

const ORIGIN = "https://site.invalid";
const REFERENCE = /<(a|img|link|script)\b[^>]*?\s(?:href|src)="([^"]*)"/g;

/**
 * Describes each link to a missing file or anchor, each link that leaves the base path, and each
 * image, script or style sheet of another host.
 */
export function brokenLinks(folder: string, base: string): string[] {
  const files = new Map(
    [...walkSync(folder, { includeDirs: false })].map(({ path }) => [
      base + relative(folder, path).replaceAll("\\", "/"),
      path.endsWith(".html") ? markupOf(Deno.readTextFileSync(path)) : "",
    ]),
  );
  const faultOf = (
    element: string,
    { origin, protocol, pathname, hash }: URL,
  ) => {
    if (origin !== ORIGIN) {
      return element === "a" || protocol === "data:" ? null : "another host";
    }
    const target = files.get(
      decodeURIComponent(pathname).replace(/\/$/, "/index.html"),
    );
    if (target === undefined) return "no such file";
    const id = ` id="${decodeURIComponent(hash.slice(1))}"`;
    return hash === "" || target.includes(id) ? null : "no such anchor";
  };
  const faults = [...files].flatMap(([page, html]) =>
    [...html.matchAll(REFERENCE)].flatMap(([, element, link]) => {
      const fault = faultOf(element, new URL(unescape(link), ORIGIN + page));
      return fault === null ? [] : [`${page}: ${link} (${fault})`];
    })
  );
  return [...new Set(faults)];
}

/** The text of a script may look like markup. */
function markupOf(html: string): string {
  return html.replaceAll(/(<script\b[^>]*>)[^]*?<\/script>/g, "$1");
}
