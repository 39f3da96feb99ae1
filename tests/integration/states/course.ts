/**
 * This module captures the pages on which a student and a teacher grade submissions, and the
 * failure view of the simulator and of a history.
 */

import { join } from "@std/path";
import type { Harness } from "../../../tools/harness/harness.ts";
import { MISSPELT, solution, VOTES_TWICE } from "../../course/grade/solution.ts";
import { failingSeed, staleReadPage } from "../browsers/failure_pages.ts";
import type { Camera } from "./camera.ts";

const SUBMISSIONS = {
  ada: solution(),
  ben: solution(VOTES_TWICE),
  cem: solution(MISSPELT),
  dora: "export function make() { Deno.exit(0); }",
  emil: 'export { make } from "trilog/raft";',
};

export async function course(harness: Harness, camera: Camera): Promise<void> {
  const [given, out] = [harness.temporaryDirectory(), harness.temporaryDirectory()];
  for (const [name, text] of Object.entries(SUBMISSIONS)) {
    Deno.writeTextFileSync(join(given, `${name}.ts`), text);
  }
  await harness.run(["grade", "--hand-out", join(given, "fay")]);
  const words = ["--assignment", "election,log", "--seeds", "1", "--out", out];
  const grading = harness.start("grade", given, ...words);
  await grading.status(600_000);
  console.log(grading.text("stdout"));
  const page = await camera.open(`file://${out}/index.html`);
  await camera.shoot(page, "course-1-grades", ".grades");
  const cells = [["ben", "votes-twice"], ["cem", "exception"], ["fay", "hand-out"]];
  for (const [name, state] of cells) {
    await page.goto(`file://${out}/index.html`);
    await page.click(`tr:has-text("${name}") a[href$="many-elections.html"]`);
    await camera.shoot(page, `course-2-${state}`, ".failure");
  }
}

export async function failures(harness: Harness, camera: Camera): Promise<void> {
  const directory = harness.temporaryDirectory();
  const file = join(directory, "failure.html");
  await failingSeed(directory, file);
  await camera.shoot(await camera.open(`file://${file}`), "failure-simulator", ".failure");
  Deno.writeTextFileSync(file, staleReadPage());
  await camera.shoot(await camera.open(`file://${file}`), "failure-history", ".failure");
}
