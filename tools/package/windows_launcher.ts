/**
 * This script is the `trilog` command of the npm package on Windows, where Node.js runs it. Node.js
 * kills its children when it dies, so killing this process also ends trilog.
 */

import { spawn } from "node:child_process";
import { dirname } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { packageCommand } from "../../lib/base/platform/system_installed_command.ts";

if (process.platform !== "win32") {
  console.error(
    "trilog: Cannot run this command: it is for Windows. " +
      "Install a package that was built on Linux or macOS",
  );
  process.exit(1);
}
const [deno, ...args] = packageCommand(dirname(fileURLToPath(import.meta.url)));
// The console sends these to trilog too, which may need time to stop.
for (const signal of ["SIGINT", "SIGBREAK"] as const) process.on(signal, () => {});
spawn(deno, [...args, ...process.argv.slice(2)], { stdio: "inherit" })
  .on("exit", (status) => process.exit(status ?? 1))
  .on("error", ({ message }) => {
    console.error(
      `trilog: Cannot start deno: ${message}. Install the npm package deno beside trilog`,
    );
    process.exit(1);
  });
