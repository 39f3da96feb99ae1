/**
 * This module declares `trilog grade`, which runs the course's test scenarios on students'
 * submissions.
 */

import { defineCommand } from "../lib/terminal/command.ts";
import { gradeFolder } from "../lib/course/grade/grading.ts";
import { LANGUAGE_NAMES } from "../lib/course/languages/language.ts";

export const command = defineCommand({
  name: "grade",
  summary: "grade students' Raft implementations with the course's test scenarios",
  details: [
    "FOLDER contains one entry per submission: a source file, or a folder or archive (.zip, .tar,",
    ".tar.gz, .tgz) with a raft.ts, raft.go, raft.py or kv.ts. FOLDER may also be one submission's",
    "folder. TypeScript and Go run in a sandbox, and Python runs only with --unsandboxed. A",
    "submission passes a scenario only if it passes with every seed. An entry that cannot be",
    "graded gets a row with the reason.",
    "The results are an HTML table of submissions and scenarios that shows the failed runs, the\n" +
    "file grades.csv, and one Gradescope file per submission.",
    "An assignment counts as attempted if any submission has a file that can solve it.",
    "Exceptions of a submission are printed with their file and line.",
    "",
    "--hand-out writes the starter files to FOLDER. Students can check their own work by " +
    "running",
    "`trilog grade .` in that folder. The exit status is 1 if any scenario failed or was not\n" +
    "graded.",
  ].join("\n"),
  examples: [
    "trilog grade --hand-out my-raft",
    "trilog grade --hand-out my-raft --language go",
    "trilog grade submissions --assignment election,log --seeds 20",
    'trilog grade . --only "figure 8" --seed 137 --seeds 1 --show-output',
  ],
  positionals: { folder: { help: "the folder that contains the submissions" } },
  flags: {
    assignment: {
      type: "list",
      help: "assignments to grade, such as election,log (default: all that were attempted)",
    },
    only: {
      type: "texts",
      help: "run only the scenario of this name, or those whose names contain it",
    },
    submission: { type: "texts", help: "grade only the submission of this name" },
    seed: {
      type: "integer",
      min: 0,
      max: 1_000_000_000_000,
      default: "1",
      help: "seed of the first run of each scenario; the other runs count up from it",
    },
    seeds: {
      type: "integer",
      min: 1,
      max: 10_000,
      default: "5",
      help: "number of runs of each scenario, each with a different seed",
    },
    limit: {
      type: "duration",
      help: "CPU time for one run of a scenario (default: 30s, 1m for Python, 2m for Go)",
    },
    total: {
      type: "duration",
      help: "CPU time for one submission (default: 10m, 20m for Python, 30m for Go)",
    },
    unsandboxed: {
      type: "boolean",
      help: "run Python submissions, which can then do anything that you can",
    },
    showOutput: {
      type: "boolean",
      help: "copy what a submission prints to standard error, with the simulated time",
    },
    out: {
      type: "path",
      help: "folder for the results (default: grades, or a subfolder with --submission)",
    },
    pseudonyms: {
      type: "boolean",
      help: "show numbers instead of students' names; names.csv lists the name for each number",
    },
    handOut: {
      type: "boolean",
      help: "write the starter files for students instead of grading",
    },
    language: {
      type: "choice",
      choices: LANGUAGE_NAMES,
      help: "language of the starter files (default: typescript)",
    },
  },
  permissions: ["run"],
  run: gradeFolder,
});
