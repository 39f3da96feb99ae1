/** This script (`deno task suite readers`) prepares the readers' tasks, and checks them (README.md). */

import { existsSync } from "@std/fs";
import { join, resolve } from "@std/path";
import { refuse } from "../../runner/arguments.ts";
import { Desk, install, type Task } from "./desk.ts";
import { PROGRAM_TASKS } from "./program_tasks.ts";
import { SYSTEM_TASKS } from "./system_tasks.ts";

const TASKS: Record<string, Task> = { ...PROGRAM_TASKS, ...SYSTEM_TASKS };

const RULES = `You have never used trilog, and have fifteen minutes. The command \`trilog\`, and its
libraries for Node.js and Python, are installed. Learn about them only from the manual, from
\`--help\` and from error messages, and never from source code or type declarations.

- \`./read README.md\` prints a page of the manual. Give every path from the manual's root.
- \`./search REGEX\` lists the pages that match most often.
- \`./run 'COMMAND'\` runs a command in this folder. Run everything that uses trilog this way.
- \`./start NAME 'COMMAND'\` runs one in the background, with its output in NAME.log.

At the end, write \`yes\` into the file \`done\` if you believe that the task is done, or else \`no\`.`;

async function prepare(desk: Desk, task: Task): Promise<void> {
  await desk.create();
  desk.write(".opened", "");
  desk.write("TASK.md", `${task.text}\n\n${RULES}\n`);
  await task.prepare?.(desk);
}

async function check(desk: Desk, task: Task): Promise<void> {
  const failure = await task.check(desk).then(() => null, String);
  await desk.close();
  const isBelieved = existsSync(join(desk.folder, "done")) && desk.text("done").trim() === "yes";
  const outcome = failure === null ? "done" : isBelieved ? "falsely believed" : "not done";
  console.log(JSON.stringify({ task: desk.name, outcome, ...desk.opened(), failure }));
}

const [action, folder, ...rest] = Deno.args;
if (folder === undefined || !["install", "prepare", "check"].includes(action)) {
  refuse("give install FOLDER [CHECKOUT], prepare FOLDER [TASK...] or check FOLDER [TASK...]");
}
if (action === "install") await install(rest[0] ?? ".", resolve(folder));
else {
  for (const name of rest.length > 0 ? rest : Object.keys(TASKS)) {
    const task = TASKS[name] ?? refuse(`${name} is none of ${Object.keys(TASKS).join(", ")}`);
    await (action === "prepare" ? prepare : check)(new Desk(resolve(folder, name)), task);
  }
}
