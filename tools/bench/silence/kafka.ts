/** This module prepares the probes of Kafka's clients, with the settings that the manual gives. */

import { join } from "@std/path";
import { QUICK_START } from "../../harness/java_options.ts";
import { ROOT } from "../../harness/harness.ts";
import { refuse } from "../figures.ts";
import { classPath, hasJava, installLibrdkafka } from "../peers/kafka_clients.ts";
import { PROBES } from "./systems.ts";

const PAGE = "docs/kafka.md";

/** Returns the settings as `name=value`. */
export function recommendedSettings(client: "librdkafka" | "Java"): string[] {
  const page = Deno.readTextFileSync(join(ROOT, PAGE));
  const lines = new RegExp(`^# ${client}\\n((?:[a-z.]+=\\w+\\n)+)`, "m").exec(page)?.[1];
  if (lines !== undefined) return lines.trim().split("\n");
  throw new Error(
    `Cannot read the settings of ${client}: list them in ${PAGE} after "# ${client}"`,
  );
}

/** Installs the clients, and returns the commands of their probes. */
export async function kafkaProbes(): Promise<string[][]> {
  const python = await installLibrdkafka();
  if (python === null || !hasJava()) refuse("the part kafka needs a JDK, Maven and Python's venv");
  const java = ["java", ...QUICK_START, "-Xmx256m", ...await classPath()];
  return [
    [python, "-B", join(PROBES, "librdkafka.py"), ...recommendedSettings("librdkafka")],
    [...java, join(PROBES, "JavaClient.java"), ...recommendedSettings("Java")],
  ];
}
