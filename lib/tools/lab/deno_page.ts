/**
 * The parts of the page: inside the single file as `compile.sh` put them there, or bundled now from
 * a checkout. One of the few files that may touch `Deno`.
 */

import { fileURLToPath } from "node:url";
import { TrilogError } from "../../base/errors.ts";
import { FAILURE_STYLE } from "../failure/style.ts";
import { SHARED_FILES } from "../web/files.ts";
import type { PageParts } from "./page_html.ts";

/** `compile.sh` replaces this text by the parts as JSON. */
const EMBEDDED = "@LAB_PAGE@";

/** Rejects with `unavailable` where the page cannot be bundled. */
export async function pageParts(): Promise<PageParts> {
  if (!EMBEDDED.startsWith("@LAB")) return JSON.parse(EMBEDDED);
  return await bundlePage();
}

/** Bundles the page of this checkout. It takes about a second. */
export async function bundlePage(): Promise<PageParts> {
  const inPage = { "node:zlib": new URL("page/zlib.ts", import.meta.url).href };
  const main = new URL("page/main.ts", import.meta.url);
  const flags = ["--minify", "--platform", "browser"];
  const script = await bundle("bundle the lab's page", main, inPage, flags);
  const here = (name: string) => Deno.readTextFile(new URL(name, import.meta.url));
  const style = SHARED_FILES["/web/style.css"] + FAILURE_STYLE + await here("page/style.css");
  return { script, style, licences: await here("page/LICENCES") };
}

/**
 * A module of this checkout with all that it imports; `replaced`: imports that lead elsewhere. Rejects
 * with `unavailable`, and says that it cannot `act`.
 */
export async function bundle(
  act: string,
  main: URL,
  replaced: Readonly<Record<string, string>>,
  flags: readonly string[],
): Promise<string> {
  const config = await Deno.readTextFile(new URL("../../../deno.json", import.meta.url));
  const imports = { ...JSON.parse(config).imports, ...replaced };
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
    throw new TrilogError("unavailable", `Cannot ${act}: ${reason}`);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}
