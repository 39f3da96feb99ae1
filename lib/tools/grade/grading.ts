/**
 * Grades the submissions of a folder, and writes what came of it: a page, a table for spreadsheets,
 * a result for Gradescope for each, and a page for each run that failed. One of the few files that
 * may touch `Deno`.
 */

import { join } from "node:path";
import { TrilogError } from "../../base/errors.ts";
import { suggestion } from "../../base/suggest.ts";
import { systemClock } from "../../base/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { attempt } from "../cli/system_errors.ts";
import { failureOf } from "../failure/failure.ts";
import { pageParts } from "../lab/deno_page.ts";
import { pageHtml, type PageParts } from "../lab/page_html.ts";
import { type Course, course } from "./deno_course.ts";
import { gradesPage } from "./page.ts";
import { playScenarios } from "./player_process.ts";
import {
  csvOf,
  csvText,
  type Graded,
  gradescopeOf,
  type Mark,
  passedOf,
  type PlayedScenario,
  unplayed,
} from "./results.ts";
import {
  copySubmission,
  KV_FILE,
  RAFT_FILE,
  type Submission,
  submissionsIn,
} from "./submissions.ts";
import type { Invocation, Words } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";

/** The flags of `trilog grade`. */
export interface GradeOptions {
  /** Undefined: those for which a submission has a file. */
  readonly assignment: readonly string[] | undefined;
  readonly seeds: number;
  /** Milliseconds for one run of a scenario, and for all runs of a submission. */
  readonly limit: number;
  readonly total: number;
  /** Folder for the results. */
  readonly out: string;
  /** The results have numbers in place of names; `names.csv` beside them says whose they are. */
  readonly pseudonyms: boolean;
  readonly handOut?: boolean;
}

const fileOf = (assignment: string) => assignment === "key-value" ? KV_FILE : RAFT_FILE;

export async function grade(
  folder: string,
  options: GradeOptions,
  report: (graded: Graded) => Promise<void>,
): Promise<Graded[]> {
  const submissions = submissionsIn(folder);
  const known = await course();
  const wanted = wantedOf(options.assignment ?? [], submissions, known);
  const parts = await pageParts();
  for (const name of ["gradescope", "runs"]) makeFolder(join(options.out, name));
  const names = options.pseudonyms ? pseudonymsFor(submissions.length) : [];
  const graded: Graded[] = [];
  for (const [at, submission] of submissions.entries()) {
    const name = names[at] ?? submission.name;
    const one = await gradeOne({ ...submission, name }, wanted, known, parts, options);
    graded.push(one);
    write(options.out, `gradescope/${name}.json`, JSON.stringify(gradescopeOf(one), null, 2));
    await report(one);
  }
  const sorted = graded.toSorted((left, right) => left.name < right.name ? -1 : 1);
  write(options.out, "grades.csv", csvOf(sorted));
  write(options.out, "index.html", gradesPage(sorted));
  if (options.pseudonyms) {
    const rows = submissions.map(({ name }, at) => [names[at], name]);
    write(options.out, "names.csv", csvText([["pseudonym", "submission"], ...rows]));
  }
  return graded;
}

/** In no order: that of the names would tell who is who. */
function pseudonymsFor(count: number): string[] {
  const names = Array.from({ length: count }, (_, at) => `s${String(at + 1).padStart(3, "0")}`);
  const lots = new Map(names.map((name) => [name, randomIdentity()]));
  return names.sort((left, right) => lots.get(left)! < lots.get(right)! ? -1 : 1);
}

function makeFolder(path: string): void {
  attempt("invalid_argument", `make ${path}`, () => Deno.mkdirSync(path, { recursive: true }));
}

function write(folder: string, name: string, text: string): void {
  Deno.writeTextFileSync(join(folder, name), text);
}

/** By assignment; throws `usage` for one that there is not. */
function wantedOf(
  names: readonly string[],
  submissions: readonly Submission[],
  { assignments }: Course,
): ReadonlyMap<string, readonly string[]> {
  const unknown = names.find((name) => assignments[name] === undefined);
  if (unknown !== undefined) {
    const list = Object.keys(assignments);
    const expected = `expected ${list.join(", ")}${suggestion(unknown, list)}`;
    throw new TrilogError("usage", `Cannot grade the assignment ${unknown}: ${expected}`);
  }
  const has = (file: string) =>
    submissions.some(({ path }) =>
      path.endsWith(".ts") ? file === RAFT_FILE : isFile(join(path, file))
    );
  const given = Object.keys(assignments).filter((name) => has(fileOf(name)));
  return new Map((names.length > 0 ? names : given).map((name) => [name, assignments[name]]));
}

function isFile(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}

async function gradeOne(
  submission: Submission,
  wanted: ReadonlyMap<string, readonly string[]>,
  { player }: Course,
  parts: PageParts,
  { seeds, limit: limitMs, total: totalMs, out }: GradeOptions,
): Promise<Graded> {
  const directory = Deno.makeTempDirSync({ prefix: "trilog-grade-" });
  try {
    write(directory, "player.js", player);
    const copied = join(directory, "submission");
    const refusal = copySubmission(submission, copied);
    const file = (name: string) => isFile(join(copied, name)) ? join(copied, name) : null;
    const limits = { directory, limitMs, totalMs, untilMs: systemClock.monotonicMs() + totalMs };
    const marks: Mark[] = [];
    for (const [assignment, names] of wanted) {
      const needed = fileOf(assignment);
      // A service that does not load yet costs its Raft no marks.
      const files = { raft: file(RAFT_FILE), keyValue: needed === KV_FILE ? file(KV_FILE) : null };
      const scenarios = names.map((name) => ({ name, seeds }));
      const reason = refusal ?? (file(needed) === null ? `there is no ${needed}` : null);
      const played = reason === null
        ? await playScenarios(limits, files, scenarios)
        : scenarios.map((one) => unplayed(one, reason));
      for (const one of played) marks.push(await markOf(one, assignment, submission, parts, out));
    }
    return { name: submission.name, marks };
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

/** The mark of a scenario, with a page that shows the run where it failed in one. */
async function markOf(
  { recording, ...result }: PlayedScenario,
  assignment: string,
  submission: Submission,
  parts: PageParts,
  out: string,
): Promise<Mark> {
  const passed = result.failed.length === 0 && result.message === null;
  if (recording === null) return { ...result, assignment, passed, page: null };
  const page = `runs/${submission.name}-${result.name.replace(/\W+/g, "-")}.html`;
  write(out, page, await pageHtml({ ...parts, recording }));
  const { rule, sentence } = failureOf(recording);
  const message = rule === null ? result.message : sentence;
  return { ...result, message, assignment, passed, page };
}

/** Writes the files that students begin with; none that is there is replaced. */
export async function handOut(folder: string): Promise<string[]> {
  const { handOut: files } = await course();
  const taken = Object.keys(files).find((name) => isFile(join(folder, name)));
  if (taken !== undefined) {
    throw new TrilogError("invalid_argument", `Cannot write ${taken}: ${folder} has one already`);
  }
  makeFolder(folder);
  for (const [name, text] of Object.entries(files)) write(folder, name, text);
  return Object.keys(files);
}

/** Grades a folder, or hands the course out into it, and prints the result. */
export async function gradeFolder(
  { flags, args: { folder }, json, terminal }: Invocation<GradeOptions, Words<"folder">>,
): Promise<number> {
  if (flags.handOut) {
    const names = await handOut(folder);
    await terminal.print(`${folder} has ${names.join(", ")}`);
    return exitStatus.done;
  }
  const graded = await grade(folder, flags, async (one) => {
    const first = one.marks.find(({ passed }) => !passed);
    const why = first === undefined
      ? ""
      : `; ${first.name}: ${first.message}${first.where === null ? "" : ` (${first.where})`}`;
    const line = `${one.name}: ${passedOf(one)} of ${one.marks.length} scenarios passed${why}`;
    await terminal.print(json ? JSON.stringify(one) : line);
  });
  const { out } = flags;
  if (!json) await terminal.print(`the grades are in ${out}: open ${out}/index.html`);
  const isWhole = graded.every((one) => passedOf(one) === one.marks.length);
  return isWhole ? exitStatus.done : exitStatus.failed;
}
