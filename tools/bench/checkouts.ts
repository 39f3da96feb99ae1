/** This module loads the binaries and client libraries of the builds that a benchmark compares. */

import { existsSync } from "@std/fs";
import { basename, resolve, toFileUrl } from "@std/path";
import { Client } from "../../lib/queue/client/mod.ts";
import { binary } from "../../tests/e2e/harness.ts";
import { refuse } from "./figures.ts";

export interface Build {
  readonly title: string;
  readonly folder: string;
  readonly version: string;
  readonly program: string;
  readonly library: typeof Client;
}

function checkoutIn(folder: string): Pick<Build, "folder" | "version"> {
  const { version } = JSON.parse(Deno.readTextFileSync(resolve(folder, "deno.json")));
  return { folder: resolve(folder), version };
}

export async function buildIn(folder: string): Promise<Build> {
  const program = resolve(folder, "dist/trilog");
  if (!existsSync(program)) refuse(`there is no file ${program}. Run \`deno task compile\` there`);
  const library = await import(toFileUrl(resolve(folder, "lib/queue/client/mod.ts")).href);
  return {
    title: basename(resolve(folder)),
    ...checkoutIn(folder),
    program,
    library: library.Client,
  };
}

export async function thisBuild(): Promise<Build> {
  const checkout = checkoutIn(resolve(import.meta.dirname!, "../.."));
  return { title: "this build", ...checkout, program: await binary(), library: Client };
}
