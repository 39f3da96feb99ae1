/** `trilog completions`: prints the completion script of a shell, and the names it asks for. */

import { printCompletions } from "../lib/tools/admin/completions.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";
import { queueFlags } from "../lib/tools/cli/common_flags.ts";
import { SHELLS } from "../lib/tools/cli/completions.ts";
import { NAME_KINDS } from "../lib/tools/cli/flags.ts";

export const command = defineCommand({
  name: "completions",
  summary: "print the completion script of a shell",
  details: "The script completes names of topics, partitions, groups, brokers and managers by\n" +
    "asking the managers of TRILOG_BOOTSTRAP, or of this machine, for them.",
  examples: [
    "source <(trilog completions bash)",
    "trilog completions fish > ~/.config/fish/completions/trilog.fish",
  ],
  positionals: { shell: { help: "the shell", choices: SHELLS, optional: true } },
  flags: {
    names: { type: "choice", choices: NAME_KINDS, help: "print the cluster's names of this kind" },
    ...queueFlags,
  },
  run: printCompletions,
});
