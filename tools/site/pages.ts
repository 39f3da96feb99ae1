/**
 * This module collects the contents of the site: the manual, and every file of the repository that
 * its links reach. The site thus needs no other host, and shows the source that its manual describes.
 */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { allPages, readPage, ROOT } from "../harness/manual_page.ts";
import { isImage, locationOf } from "./locations.ts";
import { siteMarkdown } from "./markdown.ts";
import { folderPage, sourcePage } from "./source_pages.ts";

export interface Contents {
  /** Maps the location of each page that VitePress builds to its Markdown. */
  readonly pages: ReadonlyMap<string, string>;
  /** Maps the location of each other file to its content. */
  readonly files: ReadonlyMap<string, string | Uint8Array>;
}

export function siteContents(): Contents {
  const paths = new Set(allPages());
  const pages = new Map([["/index.html", homePage()]]);
  const files = new Map<string, string | Uint8Array>();
  for (const path of paths) {
    const resolve = (link: string) => {
      const target = link.replace(/\/$/, "");
      if (target.startsWith("..") || !existsSync(join(ROOT, target))) {
        throw new Error(
          `Cannot show ${path}: it links to ${target}, which does not exist`,
        );
      }
      paths.add(target);
      return locationOf(target);
    };
    const [location, file] = [locationOf(path), join(ROOT, path)];
    if (path.endsWith(".md")) {
      pages.set(location, siteMarkdown(path, markdownOf(path), resolve));
    } else if (isImage(path)) files.set(location, Deno.readFileSync(file));
    else if (Deno.statSync(file).isDirectory) {
      files.set(location, folderPage(path, resolve));
    } else files.set(location, sourcePage(path));
  }
  return { pages, files };
}

/** The home page shows the README's picture and its first program, which a test runs. */
function homePage(): string {
  const readme = readPage("README.md");
  const parts = [/^```ts\n[^]*?^```$/m, /<picture>[^]*?<\/picture>/].map((one) =>
    one.exec(readme)![0]
  );
  const [program, picture] = parts.map((part) => siteMarkdown("README.md", part, locationOf));
  return readPage("site/home.md")
    .replace("<!-- program -->", () => program).replace("<!-- picture -->", () => picture);
}

/** On the site, the section about the lab can also open it. */
function markdownOf(page: string): string {
  const markdown = readPage(page);
  return page === "docs/course/README.md"
    ? markdown.replace(/^## The lab$/m, "$&\n\n<p><LabButton /></p>")
    : markdown;
}
