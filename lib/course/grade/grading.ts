/**
 * This module implements `trilog grade`. It grades the submissions in a folder and writes an
 * overview page, a CSV table, a Gradescope result for each submission, and a page for each failed
 * run. This is one of the few files that may use `Deno`.
 */

import { rmSync } from "node:fs";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { TrilogError } from "../../base/errors.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { printable, printableJson } from "../../base/text/visible.ts";
import { attempt } from "../../terminal/system_errors.ts";
import { pageParts } from "../lab/deno_page.ts";
import { pageHtml, type PageParts } from "../lab/page_html.ts";
import { writeFiles } from "../languages/deno_files.ts";
import { type Language, languageOf, LANGUAGES, offers } from "../languages/language.ts";
import { type Course, course } from "./deno_course.ts";
import { denoPath } from "./deno_runtime.ts";
import { KV_FILE, type Part, RAFT_FILE } from "./entry_modules.ts";
import { gradesPage } from "./page.ts";
import { type Meter, type PlayerOptions, playScenarios, SYSTEM_METER } from "./player_process.ts";
import { type Preparation, prepare } from "./preparation.ts";
import { OWN_FOLDER, type RepeatPlace } from "./repeat_command.ts";
import {
  csvOf,
  csvText,
  type GradedSubmission,
  gradescopeOf,
  passedCount,
  type PlayRequest,
  type ScenarioGrade,
  type ScenarioResult,
  unfinishedScenario,
  ungradedScenario,
} from "./results.ts";
import { partOf, type Selection, selectScenarios, selectSubmissions } from "./selection.ts";
import { ambiguityOf, copySubmission, submissionsIn } from "./submissions.ts";
import type { Submission } from "./inspection.ts";
import { summaryOf } from "./summary.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { exitStatus } from "../../terminal/program.ts";
import { printLines } from "../../terminal/terminal.ts";

/** The flags of `trilog grade`. */
export interface GradeOptions {
  /**
   * The assignments to grade. If undefined, an assignment is graded if at least one submission
   * contains the file that the assignment requires.
   */
  readonly assignment: readonly string[] | undefined;
  /** The names of the scenarios to run, or parts of their names. */
  readonly only?: readonly string[];
  /** The names of the submissions to grade. */
  readonly submission?: readonly string[];
  /** The first seed, and the number of seeds. */
  readonly seed?: number;
  readonly seeds: number;
  readonly showOutput?: boolean;
  /**
   * The limits of processor time in milliseconds: `limit` for one run of a scenario, and `total`
   * for all runs of a submission. Their defaults depend on the submission's language.
   */
  readonly limit: number | undefined;
  readonly total: number | undefined;
  /** Whether submissions may run although their language has no sandbox. */
  readonly unsandboxed?: boolean;
  /** The folder for the results. */
  readonly out: string;
  /**
   * Whether the results use numbers instead of names. The file `names.csv` then maps the numbers to
   * the names.
   */
  readonly pseudonyms: boolean;
  readonly handOut?: boolean;
  /** The language of the starter files. */
  readonly language?: Language | undefined;
}

type GradeFlags = Omit<GradeOptions, "out"> & { readonly out: string | undefined };

const DEFAULT_OUT = "grades";
/** The subfolders of the results for single students, which must not replace the class's. */
const REGRADE_FOLDER = "regraded";
const REPEAT_FOLDER = "repeat";
const MAX_JOINED_NAMES_LENGTH = 80;

/** What the grading of all submissions has in common. */
interface Session {
  readonly options: GradeOptions;
  readonly selected: Selection;
  readonly deno: string;
  readonly playerSource: string;
  readonly languages: Course["languages"];
  readonly parts: PageParts;
  readonly warn: (line: string) => void;
  readonly meter: Meter;
}

/** `warn` receives the lines for standard error. */
export async function grade(
  folder: string,
  options: GradeOptions,
  report: (graded: GradedSubmission, place: RepeatPlace) => Promise<void>,
  warn: (line: string) => void = () => {},
  meter: Meter = SYSTEM_METER,
): Promise<GradedSubmission[]> {
  const { assignments, playerSource, languages } = await course();
  const starters = Object.values(languages).flatMap(({ starter }) => Object.values(starter));
  const found = submissionsIn(folder, options.out, starters, warn);
  const submissions = selectSubmissions(found, options.submission ?? []);
  const selected = selectScenarios(
    assignments,
    options.assignment ?? [],
    options.only ?? [],
    found,
  );
  const deno = await denoPath();
  const parts = await pageParts();
  const session = { options, selected, deno, playerSource, languages, parts, warn, meter };
  prepareResults(options.out);
  const names = options.pseudonyms ? pseudonymsFor(submissions.length) : [];
  const graded: GradedSubmission[] = [];
  for (const [at, submission] of submissions.entries()) {
    const name = names[at] ?? submission.name;
    const entry = await gradeOne({ ...submission, name }, session);
    graded.push(entry);
    write(
      options.out,
      `gradescope/${name}.json`,
      JSON.stringify(gradescopeOf(entry, options.limit), null, 2),
    );
    await report(entry, { ...placeOf(submission, folder, options), limitMs: options.limit });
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

function placeOf({ name, path }: Submission, folder: string, options: GradeOptions): RepeatPlace {
  if (options.pseudonyms) return OWN_FOLDER;
  if (path === folder) return { folder };
  const isRepetition = (options.submission ?? []).length > 0 && (options.only ?? []).length > 0;
  return {
    folder,
    submission: name,
    out: isRepetition ? options.out : join(options.out, REPEAT_FOLDER, name),
  };
}

/** Each student has one folder for a new grading, and another for runs of single scenarios. */
export function defaultOut(
  { submission = [], only = [] }: Pick<GradeOptions, "submission" | "only">,
): string {
  if (submission.length === 0) return DEFAULT_OUT;
  const [first, ...others] = submission.toSorted();
  const joined = [first, ...others].join("+");
  const isTooLong = others.length > 0 && joined.length > MAX_JOINED_NAMES_LENGTH;
  const name = isTooLong ? `${first}+${others.length}` : joined;
  return `${DEFAULT_OUT}/${only.length === 0 ? REGRADE_FOLDER : REPEAT_FOLDER}/${name}`;
}

/**
 * Returns pseudonyms in random order, because alphabetical order would reveal the students'
 * identities.
 */
function pseudonymsFor(count: number): string[] {
  const names = Array.from({ length: count }, (_, at) => `s${String(at + 1).padStart(3, "0")}`);
  const sortKeys = new Map(names.map((name) => [name, randomIdentity()]));
  return names.sort((left, right) => sortKeys.get(left)! < sortKeys.get(right)! ? -1 : 1);
}

/** An earlier grading may have given the same pseudonyms to other students, so none of it stays. */
function prepareResults(out: string): void {
  const folders = ["gradescope", "runs"].map((name) => join(out, name));
  if (existsSync(join(out, "grades.csv"))) {
    for (const path of [...folders, join(out, "names.csv")]) {
      attempt(
        "invalid_argument",
        `delete ${path}`,
        () => rmSync(path, { recursive: true, force: true }),
      );
    }
  }
  folders.forEach(makeFolder);
}

function makeFolder(path: string): void {
  attempt("invalid_argument", `create ${path}`, () => Deno.mkdirSync(path, { recursive: true }));
}

function write(folder: string, name: string, text: string): void {
  Deno.writeTextFileSync(join(folder, name), text);
}

async function gradeOne(submission: Submission, session: Session): Promise<GradedSubmission> {
  const { options, selected, deno, warn, meter } = session;
  const directory = Deno.makeTempDirSync({ prefix: "trilog-grade-" });
  try {
    write(directory, "player.js", session.playerSource);
    const problem = copySubmission(submission, join(directory, "submission"));
    const entry = submission.entries.raft.length === 1 ? submission.entries.raft[0] : null;
    const language = languageOf(entry ?? "");
    const prepared = problem === null && entry !== null
      ? await prepare(directory, entry, session.languages, options.unsandboxed ?? false)
      : { python: null };
    const player: PlayerOptions = {
      meter,
      deno,
      directory,
      firstSeed: options.seed ?? 1,
      limitMs: options.limit ?? LANGUAGES[language].limitMs,
      totalMs: options.total ?? LANGUAGES[language].totalMs,
      spent: { processorMs: 0 },
      onTimeout: (scenario, message) =>
        warn(`${submission.name}: stopped "${scenario}": ${message}`),
      onOutput: options.showOutput ? (line) => warn(`${submission.name}: ${line}`) : null,
    };
    const marks: ScenarioGrade[] = [];
    for (const [assignment, names] of selected) {
      const scenarios = names.map((name) => ({ name, seeds: options.seeds }));
      const results = problem === null
        ? await playAssignment(submission, assignment, scenarios, player, prepared)
        : scenarios.map((scenario) => ungradedScenario(scenario, problem));
      for (const result of results) {
        marks.push(await gradeScenario(result, assignment, submission, session));
      }
    }
    const { name, ignored } = submission;
    return {
      name,
      ...entry !== null && { language },
      firstSeed: player.firstSeed,
      ...ignored.length > 0 && { ignored },
      marks,
    };
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

async function playAssignment(
  submission: Submission,
  assignment: string,
  scenarios: PlayRequest["scenarios"],
  player: PlayerOptions,
  prepared: Preparation,
): Promise<ScenarioResult[]> {
  const part = partOf(assignment);
  const pathOf = (of: Part) => {
    const entry = submission.entries[of].at(0);
    return entry === undefined ? null : join(player.directory, "submission", entry);
  };
  if (pathOf(part) === null) {
    const reason = `there is no ${part === "raft" ? RAFT_FILE : KV_FILE}`;
    const resultOf = part === "raft" && submission.isLoose ? ungradedScenario : unfinishedScenario;
    return scenarios.map((scenario) => resultOf(scenario, reason));
  }
  const ambiguity = ambiguityOf(submission, "raft") ?? ambiguityOf(submission, part);
  if (ambiguity !== null) return scenarios.map((scenario) => ungradedScenario(scenario, ambiguity));
  const raft = pathOf("raft");
  const language = languageOf(raft ?? "");
  // The key-value service is loaded only for its own assignment, so that an error in that service
  // does not fail the Raft scenarios. Beside a Raft in another language, it runs on trilog's own.
  if (part === "keyValue") {
    const files = { raft: language === "typescript" ? raft : null, keyValue: pathOf(part) };
    return await playScenarios(player, files, scenarios);
  }
  if ("resultOf" in prepared) return scenarios.map(prepared.resultOf);
  if (!offers(language, assignment)) {
    const reason = `the assignment ${assignment} cannot be solved in ${LANGUAGES[language].title}`;
    return scenarios.map((scenario) => unfinishedScenario(scenario, reason));
  }
  return await playScenarios({ ...player, ...prepared }, { raft, keyValue: null }, scenarios);
}

/**
 * Returns the grade for a scenario. If a failed run was recorded, this also writes a page that
 * replays it.
 */
async function gradeScenario(
  { recording, ...result }: ScenarioResult,
  assignment: string,
  submission: Submission,
  { parts, options: { out } }: Session,
): Promise<ScenarioGrade> {
  const passed = result.failed.length === 0 && result.message === null;
  if (recording === null) return { ...result, assignment, passed, page: null, calledFrom: [] };
  const page = `runs/${submission.name}-${result.name.replace(/\W+/g, "-")}.html`;
  write(out, page, await pageHtml({ ...parts, recording }));
  const calledFrom = (recording.excerpts ?? []).slice(1).map(({ file, line }) => `${file}:${line}`);
  return { ...result, assignment, passed, page, calledFrom };
}

/** Writes the starter files into a folder. Throws instead of overwriting an existing file. */
export async function handOut(
  folder: string,
  language: Language = "typescript",
): Promise<string[]> {
  const files = (await course()).languages[language].starter;
  const existing = Object.keys(files).find((name) => existsSync(join(folder, name)));
  if (existing !== undefined) {
    throw new TrilogError(
      "invalid_argument",
      `Cannot write ${existing}: it already exists in ${folder}`,
    );
  }
  makeFolder(folder);
  attempt("invalid_argument", `write to ${folder}`, () => writeFiles(folder, files));
  return Object.keys(files);
}

/** Grades a folder, or writes the starter files into it, and prints the result. */
export async function gradeFolder(
  { flags, args: { folder }, json, terminal }: Invocation<GradeFlags, RequiredArgs<"folder">>,
): Promise<number> {
  if (flags.handOut) {
    const names = await handOut(folder, flags.language);
    await terminal.print(`wrote ${names.join(", ")} to ${folder}`);
    return exitStatus.done;
  }
  if (flags.language !== undefined) {
    throw new TrilogError(
      "usage",
      "Cannot use --language without --hand-out: a submission's files determine its language",
    );
  }
  const out = flags.out ?? defaultOut(flags);
  const graded = await grade(folder, { ...flags, out }, async (entry, place) => {
    await printLines(terminal, json ? [printableJson(entry)] : summaryOf(entry, place));
  }, (line) => terminal.writeError(`${printable(line)}\n`));
  if (!json) await terminal.print(`the grades are in ${out}: open ${out}/index.html`);
  const allPassed = graded.every((entry) => passedCount(entry) === entry.marks.length);
  return allPassed ? exitStatus.done : exitStatus.failed;
}
