/** This module runs many generated programs in either language, and judges all their runs. */

import { join } from "@std/path";
import { checksOf, type Interruption, type Outcome, problemOf } from "./judge.ts";
import { MemoryJob } from "./memory_job.ts";
import { type Mistake, mistakesOf } from "./mistakes.ts";
import { flattened, generateProgram, type Program } from "./programs.ts";

const PACKAGE = join(import.meta.dirname!, "../../../../python");

export interface Case {
  readonly program: Program;
  /** Whether to run it with every interruption too. */
  readonly isInterrupted: boolean;
  /** The state in which another library has left the job. */
  readonly start?: object;
}

/** Runs that have the same kind of interruption and the same outcome may be given once. */
type Runs = { readonly count: number; readonly outcomes: [Interruption | null, Outcome][] };
export type Runner = (cases: readonly Case[]) => AsyncIterable<Runs>;

export interface Summary {
  programs: number;
  runs: number;
  /** The mistakes of each program that makes any. */
  readonly mistakes: Mistake[][];
  readonly problems: string[];
}

/** Returns the result of `run`, and the rejections that nothing has handled meanwhile. */
export async function withUnhandled<Result>(
  run: () => Promise<Result>,
): Promise<[Result, string[]]> {
  const unhandled: string[] = [];
  const listener = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    unhandled.push(String(event.reason));
  };
  addEventListener("unhandledrejection", listener);
  try {
    return [await run(), unhandled];
  } finally {
    removeEventListener("unhandledrejection", listener);
  }
}

/** Runs jobs together, and blames each of them for the rejections that nothing has handled. */
async function outcomesOf(jobs: readonly MemoryJob[]): Promise<Outcome[]> {
  const [outcomes, unhandled] = await withUnhandled(() =>
    Promise.all(jobs.map((job) => job.run()))
  );
  return outcomes.map((outcome) => ({ ...outcome, unhandled }));
}

export const inTypeScript: Runner = async function* (cases) {
  for (const { program, isInterrupted } of cases) {
    const first = new MemoryJob(program, null);
    const outcomes: Runs["outcomes"] = [[null, (await outcomesOf([first]))[0]]];
    const possible = [...isInterrupted ? first.interpreter.possible.values() : []];
    const together = await outcomesOf(possible.map((one) => new MemoryJob(program, one)));
    for (const [at, one] of possible.entries()) {
      const isBlamed = together[at].unhandled!.length > 0;
      const [outcome] = isBlamed ? await outcomesOf([new MemoryJob(program, one)]) : [together[at]];
      outcomes.push([one, outcome]);
    }
    yield { count: outcomes.length, outcomes };
  }
};

/** Runs a module of python/tests with the package of this checkout. */
export function startPython(python: string, module: string): Deno.ChildProcess {
  return new Deno.Command(python, {
    args: ["-B", "-m", module],
    cwd: join(PACKAGE, "tests"),
    env: { PYTHONPATH: join(PACKAGE, "src") },
    stdin: "piped",
    stdout: "piped",
  }).spawn();
}

export async function* linesOf(child: Deno.ChildProcess): AsyncGenerator<string> {
  let rest = "";
  for await (const text of child.stdout.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split("\n");
    rest = lines.pop()!;
    yield* lines;
  }
}

/** Returns a runner that uses a given interpreter. */
export function inPython(python: string): Runner {
  return async function* (cases) {
    const child = startPython(python, "generated");
    const written = new Blob([JSON.stringify(cases)]).stream().pipeTo(child.stdin);
    // The caller may stop early, and the disposal then ends the process.
    await using _ = child;
    for await (const line of linesOf(child)) yield JSON.parse(line);
    await written;
    if (!(await child.status).success) throw new Error("Python's interpreter of programs failed");
  };
}

/** Runs cases until one is wrong, and returns the number of runs and that problem. */
export async function judgeCases(runner: Runner, cases: readonly Case[]) {
  const verdict = { runs: 0, problems: [] as string[] };
  let at = 0;
  for await (const { count, outcomes } of runner(cases)) {
    const { program } = cases[at++];
    const mistakes = mistakesOf(program.body);
    verdict.runs += count;
    for (const [interruption, outcome] of outcomes) {
      const problem = problemOf(program, mistakes, interruption, outcome);
      if (problem === null) continue;
      const how = interruption && `with a ${interruption.kind} at "${interruption.point}"`;
      verdict.problems.push(`seed ${program.seed}, ${how ?? "uninterrupted"}: ${problem}`);
      return verdict;
    }
  }
  if (at !== cases.length) throw new Error(`only ${at} of ${cases.length} programs have run`);
  return verdict;
}

function casesOf(programs: readonly Program[]): Case[] {
  return programs.flatMap((program) => {
    const checks = checksOf(mistakesOf(program.body));
    return checks === "none" ? [] : [{ program, isInterrupted: checks === "all" }];
  });
}

/** Returns the first program with each rare trait, for threads too, and then the first `count`. */
export function sampleOfCases(count: number): Case[] {
  const programOf = (_, at) => generateProgram(at + 1);
  const all = casesOf(Array.from({ length: 2_000 }, programOf));
  const firsts = new Map<string, Case>();
  for (const one of all) {
    for (const { kind, call, send, ending, answers, rests } of flattened(one.program.body)) {
      const trait = call ??
        (answers ? "asks" : kind === "cursor" ? `${kind} ${send} ${rests}` : ending ?? kind);
      firsts.getOrInsert(`${trait} ${one.program.usesThreads}`, one);
      if (kind === "later" || kind === "all") {
        firsts.getOrInsert(`${kind} ${one.program.trouble} ${one.program.usesThreads}`, one);
      }
    }
  }
  return [...new Set([...firsts.values(), ...all.slice(0, count)])];
}

/** Runs the programs of consecutive seeds, divided among `parts` calls of the runner. */
export async function sweep(runner: Runner, first: number, count: number, parts = 1) {
  const programOf = (_, at) => generateProgram(first + at);
  const programs = Array.from({ length: count }, programOf);
  const mistakes = programs.map(({ body }) => mistakesOf(body));
  const cases = casesOf(programs);
  const verdicts = await Promise.all(
    Array.from(
      { length: parts },
      (_, part) => judgeCases(runner, cases.filter((_, at) => at % parts === part)),
    ),
  );
  return {
    programs: count,
    runs: verdicts.reduce((sum, { runs }) => sum + runs, 0),
    mistakes: mistakes.filter(({ length }) => length > 0),
    problems: verdicts.flatMap(({ problems }) => problems),
  } satisfies Summary;
}
