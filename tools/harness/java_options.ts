/** These options shorten the start of Java's programs in tests and benchmarks. */

/** The JVM options for programs that run for seconds, and whose start dominates their cost. */
export const QUICK_START = [
  "-XX:+UseSerialGC",
  "-XX:TieredStopAtLevel=1",
  "-XX:+UnlockDiagnosticVMOptions",
  "-XX:-BytecodeVerificationRemote",
];

/** Returns the environment in which Maven starts quickly. */
export function quickMaven(): Record<string, string> {
  return { MAVEN_OPTS: [...QUICK_START, Deno.env.get("MAVEN_OPTS") ?? ""].join(" ") };
}
