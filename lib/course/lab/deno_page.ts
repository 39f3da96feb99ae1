/**
 * This module provides the script, style sheet and licences of the lab's page. The build embeds
 * them in the single-file build. In a checkout they are bundled on demand. This is one of the few
 * files that may use `Deno`.
 */

import { fileURLToPath } from "node:url";
import { TrilogError } from "../../base/errors.ts";
import { FAILURE_STYLE } from "../../verify/failure/style.ts";
import { SHARED_FILES } from "../../monitor/web/files.ts";
import type { PageParts } from "./page_html.ts";
import { assert } from "../../base/assert.ts";

/** The build replaces this placeholder with the parts of the page as JSON. */
const EMBEDDED = "@LAB_PAGE@";

let bundled: Promise<PageParts> | undefined;

/** Returns the parts of the page. Rejects with `unavailable` if the page cannot be bundled. */
export async function pageParts(): Promise<PageParts> {
  if (!EMBEDDED.startsWith("@LAB")) return JSON.parse(EMBEDDED);
  return await (bundled ??= bundlePage());
}

/** Bundles the page from this checkout, which takes about a second. */
export async function bundlePage(): Promise<PageParts> {
  const browserReplacements = { "node:zlib": new URL("page/zlib.ts", import.meta.url).href };
  const main = new URL("page/main.ts", import.meta.url);
  const flags = ["--minify", "--platform", "browser"];
  const script = await bundle("bundle the lab's page", main, browserReplacements, flags);
  // The bundler leaves such an import in place, and a browser would then show an empty page.
  const [, builtIn] = /\b(?:from|import)"(node:[\w/]+)"/.exec(script) ?? [];
  assert(builtIn === undefined, `the lab's page must not import ${builtIn}`);
  const readLocal = (name: string) => Deno.readTextFile(new URL(name, import.meta.url));
  const style = SHARED_FILES["/web/style.css"] + FAILURE_STYLE + await readLocal("page/style.css");
  return { script, style, licences: await readLocal("page/LICENCES") };
}

/**
 * Bundles a module of this checkout with all its imports. `replacements` maps import specifiers to
 * substitutes. On failure, rejects with `unavailable` and the message "Cannot ACTION: REASON".
 */
export async function bundle(
  action: string,
  main: URL,
  replacements: Readonly<Record<string, string>>,
  flags: readonly string[],
): Promise<string> {
  const config = await Deno.readTextFile(new URL("../../../deno.json", import.meta.url));
  const imports = { ...JSON.parse(config).imports, ...replacements };
  const directory = await Deno.makeTempDir({ prefix: "trilog-bundle-" });
  try {
    const [map, output] = [`${directory}/imports.json`, `${directory}/bundle.js`];
    await Deno.writeTextFile(map, JSON.stringify({ imports }));
    const files = ["--import-map", map, "--output", output, fileURLToPath(main)];
    const { success, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["bundle", "--quiet", "--no-lock", ...flags, ...files],
      env: { NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1" },
      stdin: "null",
    }).output();
    if (success) return await Deno.readTextFile(output);
    const reason = new TextDecoder().decode(stderr).trim().split("\n")[0];
    throw new TrilogError("unavailable", `Cannot ${action}: ${reason}`);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}
