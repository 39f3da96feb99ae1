/**
 * This module builds the commands of the packages for Windows, which cannot run their shell scripts.
 *
 * npm derives its own batch file from the first line of a package's command, and no first line suits
 * all systems. Every package therefore contains `trilog.js`, and one that is built on Windows has it
 * as its command. Using Node.js on every system would put a second process between a service manager
 * and the server. An install script that chooses the command would fail pnpm's strict installations.
 */

import { ARGUMENTS_FILE } from "../../lib/base/platform/system_installed_command.ts";
import { DENO_ARGUMENTS } from "../../lib/terminal/deno_arguments.ts";
import { ROOT, run, writeJson } from "./files.ts";

export async function makeNpmWindowsCommand(folder: string): Promise<void> {
  const bundle = ["bundle", "--quiet", "--platform", "deno", "tools/package/windows_launcher.ts"];
  const code = await run(ROOT, Deno.execPath(), ...bundle);
  Deno.writeTextFileSync(`${folder}/trilog.js`, `#!/usr/bin/env node\n${code}`);
  writeJson(`${folder}/${ARGUMENTS_FILE}`, DENO_ARGUMENTS);
}

/**
 * Returns the batch file that pip installs beside `deno.exe`. The shared files are one level above
 * it, or two levels after `pip install --user`. It sets no variable, because the commands of
 * `trilog work` would inherit it.
 */
export function pipBatchFile(): string {
  const options = DENO_ARGUMENTS.map((word) => `"${word}"`).join(" ");
  const branches = [["environment", ".."], ["user", "..\\.."]].map(([label, up]) => {
    const main = `"%~dp0${up}\\share\\trilog\\program\\main.js"`;
    const start = (deno: string) => [`${deno} ${options} ${main} %*`, "exit /b %errorlevel%"];
    return [
      `if not exist ${main} goto after_${label}`,
      // The package deno may be in another environment on which this one is based.
      `if not exist "%~dp0deno.exe" goto ${label}_without_deno`,
      ...start('"%~dp0deno.exe"'),
      `:${label}_without_deno`,
      ...start("deno"),
      `:after_${label}`,
    ];
  });
  return [
    "@echo off",
    "setlocal DisableDelayedExpansion",
    ...branches.flat(),
    'echo trilog: Cannot find the files of trilog-server beside "%~f0": install it with pip 1>&2',
    "exit /b 1",
    "",
  ].join("\r\n");
}
