/**
 * This script runs Kafka's programs and the clients' own test suites against trilog, and writes the
 * table in docs/kafka.md. If a program is unavailable, it is reported and its row is left
 * unchanged. Run it on an idle machine, because some of librdkafka's tests depend on wall time.
 *
 *     deno task suite kafka                    all rows
 *     deno task suite kafka spring franz-go    only these rows
 */

import { join } from "@std/path";
import { binary } from "../../../../tools/harness/harness.ts";
import { execute } from "../../../../tools/harness/programs.ts";
import {
  markdownTable,
  readReadmeTable,
  writeReadmeTable,
} from "../../../../tools/harness/readme_table.ts";
import { FULL_SWEEPS_VARIABLE } from "../../../runner/sweeps.ts";
import { excusedIn } from "../suites/reasons.ts";
import { runSuite, type SuiteName, suites } from "../suites/run.ts";

const ROOT = join(import.meta.dirname!, "../../../..");
const PAGE = join(ROOT, "docs/kafka.md");

/** The result of a row, or null if it cannot be run on this machine. */
type Result = { readonly text: string; readonly isGood: boolean } | null;

interface Row {
  readonly title: string;
  run(): Promise<Result>;
}

/** Returns a row that passes if the matching tests of these files in tests/integration/kafka pass. */
function tested(title: string, pattern: string, ...files: string[]): Row {
  const run = async () => {
    const paths = files.map((file) => join("tests/integration/kafka", file));
    const words = [Deno.execPath(), "test", "-A", "--no-check", "--filter", `/${pattern}/`];
    const { success, printed } = await execute([...words, ...paths], {
      cwd: ROOT,
      env: { NO_COLOR: "1", [FULL_SWEEPS_VARIABLE]: "1" },
    });
    console.log(printed);
    if (success && / \d+ ignored/.test(printed)) return null;
    const isGood = success && /^ok \| [1-9]/m.test(printed);
    return { text: isGood ? "works" : "fails", isGood };
  };
  return { title, run };
}

/** Returns a row that passes if every failing test of the suite has a reason in `reasons.ts`. */
function ofSuite(name: SuiteName, client: string, more = ""): Row {
  const run = async () => {
    const outcomes = await runSuite(name);
    if (outcomes === null) return null;
    const ran = Object.entries(outcomes).filter(([, outcome]) => outcome !== "skipped");
    const named = (wanted: string) =>
      ran.filter(([, outcome]) => outcome === wanted).map(([test]) => test);
    for (const test of named("failed")) console.log(`${test}: NO REASON`);
    for (const test of excusedIn(name).filter((test) => outcomes[test] !== "excused")) {
      console.log(`${test}: its reason did not apply in this run`);
    }
    const strange = named("failed").length;
    const counts = `${named("passed").length} of ${ran.length} pass`;
    const text = strange === 0 ? counts : `${counts}; ${strange} fail without a reason`;
    return { text, isGood: strange === 0 };
  };
  return { title: `tests of ${client} ${suites[name].version}${more}`, run };
}

const [JAVA, ONCE] = ["kafka_java_test.ts", "kafka_transactions_test.ts"];
const [CHECKS, KILLS] = ["kafka/programs/checks.ts", "kafka/programs/kills.ts"];

const rows: Readonly<Record<string, Row>> = {
  "tools": tested("29 of the 31 tools", "tools", "kafka_tools_test.ts"),
  "streams": tested(
    "Streams: windows, lost state, `exactly_once_v2`",
    "Streams",
    JAVA,
    ONCE,
    KILLS,
  ),
  "connect": tested("Connect as shipped, and exactly once; worker killed", "Connect", JAVA, KILLS),
  "mirror": tested(
    "MirrorMaker 4.3.2: [moving from Kafka](#moving-from-kafka)",
    "MirrorMaker",
    "kafka/programs/moving.ts",
  ),
  "spring": tested("Spring Boot 4.2: `TopicBuilder`, retry topics", "Spring", CHECKS),
  "flink": tested("Flink 2.2: exactly-once sink", "Flink", ONCE, KILLS),
  "share": tested("`KafkaShareConsumer`", "KafkaShareConsumer", CHECKS),
  "consumer": tested("`group.protocol=consumer`, patterns", "servers assign|RE2", JAVA, CHECKS),
  "platformatic": tested("@platformatic/kafka 2.15", "platformatic", CHECKS),
  "franz-go": ofSuite("franz-go", "franz-go"),
  "kafka-go": ofSuite("kafka-go", "kafka-go"),
  "librdkafka": ofSuite("librdkafka", "librdkafka"),
  "librdkafka-share": ofSuite("librdkafka-share", "librdkafka", ": share consumer"),
};

async function write(title: string, text: string): Promise<void> {
  const known = new Map(readReadmeTable("programs", PAGE).map(([title, text]) => [title, text]));
  known.set(title, text);
  const cells = Object.values(rows).map(({ title }) => [title, known.get(title) ?? "not run"]);
  await writeReadmeTable("programs", markdownTable(["program", "result"], cells), PAGE);
}

if (Deno.args.some((name) => !Object.hasOwn(rows, name))) {
  console.error(`usage: deno task suite kafka [ROW...], of ${Object.keys(rows).join(", ")}`);
  Deno.exit(2);
}
await binary();
for (const name of Deno.args.length > 0 ? Deno.args : Object.keys(rows)) {
  const { title, run } = rows[name];
  const result = await run();
  console.log(`${title}: ${result?.text ?? "skipped"}`);
  if (result !== null) await write(title, result.text);
  if (result?.isGood === false) Deno.exitCode = 1;
}
