/** `deno run deno_embed.ts MARK FILE`: puts the lab's page or the course into the bundled program. */

import { assert } from "../../base/assert.ts";
import { bundlePage } from "../lab/deno_page.ts";
import { bundleCourse } from "./deno_course.ts";

/** The program with `content` in place of a text that was kept for it, such as `@LAB_PAGE@`. */
export function embedded(program: string, mark: string, content: object): string {
  const parts = program.split(`"${mark}"`);
  assert(parts.length === 2, `the program has one place for ${mark}`);
  return parts.join(JSON.stringify(JSON.stringify(content)));
}

const CONTENTS = { "@COURSE@": bundleCourse, "@LAB_PAGE@": bundlePage };

if (import.meta.main) {
  const [mark, path] = Deno.args;
  const content = await CONTENTS[mark as keyof typeof CONTENTS]();
  await Deno.writeTextFile(path, embedded(await Deno.readTextFile(path), mark, content));
}
