/** This module loads the binaries and client libraries of the builds that a benchmark compares. */

import { existsSync } from "@std/fs";
import { basename, resolve, toFileUrl } from "@std/path";
import { Client } from "../../lib/client/mod.ts";
import { binary, type Harness } from "../harness/harness.ts";
import { outputOf } from "../harness/programs.ts";
import { refuse } from "./figures.ts";

/** The title of a second copy of this build. Its difference from the first is that of chance. */
export const CONTROL = "control";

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
  const library = await import(toFileUrl(resolve(folder, "lib/client/mod.ts")).href);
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

/** Returns this build, those in the folders and, if there are any, the control. */
export async function comparedBuilds(folders: readonly string[]): Promise<Build[]> {
  const others = await Promise.all(folders.map(buildIn));
  const current = await thisBuild();
  return others.length === 0 ? [current] : [current, ...others, { ...current, title: CONTROL }];
}

/** Returns a file with the client library of a build, which Node.js can import. */
export async function bundleLibrary(harness: Harness, { folder }: Build): Promise<string> {
  const library = harness.temporaryPath("client.mjs");
  const source = resolve(folder, "lib/client/mod.ts");
  const bundle = ["bundle", "--quiet", "--platform", "deno", "--output", library, source];
  await outputOf([Deno.execPath(), ...bundle], { cwd: folder });
  return library;
}

/** Returns the name of a build in a table of the manual that also has an earlier release. */
export function titleAmong(builds: readonly Build[], build: Build): string {
  return build === builds[0] ? "trilog" : releaseTitle(build);
}

/** Returns the name of a build in a table of the manual, where a folder's name would mean nothing. */
export function releaseTitle({ title, version }: Build): string {
  return title === CONTROL ? title : `trilog ${version}`;
}
