/**
 * This script runs tests by kind and prints a summary line. The path of a test file determines its
 * kind:
 *
 *     promises   tests/promises/, which checks each promise of the README once on real processes
 *     processes  tests/{chaos,clients,e2e,releases}/, all other tests that start servers. Tests
 *                that need optional programs are in clients/, and are skipped without them.
 *     slow       names that end in `_slow_test.ts`, and the folders and files in SLOW below
 *     fast       everything else
 *
 *     deno run -A tests/run.ts fast promises     is `deno task test`; deno.json has the others
 *
 * An argument may also be the path of one test file.
 *
 * `deno test` evaluates every module again for each test file, which takes a third of a second of
 * CPU time. To avoid that, a few generated modules import the fast files and are run instead.
 */

import { walkSync } from "@std/fs";
import { join, relative, toFileUrl } from "@std/path";

const ROOT = join(import.meta.dirname!, "..");
const GROUP_COUNT = 6;
/**
 * At most four cores are used, because there are only ten port ranges and one test runs other
 * tests.
 */
const CORES = Math.min(navigator.hardwareConcurrency, 4);

/**
 * The folders and files that take seconds. The longest come first, so that no core is idle at the
 * end.
 */
const SLOW = [
  "verify/sim",
  "queue/job_model",
  "queue/client/failover_slow_test.ts",
  "queue/metadata/simulation_test.ts",
  "scenarios",
  "apps",
  "consensus/multiraft/many_groups_test.ts",
  "consensus/storage/corruption_test.ts",
  "consensus/storage/crash_test.ts",
  "consensus/storage/journal_crash_test.ts",
  "consensus/storage/random_test.ts",
  "course/lab/command_test.ts",
  "crashpoints",
  "monitor/explain/jobs_cluster_test.ts",
  "queue/access/held_calls_test.ts",
  "queue/broker",
  "queue/consumer_groups/commands_test.ts",
  "queue/kafka/floods_test.ts",
  "queue/kafka/leader_epochs_test.ts",
  "queue/manager/manager_test.ts",
  "queue/metadata/model_test.ts",
  "queue/sqs_queues/fifo_test.ts",
  "queue/sqs_queues/redrive_test.ts",
  "queue/transactions/client_states_test.ts",
  "queue/transactions/tickets_test.ts",
];

/** The kinds of tests, in the order in which they start. */
const KINDS = ["promises", "slow", "processes", "fast"] as const;
type Kind = typeof KINDS[number];

/**
 * The number of files that run concurrently. It exceeds the core count by one because some tests
 * wait. With more, the servers under test would lose their leaders for lack of CPU time.
 */
const CONCURRENCY = CORES + 1;

/** Returns the index of the first entry of `SLOW` that is or contains the file, or -1. */
function slowIndex(file: string): number {
  return SLOW.findIndex((entry) => file === entry || file.startsWith(`${entry}/`));
}

/** Returns the kind of a file, whose path is relative to tests/. */
function kindOf(file: string): Kind | null {
  if (file.startsWith("bench/")) return null;
  if (file.startsWith("promises/")) return "promises";
  if (/^(chaos|clients|e2e|releases)\//.test(file)) return "processes";
  return file.endsWith("_slow_test.ts") || slowIndex(file) >= 0 ? "slow" : "fast";
}

/** Returns all test files, relative to tests/. Those in `SLOW` come first, in its order. */
function allFiles(): string[] {
  const rank = (file: string) => (slowIndex(file) + SLOW.length + 1) % (SLOW.length + 1);
  return [...walkSync(import.meta.dirname!, { match: [/_test\.ts$/], includeDirs: false })]
    .map(({ path }) => relative(import.meta.dirname!, path))
    .sort((left, right) => rank(left) - rank(right) || (left < right ? -1 : 1));
}

/** Writes modules that import these files into a directory, and returns their paths. */
function grouped(files: readonly string[], directory: string): string[] {
  return Array.from({ length: Math.min(GROUP_COUNT, files.length) }, (_, group) => {
    const imports = files.filter((_, at) => at % GROUP_COUNT === group)
      .map((file) => `import "${toFileUrl(join(import.meta.dirname!, file))}";\n`);
    const path = join(directory, `group_${group + 1}_test.ts`);
    Deno.writeTextFileSync(path, imports.join(""));
    return path;
  });
}

interface FileResult {
  readonly path: string;
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

/** Runs one file, and prints its output when it has finished. */
async function run(path: string): Promise<FileResult> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["test", "-A", "--no-check", "--config", join(ROOT, "deno.json"), path],
    cwd: ROOT,
    env: { NO_COLOR: "1" },
    stdin: "null",
  }).output();
  await Deno.stdout.write(stdout);
  await Deno.stderr.write(stderr);
  // Find deno's summary lines, such as `ok | 12 passed | 0 failed | 1 ignored (1s)`.
  const lines = new TextDecoder().decode(stdout).match(/^(?:ok|FAILED) \| \d+ passed.*\)$/gm) ??
    [""];
  const sum = (what: string) =>
    lines.reduce((all, line) => all + Number(new RegExp(`(\\d+) ${what}`).exec(line)?.[1] ?? 0), 0);
  // A file that fails to load has no summary line.
  const failed = sum("failed") || (success ? 0 : 1);
  return { path, passed: sum("passed"), failed, skipped: sum("ignored") };
}

async function runAll(files: readonly string[]): Promise<readonly FileResult[]> {
  const directory = Deno.makeTempDirSync({ prefix: "trilog-tests-" });
  const paths = KINDS.flatMap((kind) => {
    const ofKind = files.filter((file) => kindOf(file) === kind);
    return kind === "fast" ? grouped(ofKind, directory) : ofKind.map((file) => join("tests", file));
  });
  const results: FileResult[] = [];
  const runNext = async () => {
    while (paths.length > 0) results.push(await run(paths.shift()!));
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, runNext));
  Deno.removeSync(directory, { recursive: true });
  return results;
}

if (import.meta.main) {
  const files = allFiles();
  const selections = Deno.args.map((name) =>
    files.filter((file) => name === kindOf(file) || name === join("tests", file))
  );
  if (selections.length === 0 || selections.some(({ length }) => length === 0)) {
    console.error(`usage: tests/run.ts (KIND | FILE)..., where KIND is one of ${KINDS.join(", ")}`);
    Deno.exit(2);
  }
  const startMs = performance.now();
  const results = await runAll([...new Set(selections.flat())]);
  const sum = (what: Exclude<keyof FileResult, "path">) =>
    results.reduce((total, result) => total + result[what], 0);
  for (const { path, failed } of results) if (failed > 0) console.log(`failed: ${path}`);
  const seconds = Math.round((performance.now() - startMs) / 1_000);
  console.log(
    `${sum("passed")} passed, ${sum("failed")} failed, ${sum("skipped")} skipped in ${seconds} s`,
  );
  if (sum("failed") > 0) Deno.exit(1);
}
