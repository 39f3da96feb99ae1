/** `trilog grade`: the scenarios of the course, on the submissions of its students. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { gradeFolder } from "../lib/tools/grade/grading.ts";

export const command = defineCommand({
  name: "grade",
  summary: "run the course's scenarios on the Raft of students, and write their grades",
  details: [
    "FOLDER has a folder with a raft.ts or kv.ts for each submission, or a .ts file for each; it",
    "may be a submission itself. Each runs in a process without rights and passes a scenario only",
    "where the grader has counted all its seeds. The results are a page of submissions by",
    "scenarios with the runs that failed, grades.csv, and a file for Gradescope for each.",
    "",
    "With --hand-out FOLDER gets the files that students begin with. They grade themselves with",
    "`trilog grade .` there. The exit status is 1 where a scenario failed.",
  ].join("\n"),
  examples: [
    "trilog grade --hand-out my-raft",
    "trilog grade submissions --assignment election,log --seeds 20",
  ],
  positionals: { folder: { help: "the submissions" } },
  flags: {
    assignment: { type: "list", help: "election, log, ... (default: all that were begun)" },
    seeds: { type: "integer", min: 1, max: 10_000, default: "5", help: "runs of each scenario" },
    limit: { type: "duration", default: "30s", help: "longest time for one run of a scenario" },
    total: { type: "duration", default: "10m", help: "longest time for one submission" },
    out: { type: "path", default: "grades", help: "folder for the results" },
    pseudonyms: { type: "boolean", help: "numbers in place of names; names.csv has both" },
    handOut: { type: "boolean", help: "write the files that students begin with" },
  },
  run: gradeFolder,
});
