/** This module divides the tests into the parts of CI, and lists what is unrelated to each part. */

/** Files that most tests do not depend on. */
export interface Area {
  readonly paths: RegExp;
  /** Matches the script of a page that uses the area. */
  readonly usedByPage?: RegExp;
  /** Whether a test that uses one of these files depends on all, as it does for a program. */
  readonly isIndivisible: boolean;
}

const MANUAL: Area = {
  paths: /\.md$|^(docs\/images|site|tools\/site|\.github)\/|^tests\/durations\.txt$/,
  isIndivisible: false,
};

const PYTHON: Area = {
  paths: /^(python|tests\/integration\/python)\//,
  usedByPage: /python|pytest/,
  isIndivisible: true,
};

const COURSE: Area = {
  paths: /^((lib|docs|tests)\/course\/|tests\/scenarios\/)(?!.*\.md$)/,
  usedByPage: /\b(grade|lab|sim|licences|scenarios)\b/,
  isIndivisible: true,
};

const OTHER_TESTS: Area = { paths: /^tests\/.*_test\.ts$/, isIndivisible: false };

export interface Part {
  readonly name: string;
  /** A test belongs to the first part that matches its page, or its path below `tests`. */
  readonly tests: RegExp;
  /** A test still depends on those files of these areas that it imports or names. */
  readonly unrelated: readonly Area[];
}

/** Returns all areas except those that a part depends on. */
function allBut(...related: readonly Area[]): Area[] {
  return [MANUAL, PYTHON, COURSE, OTHER_TESTS].filter((area) => !related.includes(area));
}

export const PARTS: readonly Part[] = [
  {
    name: "manual-jobs",
    tests: /^docs\/jobs\/|^integration\/docs\/(example|orders)_test/,
    unrelated: allBut(),
  },
  { name: "manual-general", tests: /\.md$|^integration\/docs\//, unrelated: allBut() },
  { name: "python", tests: /^integration\/python\//, unrelated: allBut(PYTHON) },
  { name: "kafka", tests: /^integration\/kafka\//, unrelated: allBut() },
  { name: "browsers", tests: /^integration\/browsers\//, unrelated: allBut() },
  { name: "packaging-forms", tests: /^(stand_in|platforms\/wine)\/run/, unrelated: allBut(COURSE) },
  {
    name: "packaging-files",
    tests: /^((e2e|integration)\/packaging\/|releases\/(compiled_form|release|shells|types)_test)/,
    unrelated: allBut(COURSE),
  },
  {
    name: "course-and-applications",
    tests: /^(course|scenarios|e2e\/applications)\//,
    unrelated: allBut(),
  },
  {
    name: "old-releases",
    tests:
      /^releases\/(stored|stored_levels|stored_queues|upgrade|unfinished_jobs|transactions_upgrade|outcomes|stranded|stopped_clusters|older_programs)_test/,
    unrelated: allBut(),
  },
  { name: "cluster-life", tests: /^(e2e|integration)\/cluster_life\//, unrelated: allBut() },
  { name: "core-processes", tests: /^(chaos|e2e|integration|promises)\//, unrelated: allBut() },
  {
    name: "core-queue",
    tests: /^(broker|client|coordinator|gateways|manager|partition|protocol)\//,
    unrelated: allBut(),
  },
  { name: "core-simulations", tests: /^(crashpoints|releases|verify)\//, unrelated: allBut() },
  { name: "core-foundations", tests: /^/, unrelated: allBut() },
];

/** These tests search the repository or run other tests, so nothing is unrelated to them. */
const READS_EVERYTHING =
  /^tests\/(ci|reference|runner|site|tidy)\/|\/(site|without_programs|requirements)_test\.ts$/;

/** These tests search or copy the code of all areas, but read no page. */
const READS_ALL_CODE = /^tests\/mutants\/|\/(python_lint|time_kinds_slow)_test\.ts$/;

export function partOf(test: string): Part {
  return PARTS.find(({ tests }) => tests.test(test.replace(/^tests\//, "")))!;
}

export function unrelatedTo(test: string): readonly Area[] {
  if (READS_ALL_CODE.test(test)) return [MANUAL];
  return READS_EVERYTHING.test(test) ? [] : partOf(test).unrelated;
}
