/**
 * This script embeds the lab's page or the course in the bundled program. Run it as `deno run
 * deno_embed.ts MARK FILE`.
 */

import { assert } from "../../base/assert.ts";
import { bundlePage } from "../lab/deno_page.ts";
import { bundleCourse } from "./deno_course.ts";

/** Returns the program with `content` in place of a placeholder such as `@LAB_PAGE@`. */
export function embedded(program: string, placeholder: string, content: object): string {
  const parts = program.split(`"${placeholder}"`);
  assert(
    parts.length === 2,
    `the program must contain the placeholder ${placeholder} exactly once`,
  );
  return parts.join(JSON.stringify(JSON.stringify(content)));
}

const CONTENTS = { "@COURSE@": bundleCourse, "@LAB_PAGE@": bundlePage };

if (import.meta.main) {
  const [placeholder, path] = Deno.args;
  const content = await CONTENTS[placeholder as keyof typeof CONTENTS]();
  await Deno.writeTextFile(path, embedded(await Deno.readTextFile(path), placeholder, content));
}
