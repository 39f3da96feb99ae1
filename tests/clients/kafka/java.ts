/** Programs on Kafka's own Java libraries, where this machine has Java and Maven. */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { execute, findProgram, outputOf } from "../../programs.ts";
import { eventually, type Running } from "../../e2e/harness.ts";

/** By the directories of their sources: the last library that Maven fetches, and options of the machine. */
const PROGRAMS = {
  java: { library: "kafka-tools-4.4.0.jar", options: ["-Xmx256m"] },
  flink: {
    library: "flink-connector-kafka-5.0.0-2.2.jar",
    options: ["-Xmx700m", "--add-opens=java.base/java.util=ALL-UNNAMED"],
  },
  spring: { library: "spring-kafka-4.2.0.jar", options: ["-Xmx256m"] },
} as const;

/** Only where a source has changed: programs of other tests may be loading the classes. */
async function compile(javac: string, sources: string, place: string): Promise<void> {
  const files = [...Deno.readDirSync(sources)].map(({ name }) => join(sources, name))
    .filter((path) => path.endsWith(".java")).sort();
  const text = files.map((path) => Deno.readTextFileSync(path)).join("");
  const compiled = join(place, "classes", "sources.txt");
  if (existsSync(compiled) && Deno.readTextFileSync(compiled) === text) return;
  await outputOf([javac, "-cp", `${place}/*`, "-d", `${place}/classes`, ...files]);
  Deno.writeTextFileSync(compiled, text);
}

/**
 * What starts a class of these programs; null, after a line that says what is missing, where this machine
 * cannot. Fetches the libraries once.
 */
export async function findJavaPrograms(
  name: keyof typeof PROGRAMS = "java",
): Promise<readonly string[] | null> {
  const { library, options } = PROGRAMS[name];
  const sources = join(import.meta.dirname!, name);
  const place = join(import.meta.dirname!, "../../../dist", `kafka-${name}`);
  const java = findProgram("java");
  const javac = findProgram("javac");
  if (java === null || javac === null) return null;
  // Test files run side by side: none may find a library or a class that is half written.
  Deno.mkdirSync(place, { recursive: true });
  using lock = Deno.openSync(join(place, "lock"), { create: true, write: true });
  await lock.lock(true);
  if (!existsSync(join(place, library))) {
    const mvn = findProgram("mvn");
    if (mvn === null) return null;
    const goal = ["dependency:copy-dependencies", `-DoutputDirectory=${place}`];
    if (!(await execute([mvn, "-q", "-B", "-f", join(sources, "pom.xml"), ...goal])).success) {
      console.log(`not installed: ${library}, and Maven does not find it`);
      return null;
    }
  }
  await compile(javac, sources, place);
  // Small heaps and quick starts: several of these run beside a cluster.
  const machine = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", ...options];
  return [java, ...machine, "-cp", `${place}/classes:${place}/*`];
}

/** A Java program takes its time to start on a busy machine. */
export const START_MS = 240_000;

/** Asks `WordCount` for the word `a` until it prints such a line. */
export function answerOf(program: Running, wanted: RegExp): Promise<string> {
  return eventually(`${wanted} on standard output`, async () => {
    await program.write("get a\n");
    return program.lines("stdout").find((line) => wanted.test(line));
  }, START_MS);
}
