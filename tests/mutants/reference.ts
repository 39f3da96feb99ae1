/** These mutants make the references, the metrics and the alert rules disagree with the code. */

import type { Mutant } from "./mutant.ts";

const REFERENCE = "tests/reference/reference_test.ts";
const MONITORING = "tests/reference/monitoring_test.ts";

export const referenceMutants: readonly Mutant[] = [
  {
    name: "limit-changed-without-its-page",
    file: "lib/base/limits.ts",
    find: "userGrants: 256,",
    put: "userGrants: 255,",
    breaks: "The manual states a limit that the servers do not have.",
    killers: [REFERENCE],
  },
  {
    name: "help-without-purposes",
    file: "lib/terminal/help.ts",
    find: "      `${purpose}:`,\n",
    put: "",
    breaks: "`trilog --help` lists the commands without saying what they are for.",
    killers: [REFERENCE],
  },
  {
    name: "alert-label-renamed",
    file: "lib/base/metric_catalog.ts",
    find: 'const QUEUE = ["group", "topic"] as const;',
    put: 'const QUEUE = ["group", "queue"] as const;',
    breaks: "The alerts about jobs use a label that no series has.",
    killers: [MONITORING],
  },
  {
    name: "manager-always-has-leader",
    file: "lib/server/manager.ts",
    find: "Number(node.status().leader !== null)",
    put: "1",
    breaks: "No alert fires when the managers lose their majority.",
    killers: [MONITORING],
  },
];
