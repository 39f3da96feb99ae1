/**
 * This script (`deno task states [PART...]`) opens in Chromium the pages that an operator, a
 * student and a teacher see, and saves a screenshot of each state in dist/states. It exits with
 * status 1 if a page had an error.
 */

import { join } from "@std/path";
import { type Harness, withHarness } from "../../../tools/harness/harness.ts";
import { findChromium } from "../../../tools/harness/programs.ts";
import { launch } from "../browser.ts";
import { Camera, writeIndex } from "./camera.ts";
import { course, failures } from "./course.ts";
import { lessons } from "./lessons.ts";
import { disks, operator } from "./operator.ts";
import { store } from "./store.ts";
import { versions } from "./versions.ts";

const FOLDER = join(import.meta.dirname!, "..", "..", "..", "dist", "states");
const PARTS: Readonly<Record<string, (harness: Harness, camera: Camera) => Promise<void>>> = {
  operator,
  disks,
  store,
  versions,
  lessons,
  course,
  failures,
};

if (Deno.args.some((name) => !Object.hasOwn(PARTS, name))) {
  console.error(`usage: deno task states [PART...], of ${Object.keys(PARTS).join(", ")}`);
  Deno.exit(2);
}
const path = findChromium();
if (path === null) Deno.exit(1);
Deno.mkdirSync(FOLDER, { recursive: true });
let faults = 0;
for (const name of Deno.args.length > 0 ? Deno.args : Object.keys(PARTS)) {
  await withHarness(async (harness) => {
    await using browser = await launch(path);
    const camera = new Camera(browser, FOLDER);
    await PARTS[name](harness, camera).catch((thrown) => camera.recordFailure(name, thrown));
    for (const fault of new Set(camera.faults)) console.error(fault);
    faults += camera.faults.length;
  });
}
console.log(`the pictures: ${writeIndex(FOLDER)}`);
Deno.exit(faults === 0 ? 0 : 1);
