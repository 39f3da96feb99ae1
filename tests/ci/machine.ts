/** This module describes what the result of a test depends on besides the repository. */

import { execute } from "../../tools/harness/programs.ts";

/** The packages that tests install themselves have their versions in the repository. */
const VERSION_COMMANDS = [
  ...[
    "actionlint",
    "aws",
    "bash",
    "chromium",
    "curl",
    "fish",
    "gcc",
    "git",
    "google-chrome",
    "initdb",
    "jq",
    "mvn",
    "nft",
    "node",
    "npm",
    "promtool",
    "python3",
    "shellcheck",
    "systemd-analyze",
    "tar",
    "tini",
    "unshare",
    "zsh",
  ].map((program) => `${program} --version`),
  "busybox --help",
  "go version",
  "haproxy -v",
  "ip -V",
  "java -version",
  "kcat -V",
  "nginx -v",
  "openssl version",
  "restic version",
  "rsyslogd -v",
  "uname -srm",
  "cat /etc/os-release",
  "dpkg-query -W dash posh python3-kafka python3-confluent-kafka",
];

/** A test takes its options from such variables. */
const TEST_VARIABLES = /^(TRILOG_|LINE_SEEDS$)/;

export async function describeMachine(): Promise<string> {
  const script = VERSION_COMMANDS.map((command) => `${command} 2>&1`).join("\n");
  const { stdout } = await execute(["sh", "-c", script], { env: { LC_ALL: "C" } });
  const variables = Object.entries(Deno.env.toObject())
    .filter(([name]) => TEST_VARIABLES.test(name)).sort();
  return JSON.stringify([Deno.version, Deno.uid(), stdout, variables]);
}
