/** This module captures every lesson as a student sees it, before each answer and at the end. */

import { join } from "@std/path";
import { LESSONS } from "../../../lib/course/lab/engine/lessons.ts";
import type { Harness } from "../../../tools/harness/harness.ts";
import type { Camera } from "./camera.ts";

export async function lessons(harness: Harness, camera: Camera): Promise<void> {
  const file = join(harness.temporaryDirectory(), "lab.html");
  await harness.run(["lab", "--export", file]);
  const all = Object.entries(LESSONS);
  const page = await camera.open(`file://${file}#lesson=${all[0][0]}`);
  for (const [number, [name, { title, chapters }]] of all.entries()) {
    for (const [at, { question }] of chapters.entries()) {
      const chapter = `.lesson:has-text("${title} · ${at + 1} of ${chapters.length}")`;
      const isLast = at === chapters.length - 1;
      if (question === undefined && !isLast) {
        await page.waitForSelector(chapter);
      } else await camera.shoot(page, `lesson-${number + 1}-${name}-${at + 1}`, chapter);
      await page.selectOption("select[aria-label=Speed]", "10");
      if (question === undefined) await page.click(`${chapter} button.main`);
      else if ("options" in question) await page.click(".question button");
      else await page.click(".ring.picking .node");
    }
  }
}
