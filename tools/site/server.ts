/**
 * This module serves a built site as GitHub Pages does. VitePress's own preview would listen on
 * every interface.
 */

import { existsSync } from "@std/fs";
import { extname, join } from "@std/path";

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  ".css": "text/css",
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript",
  ".json": "application/json",
  ".png": "image/png",
  ".svg": "image/svg+xml",
};

export function serveSite(folder: string, base: string, port: number) {
  const respond = async (file: string, status: number) => {
    const type = CONTENT_TYPES[extname(file)] ?? "application/octet-stream";
    return new Response(await Deno.readFile(file), {
      status,
      headers: { "content-type": type },
    });
  };
  return Deno.serve(
    { hostname: "127.0.0.1", port, onListen() {} },
    ({ url }) => {
      // The parser has removed each `..`, and no name of the site needs to be decoded.
      const { pathname } = new URL(url);
      const path = join(folder, pathname.slice(base.length));
      const file = (pathname.endsWith("/") ? [join(path, "index.html")] : [path, `${path}.html`])
        .find((file) => pathname.startsWith(base) && existsSync(file, { isFile: true }));
      return file === undefined ? respond(join(folder, "404.html"), 404) : respond(file, 200);
    },
  );
}
