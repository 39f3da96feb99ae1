/** This test checks that the launcher scripts save every variable that they assign. */

import { assertEquals } from "@std/assert";

function script(name: string): string {
  const text = Deno.readTextFileSync(new URL(`../../lib/terminal/${name}`, import.meta.url));
  return text.replaceAll(/^\s*#.*$/gm, "");
}

/** These are assigned only in subshells, or for commands other than `work`. */
const UNAFFECTED = [
  "IFS",
  "LC_ALL",
  "TRILOG_CGROUP_LIMITS",
  "TRILOG_ROUTES",
  "cgroup",
  "file",
  "found",
  "hierarchy",
  "limit_file",
  "limit_files",
  "modules",
  "package",
  "sum",
  "table",
];

Deno.test("a launcher saves every variable that it assigns before it starts trilog work", () => {
  const launchers = ["self_extracting.sh", "npm_command.sh", "pip_command.sh", "start_deno.sh"].map(
    script,
  ).join("");
  const assigned = [...launchers.matchAll(/(?<![\w$-])(\w+)=|\bfor (\w+) in\b/g)]
    .map(([, name, loopName]) => name ?? loopName).filter((name) => !UNAFFECTED.includes(name));
  const saved = /for trilog_name in ([^;]*);/.exec(script("save_environment.sh"))![1].match(
    /\w+/g,
  )!;
  assertEquals(new Set(assigned), new Set(saved));
});
