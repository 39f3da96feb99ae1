/**
 * This module builds the site. VitePress runs in a copy of the folder `site` under `dist`, so that
 * its packages never lie among the sources.
 */

import { copySync, emptyDirSync, ensureDirSync, existsSync } from "@std/fs";
import { dirname, join } from "@std/path";
import { bundlePage } from "../../lib/course/lab/deno_page.ts";
import { pageHtml } from "../../lib/course/lab/page_html.ts";
import { ROOT } from "../harness/manual_page.ts";
import { execute } from "../harness/programs.ts";
import { brokenLinks } from "./broken_links.ts";
import { LAB } from "./locations.ts";
import { menus } from "./menu.ts";
import { siteContents } from "./pages.ts";

export const OUTPUT = join(ROOT, "dist/site/html");
const GENERATOR = join(ROOT, "dist/site/generator");

/** The build makes much short-lived garbage, which a larger young generation collects cheaply. */
const VITEPRESS = [
  "--max-semi-space-size=128",
  "node_modules/vitepress/bin/vitepress.js",
];

/** Builds the site for a base path such as `/trilog/`, and returns the number of its pages. */
export async function buildSite(base: string): Promise<number> {
  const { pages, files } = siteContents();
  const settings = { base, outDir: OUTPUT, lab: LAB, sidebar: menus() };
  for (const folder of [".vitepress", "pages"]) {
    emptyDirSync(join(GENERATOR, folder));
  }
  copySync(join(ROOT, "site"), GENERATOR, { overwrite: true });
  await installPackages();

  write(".vitepress/settings.json", JSON.stringify(settings));
  for (const [location, markdown] of pages) {
    write(join("pages", location.replace(/\.html$/, ".md")), markdown);
  }
  const mermaid = join(
    GENERATOR,
    "node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js",
  );
  copySync(join(ROOT, "site/public"), join(GENERATOR, "pages/public"));
  copySync(mermaid, join(GENERATOR, "pages/public/mermaid.js"));
  for (const [location, content] of files) {
    write(join("pages/public", location), content);
  }
  write(join("pages/public", LAB), await pageHtml(await bundlePage()));
  await run("build the site", "node", ...VITEPRESS, "build");

  const broken = brokenLinks(OUTPUT, base);
  if (broken.length > 0) {
    throw new Error(
      `Cannot build the site: these links are broken:\n${broken.join("\n")}`,
    );
  }
  return pages.size;
}

async function installPackages(): Promise<void> {
  const lock = Deno.readTextFileSync(join(GENERATOR, "package-lock.json"));
  const installed = join(GENERATOR, "node_modules/installed-lock.json");
  if (existsSync(installed) && Deno.readTextFileSync(installed) === lock) {
    return;
  }
  await run("install the site's packages", "npm", "ci", "--prefer-offline");
  Deno.writeTextFileSync(installed, lock);
}

function write(path: string, content: string | Uint8Array): void {
  const file = join(GENERATOR, path);
  ensureDirSync(dirname(file));
  if (typeof content === "string") Deno.writeTextFileSync(file, content);
  else Deno.writeFileSync(file, content);
}

async function run(action: string, ...words: string[]): Promise<void> {
  const { success, stdout, stderr } = await execute(words, { cwd: GENERATOR })
    .catch((error) => {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
      throw new Error(
        `Cannot ${action}: ${words[0]} is missing. Install Node.js 26 or later`,
      );
    });
  if (!success) {
    throw new Error(
      `Cannot ${action}: ${words[0]} has failed:\n${stdout}${stderr}`,
    );
  }
}
