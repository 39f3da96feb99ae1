/**
 * What `trilog grade` brings along: the player of the course's scenarios and the files that students
 * begin with. Inside the single file as `compile.sh` put them there, or made now from a checkout. One
 * of the few files that may touch `Deno`.
 */

import { bundle } from "../lab/deno_page.ts";

export interface Course {
  /** A module without imports. */
  readonly player: string;
  /** Scenarios by assignment. */
  readonly assignments: Readonly<Record<string, readonly string[]>>;
  /** Files to hand out, by name. */
  readonly handOut: Readonly<Record<string, string>>;
}

/** `compile.sh` replaces this text by the course as JSON. */
const EMBEDDED = "@COURSE@";

const HAND_OUT = ["raft.ts", "kv.ts", "trilog.d.ts"];

export async function course(): Promise<Course> {
  if (!EMBEDDED.startsWith("@COURSE")) return JSON.parse(EMBEDDED);
  return await bundleCourse();
}

/** From this checkout. */
export async function bundleCourse(): Promise<Course> {
  const root = new URL("../../../", import.meta.url);
  const own = { "@std/assert": new URL("lib/tools/grade/assertions.ts", root).href };
  const player = new URL("tests/scenarios/player.ts", root);
  const textOf = (name: string) => Deno.readTextFileSync(new URL(`docs/course/${name}`, root));
  return {
    player: await bundle("prepare the course", player, own, ["--platform", "deno"]),
    assignments: await assignmentsIn(root),
    handOut: Object.fromEntries(HAND_OUT.map((name) => [name, textOf(name)])),
  };
}

/** The scenarios of each assignment. */
async function assignmentsIn(root: URL): Promise<Course["assignments"]> {
  const module = new URL("tests/scenarios/assignments.ts", root).href;
  const { assignments } = await import(module) as {
    readonly assignments: Readonly<Record<string, readonly { readonly name: string }[]>>;
  };
  const lists = Object.entries(assignments);
  return Object.fromEntries(lists.map(([name, all]) => [name, all.map((one) => one.name)]));
}
