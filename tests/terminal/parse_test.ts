/** These tests check the parsing of flags, arguments and subcommands. */

import { assertEquals, assertMatch, assertStringIncludes, assertThrows } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { type Command, defineCommand } from "../../lib/terminal/command.ts";
import { queueFlags } from "../../lib/terminal/common_flags.ts";
import { parseCommand, resolveCommand } from "../../lib/terminal/parse.ts";
import { throwsWith } from "../support/refusals.ts";

Deno.test("a negatable flag is on, off or absent, and other flags have no negation", () => {
  const flags = {
    keepAll: { type: "boolean", negatable: true, help: "" },
    loud: { type: "boolean", help: "" },
  };
  const parse = (...words) => parseCommand({ name: "c", flags }, words, () => undefined).flags;
  const spellings = [[], ["--keep-all"], ["--no-keep-all"], ["--keep-all=false"]];
  assertEquals(spellings.map((words) => parse(...words).keepAll), [undefined, true, false, false]);
  assertThrows(() => parse("--keep-all", "--no-keep-all"), TrilogError, "given twice");
  assertThrows(() => parse("--no-loud"), TrilogError, "no such flag");
});

const everyFlag = defineCommand({
  name: "every",
  summary: "has a flag of every type",
  examples: ["trilog every a", "trilog every b"],
  flags: {
    text: { type: "string", help: "any text" },
    loud: { type: "boolean", help: "a switch" },
    partitionCount: { type: "integer", min: 1, max: 10, default: "1", help: "how many" },
    offset: { type: "integer", min: -100, help: "may be negative" },
    linger: { type: "duration", default: "5ms", help: "how long" },
    batchSize: { type: "size", help: "how large" },
    listen: { type: "address", help: "where" },
    bootstrap: { type: "addresses", env: "TEST_BOOTSTRAP", default: "h:1", help: "who" },
    peers: { type: "members", help: "with whom" },
    id: { type: "name", help: "what name" },
    to: { type: "names", help: "which" },
    faults: { type: "list", help: "what" },
    acks: { type: "choice", choices: ["quorum", "leader"], default: "quorum", help: "when" },
    data: { type: "path", help: "which directory" },
    onBehind: {
      type: "choice",
      choices: ["fail", "latest"],
      default: "fail",
      help: "what then",
    },
  },
  positionals: { topic: { help: "which topic" }, brokerId: { help: "which", optional: true } },
  words: "a command",
});

/** The required fields of a command that these tests do not use. */
const bare = { summary: "", examples: ["", ""] } as const;

function parse(words: readonly string[], environment: Record<string, string> = {}) {
  return parseCommand(everyFlag, words, (name) => environment[name]);
}

function refusal(words: readonly string[], environment: Record<string, string> = {}): string {
  return throwsWith("usage", () => parse(words, environment)).message;
}

Deno.test("every type of flag is parsed to its value", () => {
  const { flags, args, words } = parse([
    ...["t", "--text", "a b", "--loud", "--partition-count", "3", "--offset", "-5"],
    ...["--linger=2s", "--batch-size", "64KiB", "--listen", "127.0.0.1:0"],
    ...["--bootstrap", "a:1,[::1]:2", "--peers", "m1=h:1,m2=h:2", "--id", "b1"],
    ...["--to", "b1,b2", "--faults", "loss,crash", "--acks", "leader", "--data", "./d", "b9"],
    ...["--", "get", "--loud", "--"],
  ]);
  assertEquals(flags as unknown, {
    text: "a b",
    loud: true,
    partitionCount: 3,
    offset: -5,
    linger: 2_000,
    batchSize: 65_536,
    listen: "127.0.0.1:0",
    bootstrap: ["a:1", "[::1]:2"],
    peers: [{ name: "m1", address: "h:1" }, { name: "m2", address: "h:2" }],
    id: "b1",
    to: ["b1", "b2"],
    faults: ["loss", "crash"],
    acks: "leader",
    data: "./d",
    onBehind: "fail",
  });
  assertEquals(args, { topic: "t", brokerId: "b9" });
  assertEquals(words, ["get", "--loud", "--"]);
});

Deno.test("an omitted flag takes the environment's value or its default, or is absent", () => {
  const { flags, args, rawFlags, json } = parse(["t"]);
  assertEquals(flags.partitionCount, 1);
  assertEquals(flags.linger, 5);
  assertEquals(flags.loud, false);
  assertEquals(flags.text, undefined);
  assertEquals(flags.bootstrap, ["h:1"]);
  assertEquals(args, { topic: "t" });
  assertEquals([rawFlags, json], [{}, false]);
  assertEquals(parse(["t"], { TEST_BOOTSTRAP: "x:9" }).flags.bootstrap, ["x:9"]);
  assertEquals(parse(["t"], { TEST_BOOTSTRAP: "" }).flags.bootstrap, ["h:1"]);
  assertEquals(parse(["--bootstrap", "y:8", "t"], { TEST_BOOTSTRAP: "x:9" }).rawFlags, {
    bootstrap: "y:8",
  });
});

Deno.test("arguments that only look like numbers, booleans or flags are kept as typed", () => {
  assertEquals(parse(["1e3", "007"]).args, { topic: "1e3", brokerId: "007" });
  assertEquals(parse(["--loud", "true"]).args, { topic: "true" });
  assertEquals(parse(["--loud=false", "t"]).flags.loud, false);
  assertEquals(parse(["-"]).args.topic, "-");
  assertEquals(parse(["t", "--text", "--"]).flags.text, "--");
  assertEquals(parse(["t", "--text", "a=b\nc"]).flags.text, "a=b\nc");
  assertEquals(parse(["t", "--text=--loud"]).flags.text, "--loud");
});

Deno.test("a trailing comma in a list, and commas within a number, are ignored", () => {
  const { flags } = parse(["t", "--to", "b1, b2,", "--peers", "m1=h:1,", "--batch-size", "10,001"]);
  assertEquals(flags.to, ["b1", "b2"]);
  assertEquals(flags.peers, [{ name: "m1", address: "h:1" }]);
  assertEquals(flags.batchSize, 10_001);
  assertEquals(parse(["t", "--offset", "10,001"]).flags.offset, 10_001);
});

Deno.test("an unknown flag is refused with the nearest known one", () => {
  assertEquals(
    refusal(["t", "--lingr", "5ms"]),
    "Cannot use --lingr: there is no such flag; did you mean --linger?",
  );
  assertEquals(
    refusal(["t", "--xyzzy=1"]),
    "Cannot use --xyzzy: there is no such flag; see --help",
  );
  assertEquals(refusal(["t", "-5"]), "Cannot use -5: there is no such flag; see --help");
  assertEquals(refusal(["t", "--no-loud"]).startsWith("Cannot use --no-loud: there is no"), true);
  assertEquals(refusal(["t", "--__proto__=1"]).startsWith("Cannot use --__proto__"), true);
  assertEquals(refusal(["t", "--constructor", "1"]).startsWith("Cannot use --constructor"), true);
  assertEquals(refusal(["t", "--partitionCount", "2"]).includes("--partition-count?"), true);
});

Deno.test("a wrong value is refused with what is expected", () => {
  const cases: [string[], string][] = [
    [["--partition-count", "0"], `--partition-count "0": expected a whole number from 1 to 10`],
    [["--partition-count", "2.5"], `expected a whole number from 1 to 10`],
    [["--offset", "-101"], `--offset "-101": expected a whole number of at least -100`],
    [["--linger", "5"], `--linger "5": expected a duration such as 500ms, 15s, 2m or 1h`],
    [
      ["--batch-size", "64kbit"],
      `--batch-size "64kbit": expected a size such as 4096, 64KiB or 1GiB`,
    ],
    [["--listen", "localhost"], `--listen "localhost": expected HOST:PORT`],
    [["--listen", "h:70000"], `--listen "h:70000": expected HOST:PORT`],
    [["--bootstrap", "a:1,,b:2"], `--bootstrap "a:1,,b:2": expected HOST:PORT[,HOST:PORT...]`],
    [["--peers", "m1=h:1,m1=h:2"], `expected NAME=HOST:PORT[,...], each name once`],
    [["--peers", "m1"], `expected NAME=HOST:PORT`],
    [["--id", "../x"], `--id "../x": expected a name`],
    [["--id", "a\u0007"], `--id "a\\u0007": expected a name`],
    [["--to", "b1, b/2"], `expected comma-separated names`],
    [["--acks", "qorum"], `--acks "qorum": expected quorum, leader; did you mean quorum?`],
    [["--loud=maybe"], `--loud "maybe": expected true or false`],
    [["--text"], `Cannot use --text: it needs a value`],
    [["--text="], `Cannot use --text: it needs a value`],
    [["--text", "--loud"], `Cannot use --text: it needs a value`],
    [["--text", "a", "--text", "b"], `Cannot use --text: it is given twice`],
  ];
  for (const [words, part] of cases) assertStringIncludes(refusal(["t", ...words]), part);
  assertMatch(
    refusal(["t"], { TEST_BOOTSTRAP: "nonsense" }),
    /^Cannot use TEST_BOOTSTRAP "nonsens/,
  );
});

Deno.test("missing and superfluous arguments are refused by name", () => {
  assertEquals(refusal([]), "Cannot run every: TOPIC is missing (which topic)");
  assertEquals(
    refusal(["a", "b", "c"]),
    `Cannot run every: unexpected argument "c"; to pass a command, put it after --, as in: -- c`,
  );
  const strict = defineCommand({
    name: "strict",
    ...bare,
    flags: { id: { type: "name", required: true, help: "own name" } },
    positionals: { shell: { choices: ["bash", "zsh"], help: "which" } },
  });
  const message = (words: string[]) =>
    assertThrows(() => parseCommand(strict, words, () => undefined), TrilogError).message;
  assertEquals(message(["bash"]), "Cannot run: --id is missing (own name)");
  assertEquals(
    message(["--id", "a", "bsh"]),
    `Cannot use "bsh" as SHELL: expected bash, zsh; did you mean bash?`,
  );
  assertEquals(
    message(["--id", "a", "bash", "--", "x"]),
    `Cannot run strict: unexpected argument "x"`,
  );
});

Deno.test("a comment that the shell passes on is refused, but # may be a name or a value", () => {
  const shapes = {
    none: {},
    required: { positionals: { name: { help: "" } } },
    optional: { positionals: { name: { help: "", optional: true } } },
    rest: { positionals: { name: { help: "", rest: true } } },
    words: { words: "", needsNoDashes: true },
  };
  const parse = (shape, ...words) =>
    parseCommand(defineCommand({ name: "c", ...bare, ...shapes[shape] }), words, () => undefined);
  for (const shape of Object.keys(shapes)) {
    assertThrows(() => parse(shape, "#", "note"), TrilogError, "leave out # and the rest", shape);
  }
  assertThrows(() => parse("rest", "a", "#", "--json"), TrilogError, "leave out #");
  assertEquals(parse("required", "#").args.name, "#");
  assertEquals(parse("optional", "#", "--json").args.name, "#");
  assertEquals(parse("words", "set", "k", "#").words, ["set", "k", "#"]);
});

Deno.test("one error names all missing flags", () => {
  const flags = {
    id: { type: "name", required: true, help: "own name" },
    to: { type: "name", required: true, help: "other name" },
  } as const;
  assertThrows(
    () => parseCommand(defineCommand({ name: "two", ...bare, flags }), [], () => undefined),
    TrilogError,
    "Cannot run: --id is missing (own name); --to is missing (other name)",
  );
});

Deno.test("a list of addresses accepts the names of --peers", () => {
  const command = defineCommand({
    name: "c",
    ...bare,
    flags: { to: { type: "addresses", help: "" } },
  });
  const parse = (text: string) => parseCommand(command, ["--to", text], () => undefined).flags.to;
  assertEquals(parse("m1=a:1, b:2,m3=[::1]:3,"), ["a:1", "b:2", "[::1]:3"]);
  for (const text of ["m1=", "=a:1", "m1=m2=a:1", "m 1=a:1"]) {
    assertThrows(() => parse(text), TrilogError);
  }
});

Deno.test("-- marks arguments that look like flags, and flags may follow them", () => {
  const flags = { state: { type: "string", help: "" } } as const;
  const positionals = {
    queue: { help: "" },
    name: { help: "" },
    job: { help: "", optional: true },
  } as const;
  const parse = (line: string) => {
    const command = defineCommand({ name: "c", ...bare, flags, positionals });
    const parsed = parseCommand(command, line.split(" "), () => undefined);
    return [...Object.values(parsed.args), parsed.flags.state, parsed.json];
  };
  assertEquals(parse("-- --state --json"), ["--state", "--json", undefined, false]);
  assertEquals(parse("-- -q n -q/0/1 --state dead --json"), ["-q", "n", "-q/0/1", "dead", true]);
  assertEquals(parse("q n -- --json"), ["q", "n", "--json", undefined, false]);
  assertThrows(() => parse("-- -q n --stat dead"), TrilogError, "did you mean --state?");
  assertThrows(() => parse("-mail n"), TrilogError, "put -- before it if it is a name");
});

Deno.test("a command that runs a program takes a name after -- only if it begins with a dash", () => {
  const command = defineCommand({
    name: "lock",
    ...bare,
    positionals: { name: { help: "its name" } },
    words: "",
  });
  const parse = (line: string) => parseCommand(command, line.split(" "), () => undefined);
  const { args, words, json } = parse("-- -nightly --json -- backup --json");
  assertEquals([args, words, json], [{ name: "-nightly" }, ["backup", "--json"], true]);
  assertThrows(() => parse("-- backup now"), TrilogError, "NAME is missing");
});

Deno.test("a rest argument takes all remaining words, and none", () => {
  const positionals = { first: { help: "" }, others: { help: "", rest: true } } as const;
  const many = defineCommand({ name: "many", ...bare, positionals });
  const read = (words: string[]) => parseCommand(many, words, () => undefined).args;
  assertEquals(read(["a"]), { first: "a", others: [] });
  assertEquals(read(["a", "b", "c"]), { first: "a", others: ["b", "c"] });
});

Deno.test("subcommands are found by name, and an unknown one gets a suggestion", () => {
  const leaf = (name: string): Command => defineCommand({ name, ...bare, run: () => 0 });
  const topic = defineCommand({
    name: "topic",
    ...bare,
    subcommands: [leaf("create"), leaf("list")],
  });
  const { path, words } = resolveCommand(topic, ["create", "logs", "--json"]);
  assertEquals([path, words], [["topic", "create"], ["logs", "--json"]]);
  assertEquals(resolveCommand(topic, ["--help"]).path, ["topic"]);
  const message = (given: string[]) =>
    assertThrows(() => resolveCommand(topic, given), TrilogError).message;
  assertEquals(
    message(["craete"]),
    "Cannot run trilog topic craete: there is no such command; did you mean create?",
  );
  assertEquals(
    message(["xyzzy"]),
    "Cannot run trilog topic xyzzy: there is no such command; expected create, list",
  );
  assertEquals(
    message([]),
    "Cannot run trilog topic: a subcommand is required; expected one of create, list",
  );
});

Deno.test("a command that needs no -- takes its flags from among the words", () => {
  const store = defineCommand({
    name: "store",
    summary: "stores",
    examples: ["a", "b"],
    flags: { at: { type: "string", help: "where" } },
    words: "the request",
    needsNoDashes: true,
    run: () => Promise.resolve(0),
  });
  const parse = (line: string) => {
    const { flags, words, json } = parseCommand(store, line.split(" "), () => undefined);
    return [flags.at, json, words.join(" ")];
  };
  assertEquals(parse("--at here set x 1"), ["here", false, "set x 1"]);
  assertEquals(parse("set x -1 --ttl 1h --at here --json"), ["here", true, "set x -1 --ttl 1h"]);
  assertEquals(parse("set x -- --at"), [undefined, false, "set x --at"]);
  assertEquals(parse("-- set x --json"), [undefined, false, "set x --json"]);
  assertThrows(() => parse("--ta here set x 1"), Error, "there is no such flag");
});

Deno.test("a typed login takes precedence over the variables of the other kind of login", () => {
  const command = { ...everyFlag, positionals: {}, flags: queueFlags };
  const variables = { TRILOG_USER: "ann", TRILOG_PASSWORD_FILE: "word", TRILOG_TLS_CA: "ca" };
  const loginOf = (...words: string[]) => {
    const { flags } = parseCommand(command, words, (name) => variables[name]);
    return [flags.tokenFile, flags.user, flags.passwordFile, flags.tlsCa];
  };
  assertEquals(loginOf("--token-file", "token"), ["token", undefined, undefined, "ca"]);
  assertEquals(loginOf("--user", "bob"), [undefined, "bob", "word", "ca"]);
  for (const flag of ["--user", "--password-file"]) {
    assertThrows(() => loginOf("--token-file", "token", flag, "x"), TrilogError, "give only one");
  }
});
