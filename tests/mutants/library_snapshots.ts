/** These mutants affect the snapshots and the backups of the Raft library. */

import type { Mutant } from "./mutant.ts";

const LIBRARY = "lib/apps/library";
const CHECKPOINTS = "lib/consensus/multiraft/snapshots/checkpoints.ts";
const VALUES = ["tests/apps/library/snapshot_values_test.ts"];
const FAILURES = ["tests/apps/library/snapshot_failures_test.ts"];
const TURNS = ["tests/apps/library/snapshot_turns_test.ts"];
const UPGRADES = ["tests/apps/library/upgrade_test.ts"];
const BACKUPS = ["tests/apps/library/backup_test.ts"];

export const librarySnapshotMutants: readonly Mutant[] = [
  {
    name: "library-snapshot-drops-undefined",
    file: `${LIBRARY}/snapshot_values.ts`,
    find: "return this.patched(Kind.undefined, null);",
    put: "return undefined;",
    breaks: "A restored record lacks its undefined fields, so its keys later have another order.",
    killers: VALUES,
  },
  {
    name: "library-snapshot-ignores-the-level",
    file: `${LIBRARY}/adapter.ts`,
    find: "formatAt(level);",
    put: "formatAt();",
    breaks: "A member writes snapshots that the older members of its cluster cannot read.",
    killers: VALUES,
  },
  {
    name: "library-snapshot-failure-is-fatal",
    file: CHECKPOINTS,
    find: 'error.code === "machine_failed"',
    put: "false",
    breaks: "One value that a snapshot cannot keep stops all members at the same entry.",
    killers: FAILURES,
  },
  {
    name: "library-snapshot-failure-keeps-its-task",
    file: CHECKPOINTS,
    find: "      this.dropTask();\n      if (!this.skipIfHarmless",
    put: "      if (!this.skipIfHarmless",
    breaks: "After one failed snapshot, a member never takes another.",
    killers: FAILURES,
  },
  {
    name: "library-snapshot-failure-trims-the-log",
    file: CHECKPOINTS,
    find: "    this.failures = { count: this.failures.count + 1, last: error };",
    put: "    this.failures = { count: this.failures.count + 1, last: error };\n" +
      "    this.trimIfCovered(this.last.index);",
    breaks: "A failed snapshot trims the log as if it had been stored.",
    killers: FAILURES,
  },
  {
    name: "library-snapshot-turns-overlap",
    file: `${LIBRARY}/turn_queue.ts`,
    find: '    if (this.turn !== null) return "queued";\n',
    put: "",
    breaks: "A leader grants a second turn, so a majority blocks at the same time.",
    killers: TURNS,
  },
  {
    name: "library-snapshot-turn-ignores-silent-voter",
    file: `${LIBRARY}/turn_service.ts`,
    find: "clock.monotonicMs() - heardMs < this.silenceMs",
    put: "true",
    breaks: "A member blocks at once although another voter is down.",
    killers: TURNS,
  },
  {
    name: "library-snapshot-blocks-a-stopping-leader",
    file: `${LIBRARY}/member.ts`,
    find: "    await this.snapshots.beginLastTurn();\n",
    put: "",
    breaks: "A stopping leader blocks its cluster until the others have noticed its silence.",
    killers: TURNS,
  },
  {
    name: "library-backup-skips-the-barrier",
    file: `${LIBRARY}/backup.ts`,
    find: "query(EMPTY_BYTES, false, barrierMs)",
    put: "query(EMPTY_BYTES, true, barrierMs)",
    breaks: "The backup of a lagging follower lacks acknowledged commands.",
    killers: BACKUPS,
  },
  {
    name: "library-backup-is-not-synced",
    file: `${LIBRARY}/backup.ts`,
    find: "    await file.sync();\n  } finally {",
    put: "  } finally {",
    breaks: "A power failure destroys a backup that was reported as written.",
    killers: BACKUPS,
  },
  {
    name: "library-restore-supersedes-no-member",
    file: `${LIBRARY}/restore.ts`,
    find: "superseded: header.replicaIds,",
    put: "superseded: [],",
    breaks: "A recall by the old cluster stops a restored node.",
    killers: BACKUPS,
  },
  {
    name: "library-snapshot-checks-its-size-last",
    file: `${LIBRARY}/snapshot_values.ts`,
    find: "    this.minBytes += bytes;\n",
    put: "",
    breaks: "An oversized item exhausts the heap before it is refused.",
    killers: VALUES,
  },
  {
    name: "library-upgrade-hides-an-older-member",
    file: `${LIBRARY}/upgrade.ts`,
    find: "  warnOfOlderMembers(node, missing);\n",
    put: "",
    breaks: "An upgrade that has raised no feature level says nothing.",
    killers: UPGRADES,
  },
  {
    name: "library-backup-keeps-leftovers",
    file: `${LIBRARY}/backup.ts`,
    find: "file.startsWith(ownPrefix) &&",
    put: "false &&",
    breaks: "Each crash during a backup leaves a copy of the state for a day.",
    killers: BACKUPS,
  },
  {
    name: "library-backup-removes-a-running-one",
    file: `${LIBRARY}/backup.ts`,
    find: " && !active.has(file)",
    put: "",
    breaks: "A backup removes the file that a concurrent backup is writing.",
    killers: BACKUPS,
  },
];
