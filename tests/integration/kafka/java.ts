/**
 * This module builds and runs programs that use Kafka's Java libraries. It needs Java and Maven.
 */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { execute, findProgram, outputOf } from "../../../tools/harness/programs.ts";
import { eventually, type RunningProcess } from "../../../tools/harness/harness.ts";
import { skipIf } from "../../../tools/harness/skipping.ts";
import { QUICK_START, quickMaven } from "../../../tools/harness/java_options.ts";

/** For each source directory, the last library that Maven downloads and the JVM options. */
const PROGRAMS = {
  java: { library: "kafka-tools-4.4.0.jar", options: ["-Xmx256m"] },
  flink: {
    library: "flink-connector-kafka-5.0.0-2.2.jar",
    options: ["-Xmx700m", "--add-opens=java.base/java.util=ALL-UNNAMED"],
  },
  mirror: { library: "connect-mirror-4.3.2.jar", options: ["-Xmx512m"] },
  spring: { library: "spring-kafka-4.2.0.jar", options: ["-Xmx256m"] },
} as const;

/** Compiles only if a source has changed, because other tests may be loading the classes. */
async function compile(javac: string, sources: string, directory: string): Promise<void> {
  const files = [...Deno.readDirSync(sources)].map(({ name }) => join(sources, name))
    .filter((path) => path.endsWith(".java")).sort();
  if (files.length === 0) return;
  const text = files.map((path) => Deno.readTextFileSync(path)).join("");
  const compiled = join(directory, "classes", "sources.txt");
  if (existsSync(compiled) && Deno.readTextFileSync(compiled) === text) return;
  const options = QUICK_START.map((option) => `-J${option}`);
  await outputOf([
    javac,
    ...options,
    "-cp",
    `${directory}/*`,
    "-d",
    `${directory}/classes`,
    ...files,
  ]);
  Deno.writeTextFileSync(compiled, text);
}

/**
 * Returns the command that runs a class of these programs, downloading the libraries if needed. If
 * this machine cannot run them, prints what is missing and returns null.
 */
export async function findJavaPrograms(
  name: keyof typeof PROGRAMS = "java",
): Promise<readonly string[] | null> {
  const { library, options } = PROGRAMS[name];
  const sources = join(import.meta.dirname!, name);
  const directory = join(import.meta.dirname!, "../../../dist", `kafka-${name}`);
  const java = findProgram("java");
  const javac = findProgram("javac");
  if (java === null || javac === null) return null;
  // Test files run in parallel, and the lock keeps them from seeing a partly written library or
  // class.
  Deno.mkdirSync(directory, { recursive: true });
  using lock = Deno.openSync(join(directory, "lock"), { create: true, write: true });
  await lock.lock(true);
  if (!existsSync(join(directory, library))) {
    const mvn = findProgram("mvn");
    if (mvn === null) return null;
    const goal = ["dependency:copy-dependencies", `-DoutputDirectory=${directory}`];
    const words = [mvn, "-q", "-B", "-f", join(sources, "pom.xml"), ...goal];
    if (!(await execute(words, { env: quickMaven() })).success) {
      const reason = `not installed: ${library}, and Maven does not find it`;
      console.log(reason);
      skipIf(true, reason);
      return null;
    }
  }
  await compile(javac, sources, directory);
  // The heaps are small, because several JVMs run next to a cluster.
  return [java, ...QUICK_START, ...options, "-cp", `${directory}/classes:${directory}/*`];
}

/** The time limit for the start of a Java program, which is slow on a busy machine. */
export const START_MS = 240_000;

/** Queries `WordCount` for the word `a` until it prints a matching line. */
export function waitForCount(program: RunningProcess, expected: RegExp): Promise<string> {
  return eventually(`${expected} on standard output`, async () => {
    await program.write("get a\n");
    return program.lines("stdout").find((line) => expected.test(line));
  }, START_MS);
}
