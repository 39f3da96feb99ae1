/** This module loads the binaries and client libraries of the builds that a benchmark compares. */

import { existsSync } from "@std/fs";
import { basename, resolve, toFileUrl } from "@std/path";
import { Client } from "../../lib/queue/client/mod.ts";
import { binary } from "../../tests/e2e/harness.ts";
import { refuse } from "./figures.ts";

export interface Build {
  readonly title: string;
  readonly program: string;
  readonly library: typeof Client;
}

export async function buildIn(folder: string): Promise<Build> {
  const program = resolve(folder, "dist/trilog");
  if (!existsSync(program)) refuse(`there is no file ${program}. Run \`deno task compile\` there`);
  const library = await import(toFileUrl(resolve(folder, "lib/queue/client/mod.ts")).href);
  return { title: basename(resolve(folder)), program, library: library.Client };
}

export async function thisBuild(): Promise<Build> {
  return { title: "this build", program: await binary(), library: Client };
}
