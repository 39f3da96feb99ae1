/** A student and a teacher grade submissions; the simulator and a history fail in the same view. */

import { join } from "@std/path";
import { checkHistory } from "../../../lib/tools/check/linearizability.ts";
import { pictureOf } from "../../../lib/tools/check/picture.ts";
import { controlBuild } from "../../chaos/control.ts";
import type { Harness } from "../../e2e/harness.ts";
import { MUTANTS } from "../../mutants/mutants.ts";
import { type Bar, historyOf } from "../../tools/check/bars.ts";
import { MISSPELT, solution, VOTES_TWICE } from "../../tools/grade/solution.ts";
import type { Camera } from "./camera.ts";

const SUBMISSIONS = {
  ada: solution(),
  ben: solution(VOTES_TWICE),
  cem: solution(MISSPELT),
  dora: "Deno.exit(0);",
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
  const mistake = MUTANTS.find(({ name }) => name === "messages-before-their-sync")!;
  const words = ["sim", "--system", "kv", "--seed", "1", "--runs", "20", "--html", file];
  await new Deno.Command(controlBuild(directory, mistake), { args: words }).output();
  await camera.shoot(await camera.open(`file://${file}`), "failure-simulator", ".failure");
  const writes = Array.from({ length: 60 }, (_, input): Bar => {
    return { process: "a", f: "write", input, at: [input * 2 + 1, input * 2 + 2] };
  });
  const stale: Bar = { process: "b", f: "read", output: 1, at: [100.5, 100.6] };
  Deno.writeTextFileSync(file, pictureOf(checkHistory(historyOf([...writes, stale]), "register")));
  await camera.shoot(await camera.open(`file://${file}`), "failure-history", ".failure");
}
