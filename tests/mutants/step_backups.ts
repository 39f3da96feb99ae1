/** These mutants affect the backups and restores of groups with steps. */

import type { Mutant } from "./mutant.ts";

const COORDINATOR = "lib/queue/coordinator";
const OUTBOX = `${COORDINATOR}/work_groups/outbox`;
const killers = ["tests/queue/steps/backup_test.ts"];

export const stepBackupMutants: readonly Mutant[] = [
  {
    name: "outbox-ignores-pause",
    file: `${OUTBOX}/outbox_sender.ts`,
    find: "if (pauses.isPaused) return this.checkWhenResumed();",
    put: "",
    breaks: "A backup has the message of a step that it lacks, so a restore sends it again.",
    killers,
    filter: "runs on during the cut",
  },
  {
    name: "notice-acknowledged-during-pause",
    file: `${OUTBOX}/outbox_sender.ts`,
    find: "if (pauses.isPaused) return;",
    put: "",
    breaks: "The ending of a child is in neither its own view nor that of its parent.",
    killers,
    filter: "between two views",
  },
  {
    name: "signal-ignores-pause",
    file: `${COORDINATOR}/service/step_service.ts`,
    find: "coordinator.pauses.leases.whenResumed(",
    put: "Promise.try(",
    breaks: "A backup has the step that sent a signal, but not the signal.",
    killers,
    filter: "between two views",
  },
  {
    name: "backup-ignores-outbox-marks",
    file: "lib/cli/backup/backup_step_pages.ts",
    find: "!isCoveredBy(mark, { coordinatorEpoch, number })",
    put: "true",
    breaks: "A restore sends a batch that its partition already has.",
    killers,
    filter: "the cut covers",
  },
  {
    name: "restore-forgets-suspension",
    file: `${COORDINATOR}/work_groups/table/work_table.ts`,
    find: "(details?.isSuspended ?? false)",
    put: "false",
    breaks: "Nothing wakes a restored parent.",
    killers,
    filter: "the cut covers",
  },
  {
    name: "abandoned-restore-sends",
    file: `${OUTBOX}/restore_watcher.ts`,
    find: "?.includes(raftGroupId) ?? false",
    put: "?.length !== 0",
    breaks: "The messages of an abandoned restore reach a later topic of the same name.",
    killers,
    filter: "an unfinished restore sends nothing",
  },
  {
    name: "late-page-sent-again",
    file: `${OUTBOX}/withheld_pages.ts`,
    find: "if (this.released.includes(raftGroupId)) return false;",
    put: "",
    breaks: "A delayed request of a restore sends its messages a second time.",
    killers,
    filter: "after its topic was released",
  },
  {
    name: "closed-topic-cancels-children",
    file: `${COORDINATOR}/work_groups/steps/endings.ts`,
    find: "state.outbox.withheld.topics.has(owner.topic)",
    put: "false",
    breaks: "A restore that has to create a topic again finds the children of its jobs cancelled.",
    killers,
    filter: "deleting a closed topic",
  },
  {
    name: "older-backup-omits-steps",
    file: `${COORDINATOR}/service/backup_service.ts`,
    find: "request.limit > 1",
    put: "false",
    breaks: "The backup command of an earlier release saves jobs without their steps.",
    killers,
    filter: "would omit steps",
  },
];
