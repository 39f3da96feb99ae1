/**
 * This script (`deno task site`) builds the manual as a site in dist/site/html, and serves it.
 *
 *     build         only builds it
 *     --base PATH   is the path under which it is served, such as /trilog
 *     --port N      is the port on 127.0.0.1
 */

import { parseArgs } from "@std/cli/parse-args";
import { buildSite, OUTPUT } from "./build.ts";
import { serveSite } from "./server.ts";

const USAGE_ERROR = 2;

function refuse(reason: string): never {
  console.error(`Cannot build the site: ${reason}`);
  console.error("usage: deno task site [build] [--base PATH] [--port N]");
  Deno.exit(USAGE_ERROR);
}

const options = parseArgs(Deno.args, {
  string: ["base", "port"],
  default: { base: "/", port: "8090" },
  unknown: (word) => word === "build" || refuse(`${word} is unknown`),
});
const base = `/${options.base}/`.replaceAll(/\/+/g, "/");
const port = Number(options.port);
if (!/^[\w./-]+$/.test(base)) {
  refuse(`--base is a path such as /trilog, and not ${options.base}`);
}
if (!Number.isInteger(port) || port < 0 || port > 65_535) {
  refuse(`${options.port} is no port`);
}

try {
  console.log(`built ${await buildSite(base)} pages in ${OUTPUT}`);
  if (options._.length === 0) {
    const { addr } = serveSite(OUTPUT, base, port);
    console.log(`the site is at http://127.0.0.1:${addr.port}${base}`);
  }
} catch (thrown) {
  const isPortTaken = thrown instanceof Deno.errors.AddrInUse;
  console.error(
    isPortTaken
      ? `Cannot serve the site: port ${port} is in use. Choose another with --port`
      : (thrown as Error).message,
  );
  Deno.exitCode = 1;
}
