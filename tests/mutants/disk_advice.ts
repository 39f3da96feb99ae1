/** These mutants split the margin of a shared disk, blame the wrong topic, or misread a disk. */

import type { Mutant } from "./mutant.ts";

const SPACE = "lib/broker/space";
const killers = ["tests/broker/filling_disk_test.ts"];

export const diskAdviceMutants: readonly Mutant[] = [
  {
    name: "largest-topic-gets-deleting-command",
    file: "lib/monitor/explain/remedies/disk_contents.ts",
    find: "? withoutDeletion(topics[0])",
    put: "? topics[0]",
    breaks: "An idle topic is cut because other files have filled the disk.",
    killers,
  },
  {
    name: "old-messages-count-as-growth",
    file: "lib/partition/new_messages.ts",
    find: "ageMs <= Math.min(MAX_AGE_MS, openMs)",
    put: "true",
    breaks: "An idle topic is cut because its replica was rebuilt.",
    killers,
  },
  {
    name: "catch-up-after-restart-counts-as-growth",
    file: "lib/partition/new_messages.ts",
    find: "Math.min(MAX_AGE_MS, openMs)",
    put: "MAX_AGE_MS",
    breaks: "A broker blames the topic on which it has just caught up.",
    killers,
  },
  {
    name: "copies-leave-earlier-topic-named",
    file: `${SPACE}/recent_growth.ts`,
    find: "this.excess.copiedBytes + this.excess.otherBytes",
    put: "this.excess.otherBytes",
    breaks: "A topic that grew long ago is blamed for a restore.",
    killers,
  },
  {
    name: "stored-topic-outlasts-other-files",
    file: `${SPACE}/disk_account.ts`,
    find: "isOutdated || !this.sizes",
    put: "!this.sizes",
    breaks: "A topic is blamed for files that were written while the server was stopped.",
    killers,
  },
  {
    name: "growth-in-margin-is-blamed",
    file: `${SPACE}/disk_account.ts`,
    find: "if (!this.wasShort) {",
    put: "{",
    breaks: "The queue that the margin protects is blamed instead of the runaway stream.",
    killers,
  },
  {
    name: "restart-forgets-growing-topic",
    file: `${SPACE}/disk_account.ts`,
    find: "new RecentGrowth(stored.grower)",
    put: "new RecentGrowth()",
    breaks: "After a restart on a full disk, the runaway topic is not named.",
    killers,
  },
  {
    name: "restore-is-forecast-as-other-files",
    file: `${SPACE}/disk_growth.ts`,
    find: "<= overheadBytes) grownBytes",
    put: "<= 0) grownBytes",
    breaks: "The indexes of restored logs are reported as growing files of another program.",
    killers,
  },
  {
    name: "core-ignores-first-broker",
    file: `${SPACE}/disk_decisions.ts`,
    find: "if (decision !== null) this.adopt(decision);",
    put: "this.decide();",
    breaks: "A stream on the emptier broker spends the other broker's margin.",
    killers,
  },
  {
    name: "margin-follows-partial-sum",
    file: `${SPACE}/disk_decisions.ts`,
    find: "(!isComplete && clock.monotonicMs() < this.waitsUntilMs)",
    put: "false",
    breaks: "A core that starts slowly lowers the margin of a full disk for good.",
    killers,
  },
  {
    name: "shared-disk-has-two-findings",
    file: "lib/monitor/explain/reports/shared_disks.ts",
    find: "contacts.get(server)?.disk?.firstBroker ?? server",
    put: "server",
    breaks: "Each core gets a finding and a remedy of its own.",
    killers,
  },
  {
    name: "scrubbing-skips-history-files",
    file: "lib/consensus/multiraft/repair/scrub.ts",
    find: "machine.history!.verify(file);",
    put: "",
    breaks: "A damaged history file stays so until its checkpoint is damaged too.",
    killers: ["tests/broker/history_files_test.ts"],
    filter: "scrubbing",
  },
  {
    name: "free-blocks-have-transfer-size",
    file: "lib/consensus/storage/disks/system_file_disk.ts",
    find: "this.system.blockBytesOf(this.root) ?? stats.bsize",
    put: "stats.bsize",
    breaks: "On virtiofs, the free space is 256 times too large.",
    killers: ["tests/consensus/storage/free_space_test.ts"],
  },
];
